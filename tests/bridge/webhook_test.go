//go:build long

package bridge_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// startPoster starts a broker with a webhook to r.
func (r *receiver) startPoster(o broker.Options) *edge {
	e := &edge{t: r.t, console: porttest.Addr(r.t)}
	e.settings = []string{
		broker.ConsoleAt(e.console), "webhook.app.url=http://" + r.addr, "webhook.app.topics=hooked/#",
		"webhook.app.secret=" + webhookSecret, "webhook.app.batchSize=100",
	}
	o.Kind, o.Exporter, o.Set = broker.Rocketmqtt, true, e.settings
	e.Broker = broker.Start(r.t, o)
	return e
}

// feed is a set of streams that end up at a receiver.
type feed struct {
	*receiver
	streams []*stream
	total   int64
}

// startFeed starts publishers whose topics and client IDs need escaping in JSON.
func (r *receiver) startFeed(addr string, size int) *feed {
	f := &feed{receiver: r}
	for i := range 20 {
		f.streams = append(f.streams, startStream(r.t, addr, fmt.Sprintf(`hooked/%d/"},{\<é>`, i), size))
	}
	return f
}

func (f *feed) publish(count int64) {
	for _, s := range f.streams {
		s.limit.Add(count / int64(len(f.streams)))
	}
	f.total += count
}

// await waits in steps, so that the timeout applies to a lack of progress.
func (f *feed) await(what string, count func() int64, goal int64) {
	f.t.Helper()
	for n := count(); n < goal; n = count() {
		testutil.Eventually(f.t, what, func() bool { return count() > n }, func() string { return fmt.Sprint(n, " of ", goal) })
	}
}

// load returns while messages are being posted.
func (f *feed) load() {
	f.t.Helper()
	f.publish(10_000)
	f.await("messages are posted", f.distinct.Load, f.total-9000)
}

func (f *feed) settle() {
	f.t.Helper()
	f.await("all messages arrive", f.distinct.Load, f.total)
	f.t.Logf("%d messages in order, with %d duplicates", f.total, f.duplicates.Load())
}

func TestWebhookKills(t *testing.T) {
	r := startReceiver(t)
	e := r.startPoster(broker.Options{})
	f := r.startFeed(e.TCP, 50)
	for _, victim := range slices.Repeat([]process{e, r}, testutil.Scale(t, 3)) {
		f.load()
		victim.Kill()
		victim.Start()
	}
	f.settle()
}

// The backlog of an outage stays on disk, and survives a crash. The model has outages that last
// long by the clock.
func TestWebhookOutage(t *testing.T) {
	const size, count, maxRSS = 16 << 10, 32_000, 200 << 20
	r := startReceiver(t)
	r.Kill()
	e := r.startPoster(broker.Options{NoRace: true})
	checkMemory := func() {
		peak, err := e.PeakRSS()
		testutil.Must(t, err)
		t.Logf("a backlog of %d MiB needed at most %d MiB of memory", size*count>>20, peak>>20)
		if peak > maxRSS {
			t.Errorf("the limit is %d MiB", maxRSS>>20)
		}
	}
	f := r.startFeed(e.TCP, size)
	for _, s := range f.streams { // one at a time, so that the publishers need little memory
		s.limit.Store(count / int64(len(f.streams)))
		f.await("the messages are stored", s.acked.Load, s.limit.Load())
	}
	if out := e.doctor(); !strings.Contains(out, "FAIL  bridge webhook/app: down, lag ") {
		t.Errorf("doctor printed:\n%s", out)
	}
	checkMemory()
	e.Kill()
	e.Start()
	r.Start()
	f.total = count
	f.settle()
	checkMemory()
}

// The first rate includes the work of the publishers, and the second is for a stored backlog.
func TestWebhookThroughput(t *testing.T) {
	r := startReceiver(t)
	e := r.startPoster(broker.Options{NoRace: true})
	f := r.startFeed(e.TCP, 100)
	began := time.Now()
	f.publish(200_000)
	f.settle()
	t.Logf("%.0f messages per second; the target is 20,000", float64(f.total)/time.Since(began).Seconds())
	if n := f.duplicates.Load(); n != 0 {
		t.Errorf("%d duplicates without a fault", n)
	}
	broker.MustCall(t, e.console, http.MethodPost, "/rewind", `{"kind":"webhook","name":"app","to":"1h"}`)
	f.await("the webhook starts again", f.duplicates.Load, 1)
	began, left := time.Now(), f.total-f.duplicates.Load()
	f.await("all messages arrive again", f.duplicates.Load, f.total)
	t.Logf("%.0f messages per second from a backlog", float64(left)/time.Since(began).Seconds())
}

// Another node takes over from a dead one, and a node without the webhook can rewind it.
func TestWebhookInCluster(t *testing.T) {
	r, console := startReceiver(t), porttest.Addr(t)
	o := broker.Options{Cluster: rocketmqtest.Shared(t), Timers: broker.Failover(), Set: []string{broker.ConsoleAt(console)}}
	f := r.startFeed(broker.Start(t, o).TCP, 50)
	active, standby := r.startPoster(o), r.startPoster(o)
	standby.awaitState("standby")
	f.load()
	active.Kill()
	f.load()
	r.Kill()
	r.Start()
	f.settle()
	before := f.duplicates.Load()
	broker.MustCall(t, console, http.MethodPost, "/rewind", `{"kind":"webhook","name":"app","to":"1h"}`)
	f.await("all messages arrive again", f.duplicates.Load, before+f.total)
}
