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

// The connections of one node to RocketMQ are slow, cut, and held up, for a moment or until other nodes take it for dead. Some of its clients go on
// elsewhere, others wait.
func TestCut(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	cut := relay.New(t, cluster)
	o := nodeOptions(cluster, broker.Failover(), "queueFailover=2m")
	o.Errors = true // the node logs that it was declared dead
	nodes := startBehind(t, cut, o)
	c := newCrowd(t, addresses(nodes))
	c.populate("cut", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)

	cut.Delay(100 * time.Millisecond)
	c.progress("slow", 10)
	c.spread(1)
	c.spread(0)
	c.progress("slow, and back", 10)
	cut.Heal()

	for _, is := range []struct {
		what string
		cut  func()
		d    time.Duration
	}{
		{"cut for a moment", cut.Cut, time.Second},
		{"cut", cut.Cut, broker.NodeTimeout() + time.Second},
		{"held up", cut.Stall, broker.NodeTimeout() + time.Second},
	} {
		is.cut()
		began := time.Now()
		c.flee(0)
		c.progress(is.what, 10)
		testutil.WaitUntil(began.Add(is.d))
		cut.Heal()
		c.progress(is.what+", and mended", 10)
		c.spread(0)
		c.progress(is.what+", and back", 10)
	}
	c.quiet()
	c.unrefused()
	c.report()
}

// flee has the writers at a node and every second reader go elsewhere, leaving their connections as they are.
func (c *crowd) flee(from int) {
	c.t.Helper()
	var some []*roamer
	for i, r := range c.roamers {
		if _, reads := r.role.(*reader); r.node() == from && (!reads || i%2 == 0) {
			some = append(some, r)
		}
	}
	var to []int
	for i := range c.addrs {
		if i != from {
			to = append(to, i)
		}
	}
	c.goAll(some, to)
}
