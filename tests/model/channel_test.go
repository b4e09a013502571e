package model

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

const (
	nodesTopic       = "MQTT_SYS_NODES"
	codeNoPermission = 16
)

// A channel injects faults into the topic through which the nodes ask each other.
type channel struct {
	fault atomic.Pointer[step]
	late  sync.Map // the requests that have had their delay
}

// breakChannel adds nothing to the site's faults, because clients must not notice it.
func (b *broker) breakChannel(s step) {
	recovery := b.grace()
	if s.has("denied") {
		recovery = time.Minute // see "Rights in RocketMQ" in docs/rocketmq/nodes.md
	}

	c, i := &b.rocketmq.channel, len(b.channelFaults)
	c.fault.Store(&s)
	b.channelFaults = append(b.channelFaults, since(b.w.now()))
	b.repairs = append(b.repairs, func() {
		c.fault.Store(nil)
		b.channelFaults[i].end(b.w.now() + recovery)
	})
}

// intercept applies the fault to a request. A late frame is also a repeated one, because its sender
// tries the other broker in the meantime.
func (c *channel) intercept(b *testkit.FakeBroker, r *remotingtest.Request) (handled bool) {
	isSend := r.Fields["b"] == nodesTopic
	if !isSend && r.Fields["topic"] != nodesTopic {
		return false
	}

	_, isLate := c.late.LoadAndDelete(r)
	switch s := c.fault.Load(); {
	case s == nil || isLate:
		return false
	case s.has("denied"):
		r.Reply(codeNoPermission, "no permission for the topic", nil, nil)
		return true
	case isSend:
		c.late.Store(r, true)
		time.AfterFunc(cmp.Or(s.seconds("for"), 5*time.Second), func() { b.Handle(r) })
	}
	return isSend
}
