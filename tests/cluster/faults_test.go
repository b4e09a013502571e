//go:build long

package cluster

import (
	"fmt"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A fleet goes through faults in random order, with the default timeouts, and must then get full
// service. TEST_ROCKETMQTT_SCALE=2 is enough for every kind of fault to occur.
func TestRandomFaults(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	s := startSite(t, 32)
	var order []int
	for i := range testutil.Scale(t, 8) {
		nodes, b := rng.Perm(len(s.nodes)), s.cluster.Broker(rng.IntN(s.cluster.Brokers()))
		length := time.Duration(2+rng.IntN(13)) * time.Second
		all := s.faults(s.nodes[nodes[0]], s.nodes[nodes[1]], b, length)
		if i%len(all) == 0 {
			order = rng.Perm(len(all))
		}
		f := all[order[i%len(all)]]
		s.survive(fmt.Sprintf("%s (nodes %v, %s, %v)", f.name, nodes[:2], b.Name, length), func() {
			for _, step := range f.steps {
				step()
			}
		})
	}
	s.requireFullService()
}

// fault is a sequence of steps after which every process is running again.
type fault struct {
	name  string
	steps []func()
}

// faults returns every kind of fault for the given processes.
func (s *site) faults(node, other *broker.Broker, b *rocketmqtest.Broker, length time.Duration) []fault {
	of := func(name string, steps ...func()) fault { return fault{name, steps} }
	must := func(do func() error) func() { return func() { testutil.Must(s.t, do()) } }
	wait := func(d time.Duration) func() { return func() { testutil.WaitUntil(time.Now().Add(d)) } }
	wipe := must(func() error { return os.RemoveAll(node.Dir()) })
	outage, diagnose := func() { s.setOutage(true) }, func() { s.awaitDiagnosis(b, true) }
	namesrv := s.cluster.NameServer()
	return []fault{
		of("a node restarts", node.Kill, wait(length), node.Start),
		of("a node is replaced", node.Kill, wipe, wait(length), node.Start),
		of("a node is paused", node.Pause, wait(length), node.Resume),
		of("a node is paused beyond willGrace", node.Pause, wait(20*time.Second), node.Resume),
		of("a node restarts while another is paused", node.Kill, other.Pause, wait(length), other.Resume, node.Start),
		of("a broker restarts", outage, must(b.Kill), wait(length), must(b.Start)),
		of("a broker hangs", outage, must(b.Pause), wait(length), must(b.Resume)),
		of("a broker hangs beyond queueFailover", outage, must(b.Pause), wait(20*time.Second), diagnose, must(b.Resume)),
		of("a node restarts without the name server",
			must(namesrv.Kill), wait(5*time.Second), node.Kill, node.Launch, wait(length), must(namesrv.Start), node.AwaitReady),
		of("a node restarts without a broker",
			outage, must(b.Kill), wait(3*time.Second), node.Kill, node.Launch, wait(length), must(b.Start), node.AwaitReady),
		of("a node is replaced while a broker hangs",
			outage, must(b.Pause), wait(2*time.Second), node.Kill, wipe, node.Launch, wait(5*time.Second), must(b.Resume), node.AwaitReady),
	}
}
