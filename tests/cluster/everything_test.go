//go:build long

package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (
	outageWriters = 10
	stepTime      = 3 * time.Second // how long publishing continues during each outage
)

// Each node and then the broker goes down in turn, while many sessions receive messages.
func TestEverythingDown(t *testing.T) {
	sessions, messages := testutil.Scale(t, 100), testutil.Scale(t, 20)
	began := time.Now()
	cluster := rocketmqtest.Start(t, rocketmqtest.Options{SyncFlush: true})
	o := nodeOptions(cluster, broker.Failover(), "queueFailover=2m")
	o.AllowErrors = true
	o.NoRace = sessions > 100
	nodes := startNodes(t, 3, o)
	c := newWorkload(t, addresses(nodes))
	var streams []*stream
	for i := range outageWriters {
		streams = append(streams, c.stream(fmt.Sprint("down/", i), byte(1+i%2)))
	}
	c.addReaders(sessions, func(i int) *reader {
		s := streams[i%outageWriters]
		return newReader(fmt.Sprint("down-reader-", i), version(i/2), 2, s.topic, []*stream{s})
	}, func(i int) int { return i % len(nodes) })
	for i, s := range streams {
		c.addWriter(newWriter(fmt.Sprint("down-writer-", i), version(i/2), s), i)
	}
	steps := []func(){func() {}}
	for i, n := range nodes {
		steps = append(steps, func() {
			n.Kill()
			c.awaitNodeEmpty(i)
			n.Start()
		})
	}
	steps = append(steps, func() {
		testutil.Must(t, cluster.Broker(0).Kill())
		testutil.Must(t, cluster.Broker(0).Start())
	})
	for i, down := range steps {
		upTo := messages * (i + 1) / len(steps)
		c.publish(stepTime*time.Duration(len(steps))/time.Duration(messages), upTo)
		down()
		c.awaitAcked(fmt.Sprint("step ", i), upTo)
	}
	c.drain()
	c.checkNoRefusals()
	c.report()
	t.Logf("%d sessions with %d messages each: %v", sessions, messages, time.Since(began).Round(time.Second))
}

// awaitAcked waits until n messages of each stream are acknowledged.
func (c *workload) awaitAcked(what string, n int) {
	c.t.Helper()
	testutil.Eventually(c.t, what+": all publishes are acknowledged", func() bool {
		for _, s := range c.streams {
			if _, acked, _ := s.count(); acked < n {
				return c.aborted()
			}
		}
		return true
	}, c.state)
	c.checkNoFaults(what)
}
