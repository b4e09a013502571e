//go:build linux && long

// Package life runs nodes for twenty lifetimes of a fleet whose names keep changing, and requires
// that their use of resources levels off. See docs/performance/standalone.md.
package life

import (
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const lifetimes = 20

// TestLongLife runs on real files, with a fake clock, a fake network and in-memory RocketMQ.
func TestLongLife(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // any goroutine that remains has leaked
		host, rocketmq := memnet.Localhost(t), testkit.StartFakeCluster(t, 1)
		rocketmq.Topics = map[string]int{
			"fleet": 2, "MQTT_DEFAULT": 1, "MQTT_SYS_TOPIC": 1, "MQTT_SYS_SESSION": 2, "MQTT_SYS_RETAINED": 1,
		}
		w := &world{
			t: t, lifetime: 2 * time.Minute, perRole: testutil.Scale(t, 4),
			listen: host.Listen, dial: host.Dial, namesrv: rocketmq.NameServer.Addr(),
		}
		w.expire = func(s sample) {
			for queue, n := range rocketmq.Brokers[0].Expire(time.Now().Add(-4 * w.lifetime)) {
				topic, _, _ := strings.Cut(queue, "/")
				s.add(rocketMQBytes, "cluster/"+topic, n)
			}
		}
		profileEveryAllocation(t)
		w.live(9) // the last samples are then twice as old, so a leaking map has doubled
	})
}

// live runs all lifetimes, and fails the test if anything still grows after the warm-up.
func (w *world) live(warmUp int) {
	// Buffers that exist once per core would take longer to fill on a large machine.
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	w.start()
	var h history
	for generation := range lifetimes {
		began := time.Now()
		w.atEachSite(func(s *site) { s.live(generation) })
		testutil.WaitUntil(began.Add(w.lifetime * 7 / 10))
		for _, payload := range payloads {
			if _, arrived := w.arrived.LoadAndDelete(payload); !arrived {
				w.t.Fatalf("no %q has arrived in lifetime %d", payload, generation+1)
			}
		}
		h = append(h, w.measure())
		testutil.WaitUntil(began.Add(w.lifetime))
	}
	w.t.Logf("after %d connections:\n%s", w.connections.Load(), strings.Join(h.totals(), "\n"))
	for _, series := range h.growing(warmUp) {
		w.t.Errorf("growing: %s", series)
	}
}
