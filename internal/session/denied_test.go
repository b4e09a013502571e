package session

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Live delivery and catch-up may both see a message, in either order. If the client may not read
// it, exactly one of them counts it.
func TestDeniedMessageIsCountedOnce(t *testing.T) {
	const denied, allowed = "t/denied", "t/allowed"
	for name, deliver := range map[string]func(s *stalls, sub, pub *client){
		"live": func(_ *stalls, _, pub *client) {
			pub.send(allowed, "x", 1)
			pub.send(denied, "x", 1)
		},
		"during catch-up": func(_ *stalls, sub, pub *client) {
			sub.full.Store(true)
			pub.send(allowed, "x", 1)
			pub.send(denied, "x", 1)
			sub.makeRoom()
		},
		"QoS 0 during catch-up": func(_ *stalls, sub, pub *client) { // catch-up never sees it
			sub.full.Store(true)
			pub.send(allowed, "x", 1)
			pub.send(denied, "x", 0)
			sub.makeRoom()
		},
		"read before it is routed": func(s *stalls, sub, pub *client) {
			sub.full.Store(true)
			pub.send(allowed, "x", 1)
			catchUp := s.lag()
			pub.send(denied, "x", 1)
			sub.makeRoom()
			catchUp()
		},
		"routed twice": func(s *stalls, _, pub *client) {
			pub.send(allowed, "x", 1)
			rec, err := s.Get(pub.b.publishAndLocate(pub, denied, "x"))
			testutil.Must(pub.t, err)
			s.route([]store.Record{rec})
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			useOneQueue(t)
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, ruled(rulesOf(t, "user sub", "topic read "+allowed)))
			sub, _ := b.connect(mqtt.V5, "sub", as("sub"))
			sub.subscribe("t/+", 1)
			pub, _ := b.connect(mqtt.V5, "pub", as("all"))
			deliver(s, sub, pub)
			sub.wantTopics(allowed)
			b.wantDropped(drop.Denied, 1)
		})
	}
}

// The first message from a queue that was discovered after SUBSCRIBE may be a denied one.
func TestDeniedMessageInNewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, late := withLateQueue("t/denied")
		b := newBroker(t, late, ruled(rulesOf(t, "topic read t/allowed")))
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t/+", 1)
		l.there.Store(true)
		b.appendToLog(&store.Message{Topic: "t/denied", QoS: 1})
		sub.nothing()
		b.wantDropped(drop.Denied, 1)
	})
}

// Catch-up skips a client's own messages under No Local, which is not a drop.
func TestUnwantedBacklogIsNotCountedAsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1, func(f *mqtt.SubscribeFilter) { f.NoLocal = true })
		pub, _ := b.connect(mqtt.V5, "pub")
		sub.full.Store(true)
		pub.send("t", "wanted", 1)
		sub.send("t", "own", 1)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.drain("wanted")
		b.wantDropped(drop.Denied, 0)
	})
}
