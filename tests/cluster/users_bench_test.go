//go:build long

package cluster

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/users"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const fleetSize = 100_000

// BenchmarkUsers measures the figures under "Users" in docs/performance/standalone.md. Each case is
// one experiment, so run it with -benchtime 1x.
func BenchmarkUsers(b *testing.B) {
	for _, store := range []string{"standalone", "rocketmq"} {
		run := func(name string, measure func(*testing.B, broker.Options)) {
			b.Run(store+"/"+name, func(b *testing.B) {
				o := broker.Options{Kind: broker.Rocketmqtt}
				if store == "rocketmq" {
					o = nodeOptions(rocketmqtest.Shared(b), nil)
				}
				o.Set = append(o.Set, "memoryLimit=2GB", "bindAddress=127.0.0.1")
				measure(b, o)
				b.ReportMetric(0, "ns/op")
			})
		}
		run("propagation", measurePropagation)
		run("bulk", func(b *testing.B, o broker.Options) { measureFleet(b, o, fleetSize, users.MaxBatch) })
		run("singly", func(b *testing.B, o broker.Options) { measureFleet(b, o, fleetSize, 1) })
		run("million", func(b *testing.B, o broker.Options) { measureFleet(b, o, users.MaxUsers, users.MaxBatch) })
		run("connects", measureConnects)
	}
}

func measurePropagation(b *testing.B, o broker.Options) {
	nodes := []*userNode{startUserNode(b, o)}
	if o.Cluster != nil {
		nodes = append(nodes, startUserNode(b, o), startUserNode(b, o))
	}
	first, _ := enrollAndRevoke(nodes[0], nodes, "first")
	fleet := enrollFleet(nodes[0], fleetSize, users.MaxBatch)
	for _, n := range nodes {
		n.await(mqtt.Success, fleet[fleetSize-1])
	}
	began, stop := time.Now(), keepEnrolling(b, nodes)
	var admissions, disconnects []float64
	for i, tick := 0, time.Tick(100*time.Millisecond); i < 50; i++ {
		<-tick
		admitted, disconnected := enrollAndRevoke(nodes[i%len(nodes)], nodes, fmt.Sprint("probe-", i))
		admissions, disconnects = append(admissions, admitted.Seconds()), append(disconnects, disconnected.Seconds())
	}
	b.ReportMetric(float64(len(stop()))/time.Since(began).Seconds(), "others/s")
	b.ReportMetric(first.Seconds(), "s-first-user")
	b.ReportMetric(slices.Max(admissions), "s-max-admit")
	b.ReportMetric(slices.Max(disconnects), "s-max-disconnect")
}

// enrollFleet creates users that are named like MAC addresses. Single users take 16 connections.
func enrollFleet(n *userNode, size, batch int) []credential {
	fleet := make([]credential, size)
	inParallel(n.t, max(16/batch, 1), size/batch, func(request int) error {
		var names []string
		for i := request * batch; len(names) < batch; i++ {
			scattered := uint32(i) * 2654435761
			names = append(names, net.HardwareAddr(binary.BigEndian.AppendUint32([]byte{2, 0}, scattered)).String())
		}
		created, err := n.trySet(names...)
		copy(fleet[request*batch:], created)
		return err
	})
	return fleet
}

func inParallel(t testing.TB, workers, jobs int, do func(job int) error) {
	t.Helper()
	var wg sync.WaitGroup
	errs := make([]error, workers)
	for w := range workers {
		wg.Go(func() {
			for job := w; job < jobs && errs[w] == nil; job += workers {
				errs[w] = do(job)
			}
		})
	}
	wg.Wait()
	testutil.Must(t, cmp.Or(errs...))
}

// measureFleet reports what users add to a node that has only one.
func measureFleet(b *testing.B, o broker.Options, size, batch int) {
	n := startUserNode(b, o)
	baseTime, baseRSS := measureStart(n, enrollFleet(n, 1, 1)[0], false)
	began := time.Now()
	last := enrollFleet(n, size, batch)[size-1]
	b.ReportMetric(time.Since(began).Seconds(), "s-create")
	b.ReportMetric(residentMB(n)-baseRSS, "MB-created")
	testutil.WaitUntil(time.Now().Add(12 * time.Second)) // an idle node returns unused memory
	b.ReportMetric(residentMB(n)-baseRSS, "MB-idle")
	journal, err := os.Stat(filepath.Join(n.Dir(), users.FileName))
	testutil.Must(b, err)
	b.ReportMetric(float64(journal.Size())/1e6, "MB-disk")
	if size == users.MaxUsers {
		_, err := n.trySet("one-too-many")
		expectError(b, err, "1000000")
		last = n.set(last.Username)
	}
	report := func(name string, wipe bool) {
		seconds, rss := measureStart(n, last, wipe)
		b.ReportMetric(seconds-baseTime, "s-"+name)
		b.ReportMetric(rss-baseRSS, "MB-"+name)
	}
	report("restart", false)
	if o.Cluster != nil {
		report("new-node", true)
	}
}

// measureStart returns the median time until a user is admitted, and the memory a second later.
func measureStart(n *userNode, u credential, wipe bool) (seconds, rss float64) {
	var times, sizes []float64
	for range 3 {
		n.Stop()
		if wipe {
			testutil.Must(n.t, os.RemoveAll(n.Dir()))
		}
		began := time.Now()
		n.Start()
		n.await(mqtt.Success, u)
		times = append(times, time.Since(began).Seconds())
		testutil.WaitUntil(time.Now().Add(time.Second))
		sizes = append(sizes, residentMB(n))
	}
	return median(times), median(sizes)
}

func residentMB(n *userNode) float64 {
	rss, err := n.AnonymousRSS()
	testutil.Must(n.t, err)
	return float64(rss) / 1e6
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// measureConnects compares three configurations in turn, because the speed of a machine drifts. It
// fails if a client is refused.
func measureConnects(b *testing.B, o broker.Options) {
	const clients, rounds = 10_000, 7
	n := startUserNode(b, o)
	fleet := enrollFleet(n, fleetSize, users.MaxBatch)[:clients]
	n.Stop()
	anonymous, withFile := o, o
	if o.Cluster != nil {
		anonymous.Cluster = rocketmqtest.Shared(b) // an installation without users
	}
	o.Dir, withFile.Dir = n.Dir(), n.Dir()
	o.Set = append(slices.Clip(o.Set), "login=users")
	withFile.Set = append(slices.Clip(withFile.Set), writePasswordFile(b, credential{"service", "in-the-file"}, 10_000))
	var rates, alone, afterFile []float64
	for range rounds {
		rate := connectRate(b, anonymous, make([]credential, clients))
		rates = append(rates, rate)
		alone = append(alone, 100*connectRate(b, o, fleet)/rate)
		afterFile = append(afterFile, 100*connectRate(b, withFile, fleet)/rate)
	}
	b.Logf("anonymous: %.0f per second, users: %.0f %%, with a file: %.0f %%", rates, alone, afterFile)
	b.ReportMetric(median(rates), "anonymous/s")
	b.ReportMetric(median(alone), "%-users")
	b.ReportMetric(median(afterFile), "%-with-file")
}

// connectRate starts a node and connects a fleet at once, with 500 handshakes in flight.
func connectRate(b *testing.B, o broker.Options, fleet []credential) float64 {
	n, conns := broker.Start(b, o), make([]*wire.Conn, len(fleet))
	began := time.Now()
	inParallel(b, 500, len(fleet), func(i int) (err error) {
		conns[i], _, err = mqtttest.Open(n.TCP, fleet[i].hello(fmt.Sprint("device-", i)))
		return err
	})
	rate := float64(len(fleet)) / time.Since(began).Seconds()
	for _, c := range conns {
		_ = c.Net().(*net.TCPConn).SetLinger(0) // ports in TIME_WAIT would slow the next round down
		_ = c.Close()
	}
	n.Stop()
	return rate
}
