package session

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func withP2P(b *broker) { b.p2p = true }

// A message on <first level>/p2p/<client ID> or a subtopic reaches that client without a SUBSCRIBE,
// at its original QoS. It also reaches ordinary subscribers, and a client that qualifies both ways
// receives it once.
func TestP2P(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for name, change := range map[string]func(*mqtt.Connect){"kept": keep, "not kept": func(*mqtt.Connect) {}} {
			testutil.Simulate(t, fmt.Sprint(v, " ", name), func(t *testing.T) {
				b := newBroker(t, withP2P)
				me, _ := b.connect(v, "me", change)
				other, _ := b.connect(v, "other", change)
				watch, _ := b.connect(mqtt.V5, "watch")
				watch.subscribe("a/#", 2)
				pub, _ := b.connect(mqtt.V5, "pub")
				n := 0
				says := func(topic string, to ...*client) {
					t.Helper()
					n++
					payload, qos := fmt.Sprint(n), byte(n%3)
					pub.send(topic, payload, qos)
					for _, cl := range to {
						cl.accept(cl.wantPublish(topic, payload, qos))
					}
				}
				for range 3 { // covers each QoS
					says("a/p2p/me", me, watch)
					says("a/p2p/me/x/y", me, watch)
					says("b/p2p/other/", other)
					says("/a/p2p/me", me)
					says("/p2p/me/", me)
					says("a/p2p/nobody", watch)
					says("a/p2p", watch)
					says("a/x/p2p/me", watch)
				}
				me.subscribe("a/+/me", 1)
				me.subscribe("a/p2p/#", 0)
				for range 3 {
					says("a/p2p/me", me, watch)
				}
				me.nothing()
				other.nothing()
				watch.nothing()
			})
		}
	}
}

// p2p delivery is off by default, and does not apply to client IDs that are not valid topic levels.
func TestP2POff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		me, _ := b.connect(mqtt.V5, "me", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "x", 1)
		me.nothing()
		b = newBroker(t, withP2P)
		odd, _ := b.connect(mqtt.V5, "a/b", keep)
		plus, _ := b.connect(mqtt.V5, "+", keep)
		pub, _ = b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/a/b", "x", 1)
		pub.send("a/p2p/x", "x", 1)
		odd.nothing()
		plus.nothing()
	})
}

// A persistent session receives the p2p messages that were published while it was offline, starting
// from its first CONNECT and without duplicates.
func TestP2POffline(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, withP2P)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("a/p2p/me", "older", 1)
			b.connect(mqtt.V5, "me", keep)
			end(b) // right after CONNACK
			pub, _ = b.connect(mqtt.V5, "pub")
			for i := range 30 {
				pub.send("a/p2p/me", fmt.Sprint(i), byte(i%3))
			}
			me, ack := b.connect(mqtt.V5, "me", keep)
			if !ack.SessionPresent {
				t.Fatal("no session")
			}
			me.wantInOrder("a/p2p/me", 30)
			pub.send("a/p2p/me", "live", 2)
			me.accept(me.wantPublish("a/p2p/me", "live", 2))
			me.gone()
			end(b)
			me, _ = b.connect(mqtt.V5, "me", keep)
			me.nothing()
		})
	}
}

// No p2p messages are kept for a session that ends with its connection.
func TestP2PEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, withP2P)
		me, _ := b.connect(mqtt.V5, "me")
		me.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "x", 1)
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.nothing()
		me.gone()
		me, _ = b.connect(mqtt.V5, "me") // clean start
		me.nothing()
	})
}

// A client cannot create or remove the p2p subscription, and it does not count toward limits or
// statistics.
func TestP2PIsNotASubscriptionOfTheClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, withP2P, func(b *broker) { b.limits.Subscriptions = 1 })
		me, _ := b.connect(mqtt.V5, "me", keep)
		if code := me.subscribe(store.P2P, 1); code != mqtt.TopicFilterInvalid {
			t.Errorf("SUBSCRIBE: %v", code)
		}
		me.packet(&mqtt.Unsubscribe{PacketID: 3, Filters: [][]byte{[]byte(store.P2P)}})
		ack := mqtt.Suback{Type: mqtt.UNSUBACK}
		me.next(mqtt.UNSUBACK, &ack)
		if len(ack.Codes) != 1 || ack.Codes[0] != mqtt.NoSubscriptionExisted {
			t.Errorf("UNSUBSCRIBE: %v", ack.Codes)
		}
		if code := me.subscribe("t", 1); code != 1 {
			t.Errorf("the first filter: %v", code)
		}
		if n := b.m.Snapshot().Subscriptions; n != 1 {
			t.Errorf("%d subscriptions", n)
		}
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "x", 1)
		me.accept(me.wantPublish("a/p2p/me", "x", 1))
	})
}

// A retained p2p message is delivered when it is published, but not again on each connection.
func TestP2PRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, withP2P, func(b *broker) { b.caps.Retain = true })
		me, _ := b.connect(mqtt.V5, "me", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "x", 1, func(p *mqtt.Publish) { p.Retain = true })
		p := me.wantPublish("a/p2p/me", "x", 1)
		if p.Retain {
			t.Error("RETAIN is set")
		}
		me.accept(p)
		me.gone()
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.nothing()
	})
}

// After p2p is turned off and on again, a persistent session receives p2p messages starting with
// its next connection. It does not receive those that were published in between.
func TestP2PTurnedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, withP2P)
		says := func(payload string) {
			t.Helper()
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("a/p2p/me", payload, 1)
		}
		comes := func() *client {
			t.Helper()
			me, ack := b.connect(mqtt.V5, "me", keep)
			if !ack.SessionPresent {
				t.Fatal("no session")
			}
			return me
		}
		b.connect(mqtt.V5, "me", keep)
		b.p2p = false
		b.restart()
		me := comes()
		says("off")
		me.nothing()
		me.gone()
		b.p2p = true
		b.restart()
		says("before the session is back")
		me = comes()
		me.nothing()
		says("on")
		me.accept(me.wantPublish("a/p2p/me", "on", 1))
	})
}

// In a cluster, p2p messages reach the client on any node, including after it moves to another one.
func TestP2PInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		for _, p := range c.nodes {
			p.m.policies.of("").p2p = true
		}
		a, b := c.nodes[0], c.nodes[1]
		me, _ := a.connect(mqtt.V5, "me", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "live", 2)
		me.accept(me.wantPublish("a/p2p/me", "live", 2))
		me.gone()
		pub.send("a/p2p/me", "away", 2)
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.accept(me.wantPublish("a/p2p/me", "away", 2))
		pub.send("a/p2p/me", "moved", 1)
		me.accept(me.wantPublish("a/p2p/me", "moved", 1))
		// The server does not acknowledge PUBCOMP, so wait until it has been recorded. If the
		// takeover came first, PUBREL would correctly be resent.
		testutil.WhenIdle(t, "the end of the QoS 2 exchange is stored", func() bool {
			s, err := b.log.Load("me")
			return err == nil && !slices.ContainsFunc(s.Inflight, func(in store.Inflight) bool { return in.QoS == 2 })
		})
		again, _ := a.connect(mqtt.V5, "me", keep)
		me.wantDisconnect(mqtt.SessionTakenOver)
		pub.send("a/p2p/me", "taken over", 1)
		again.accept(again.wantPublish("a/p2p/me", "taken over", 1))
		again.nothing()
	})
}

// singleP2PQueue is a store that reports only one queue for store.P2P.
type singleP2PQueue struct {
	store.Store
	queue store.Queue
}

// Watch implements store.Store.
func (l *singleP2PQueue) Watch(filter string) ([]store.Position, error) {
	v, err := l.Store.Watch(filter)
	if filter == store.P2P {
		v = slices.DeleteFunc(v, func(p store.Position) bool { return p.Queue != l.queue })
	}
	return v, err
}

// Queues implements store.Store.
func (l *singleP2PQueue) Queues(filter string) []store.Queue {
	if filter == store.P2P {
		return []store.Queue{l.queue}
	}
	return l.Store.Queues(filter)
}

// A p2p message is delivered live even if the node consumes its queue only for other clients. The
// session does not catch up on older messages in that queue.
func TestP2PInUnlistedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		other := "b"
		for i := 0; queues > 1 && queueOf(other+"/p2p/me") == queueOf("a/p2p/me"); i++ {
			other = fmt.Sprint("b", i)
		}
		b := newBroker(t, withP2P, func(b *broker) {
			b.wrap = func(s store.Store) store.Store { return &singleP2PQueue{s, queueOf("a/p2p/me")} }
		})
		me, _ := b.connect(mqtt.V5, "me", keep)
		me.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/p2p/me", "listed", 1)
		if queues > 1 {
			pub.send(other+"/p2p/me", "not listed", 1)
		}
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.accept(me.wantPublish("a/p2p/me", "listed", 1))
		pub.send(other+"/p2p/me", "live", 1)
		me.accept(me.wantPublish(other+"/p2p/me", "live", 1))
		me.nothing()
	})
}
