//go:build rocketmq || long

package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	connectConcurrency = 32 // number of clients that connect concurrently during setup
)

// All clients of a killed node reconnect to the other nodes at once, and are served.
func TestStorm(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	o := nodeOptions(cluster, broker.Failover())
	o.NoRace = true // the test logs timings
	nodes := startNodes(t, 3, o)
	c := newWorkload(t, addresses(nodes))
	s := c.stream("storm", 1)
	c.addWriter(newWriter("storm-writer", version(0), s), 1)
	c.addReaders(testutil.Size(t, 200, 500), func(i int) *reader {
		return newReader(fmt.Sprint("storm-", i), version(i), 1, "storm", []*stream{s})
	}, func(int) int { return 0 })
	c.writers[0].publishOne()
	testutil.Eventually(t, "all readers receive a message", func() bool { return c.missing() == "" }, c.missing)

	began := time.Now()
	nodes[0].Kill()
	c.awaitNodeEmpty(0)
	t.Logf("%d clients are served by other nodes %v after their node was killed", len(c.readers), time.Since(began).Round(time.Millisecond))
	c.writers[0].publishOne()
	c.drain()
	c.report()
	nodes[0].Start()
}

// addReaders connects and subscribes n readers, several at a time. If a busy node refuses a reader,
// the reader tries the next node, as a real client would.
func (c *workload) addReaders(n int, newClient func(i int) *reader, at func(i int) int) {
	c.t.Helper()
	type one struct {
		r  *reader
		ro *roamer
		l  *link
	}
	all := make([]one, n)
	var wg sync.WaitGroup
	next := make(chan int)
	for range connectConcurrency {
		wg.Go(func() {
			for i := range next {
				r := newClient(i)
				ro := newRoamer(r.session, c.addrs, at(i))
				l, err := ro.connectAny(c.t.Context(), at(i))
				if err == nil {
					err = r.subscribe()
				}
				if err != nil {
					c.t.Errorf("%s: %v", r.id, err)
					continue
				}
				all[i] = one{r, ro, l}
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
	for _, o := range all {
		c.readers = append(c.readers, o.r)
		c.roamers = append(c.roamers, o.ro)
		o.r.resetTimings()
		c.startRoaming(o.l)
	}
}

// resetTimings discards the connect latencies recorded so far.
func (s *session) resetTimings() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connectLatencies = nil
}
