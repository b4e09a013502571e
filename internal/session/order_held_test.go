package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The limits, the expiry and the permissions also apply to a message that waits behind an unsent
// QoS 2 message. It is either delivered or counted.
func TestFateOfHeldMessage(t *testing.T) {
	const mine = "user sub"
	for name, tt := range map[string]struct {
		meanwhile func(*broker)
		why       drop.Reason
		dropped   int64
	}{
		"other rules": {meanwhile: func(b *broker) { b.m.SetRules(rulesOf(b.t, mine, "topic +")) }},
		"expired":     {func(b *broker) { b.clock.move(time.Hour) }, drop.Expired, 1},
		"revoked":     {func(b *broker) { b.m.SetRules(rulesOf(b.t, mine, "topic other")) }, drop.Denied, 2},
	} {
		for qos := range byte(2) {
			testutil.Simulate(t, fmt.Sprint(name, " at QoS ", qos), func(t *testing.T) {
				s, stalling := withStalls(t)
				b := newBroker(t, stalling, ruled(rulesOf(t, mine, "topic #")))
				sub, _ := b.connect(mqtt.V5, "sub", as("sub"), keep)
				sub.subscribe("t", 2)
				pub, _ := b.connect(mqtt.V5, "pub", as("all"))
				finish := s.keepSend2(1)
				pub.send("t", "older", 2)
				pub.send("t", "held", qos, expiresInAMinute)
				tt.meanwhile(b)
				finish(nil)
				sub.wantTopics([]string{"t", "t"}[tt.dropped:]...)
				b.wantDropped(tt.why, tt.dropped)
			})
		}
	}
}

// The budget for held QoS 0 messages is shared by all clients, and a client returns its part once.
func TestHeldQoS0BudgetOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling, func(b *broker) { b.limits.HeldQoS0Bytes = 1 })
		pub, _ := b.connect(mqtt.V5, "pub")
		finish := s.keepSend2(3)
		hold := func(id string) *client {
			sub, _ := b.connect(mqtt.V5, id, keep)
			sub.subscribe(id, 2)
			pub.send(id, "older", 2)
			pub.send(id, "held", 0)
			return sub
		}
		first, second := hold("first"), hold("second")
		b.wantDropped(drop.Full, 1)
		first.packet(&mqtt.Disconnect{})
		third := hold("third")
		pub.send("third", "beyond the budget", 0)
		b.wantDropped(drop.Full, 2)

		for range 3 {
			finish(nil)
		}
		second.wantTopics("second")
		third.wantTopics("third", "third")
	})
}

// The last message of a backlog fills the connection, so the QoS 0 message behind it has to wait
// although no page is left to read.
func TestHeldQoS0FollowsLastPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const fills = "fills the connection"
		b := newBroker(t, meta, batchingStore, func(b *broker) { b.fullAbove = len(fills) })
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub.full.Store(true)
		pub.send("t", fills, 1)
		pub.send("t", "online", 0, retain)
		sub.makeRoom()
		sub.wantPublish("t", fills, 1)
		sub.nothing()
		sub.makeRoom()
		sub.wantPublish("t", "online", 0)
	})
}

// A message that is held for live delivery does not also arrive as a retained message.
func TestHeldQoS0IsNotReplayed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, meta, stalling)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "old", 0, retain)
		sub, _ := b.connect(mqtt.V5, "sub")
		resume := s.stall("FindRetained")
		sub.subscribe("t", 1)
		sub.full.Store(true)
		pub.send("t", "offline", 1)
		pub.send("t", "online", 0, retain)
		resume()
		sub.makeRoom()
		sub.wantPublish("t", "offline", 1)
		sub.wantPublish("t", "online", 0)
		sub.nothing()
	})
}

// A subscription with QoS 0 has no backlog, so its retained messages do not wait for another one's.
func TestRetainedQoS0PassesBacklogOfOtherSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, outage := withOutages()
		b := newBroker(t, meta, batchingStore, outage)
		b.sleep("sub", "t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "missed", 1)
		state := inQueueOf("t")
		pub.send(state, "retained", 0, retain)
		o.set(queueOf("t"), true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe(state, 0)
		sub.wantRetained(state, "retained", 0)
	})
}

// While a replay is pending, the session has to remember each topic that it must skip. It drops the
// QoS 0 messages for which that would take unbounded memory.
func TestOvertakenTopicsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, meta, stalling)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("state", "x", 1, retain)
		sub, _ := b.connect(mqtt.V5, "sub")
		s.stall("FindRetained")
		sub.subscribe("t/+", 0)
		for i := range maxOvertaken + 2 {
			b.m.opts.Router.Deliver([]store.Record{{Position: noPosition, Topic: fmt.Sprint("t/", i), Retain: true}})
		}
		b.wantDropped(drop.Full, 2)

		// These two need no further memory.
		b.m.opts.Router.Deliver([]store.Record{{Position: noPosition, Topic: "t/0", Retain: true}, {Position: noPosition, Topic: "t/new"}})
		b.wantDropped(drop.Full, 2)
	})
}

// An imported backlog is older than anything that a group can deliver.
func TestGroupWaitsForImportedBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		b.sleep("sub", "$share/g/t/+", 1)
		b.importBacklog("sub", "imported")
		resume := s.stall("Get")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/imported", "new", 1)
		resume()
		sub.wantPublish("t/imported", "imported", 1)
		sub.wantPublish("t/imported", "new", 1)
	})
}
