//go:build long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// One node's connections to RocketMQ are delayed, closed or stalled, either briefly or until the
// other nodes declare it dead. Some of its clients move to other nodes, and the rest wait.
func TestCut(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	cut := relay.New(t, cluster)
	o := nodeOptions(cluster, broker.Failover(), "queueFailover=2m")
	o.AllowErrors = true // the node logs that it was declared dead
	nodes := startWithRelay(t, cut, o)
	c := newWorkload(t, addresses(nodes))
	c.populate("cut", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)

	cut.Delay(100 * time.Millisecond)
	c.awaitProgress("slow", 10)
	c.moveHalfTo(1)
	c.moveHalfTo(0)
	c.awaitProgress("slow, after the clients returned", 10)
	cut.Heal()

	for _, is := range []struct {
		what string
		cut  func()
		d    time.Duration
	}{
		{"cut briefly", cut.Cut, time.Second},
		{"cut", cut.Cut, broker.NodeTimeout() + time.Second},
		{"stalled", cut.Stall, broker.NodeTimeout() + time.Second},
	} {
		is.cut()
		began := time.Now()
		c.evacuate(0)
		c.awaitProgress(is.what, 10)
		testutil.WaitUntil(began.Add(is.d))
		cut.Heal()
		c.awaitProgress(is.what+", after the network healed", 10)
		c.moveHalfTo(0)
		c.awaitProgress(is.what+", after the clients returned", 10)
	}
	c.drain()
	c.checkNoRefusals()
	c.report()
}

// evacuate moves a node's writers and every second reader to the other nodes, without closing their
// old connections.
func (c *workload) evacuate(from int) {
	c.t.Helper()
	var selected []*roamer
	for i, r := range c.roamers {
		if _, reads := r.role.(*reader); r.node() == from && (!reads || i%2 == 0) {
			selected = append(selected, r)
		}
	}
	var to []int
	for i := range c.addrs {
		if i != from {
			to = append(to, i)
		}
	}
	c.moveAll(selected, to)
}
