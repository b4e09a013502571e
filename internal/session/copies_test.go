package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func oneAtATime(p *mqtt.Connect) { p.ReceiveMaximum = 1 }

func (cl *client) subscribeAs(id uint32, filter string, qos byte, change ...func(*mqtt.SubscribeFilter)) {
	cl.t.Helper()
	f := mqtt.SubscribeFilter{Filter: []byte(filter), QoS: qos}
	for _, c := range change {
		c(&f)
	}
	cl.packet(&mqtt.Subscribe{PacketID: 1, SubscriptionID: id, Filters: []mqtt.SubscribeFilter{f}})
	cl.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
}

// wantCopy waits for a message on a/b with exactly the given subscription identifiers.
func (cl *client) wantCopy(payload string, qos byte, ids ...uint32) *mqtt.Publish {
	cl.t.Helper()
	p := cl.wantPublish("a/b", payload, qos)
	if !slices.Equal(p.SubscriptionIDs, ids) {
		cl.t.Fatalf("%q has the subscription identifiers %v, want %v", payload, p.SubscriptionIDs, ids)
	}
	return p
}

// resumeWithoutCopies replaces the connection of the subscriber with one that gets whole messages.
// They are stored like those that version 0.8 has sent with several identifiers.
func (b *broker) resumeWithoutCopies() *client {
	b.t.Helper()
	sub, _ := b.connect(mqtt.V311, "sub", keep)
	return sub
}

// overlapping connects a subscriber with the identifiers 1, 2 and 3 for a/b, and a publisher.
func (b *broker) overlapping(qos byte, change ...func(*mqtt.Connect)) (sub, pub *client) {
	b.t.Helper()
	sub, _ = b.connect(mqtt.V5, "sub", change...)
	sub.subscribeAs(3, "a/b", qos)
	sub.subscribeAs(1, "a/#", qos)
	sub.subscribeAs(2, "a/+", qos)
	pub, _ = b.connect(mqtt.V5, "pub")
	return sub, pub
}

func TestEqualIdentifiersAppearOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sub, _ := newBroker(t).connect(mqtt.V5, "sub")
		sub.subscribeAs(7, "a/#", 0)
		sub.subscribeAs(7, "a/+", 1)
		sub.send("a/b", "x", 0)
		sub.wantCopy("x", 0, 7)
		sub.nothing()
	})
}

// Each copy has the QoS and the RETAIN flag of its own subscriptions [MQTT-3.3.4-2] [MQTT-3.3.4-5].
func TestCopyPerIdentifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribeAs(9, "#", 2, func(f *mqtt.SubscribeFilter) { f.RetainAsPublished = true })
		sub.subscribeAs(5, "a/#", 0)
		sub.subscribeAs(5, "+/b", 1)
		sub.subscribeAs(0, "a/+", 0)
		sub.subscribeAs(0, "+/+", 0)
		pub, _ := b.connect(mqtt.V311, "pub")
		for qos := range byte(3) {
			pub.send("a/b", "x", qos, retain)
			copies := []*mqtt.Publish{sub.wantCopy("x", 0), sub.wantCopy("x", min(qos, 1), 5), sub.wantCopy("x", qos, 9)}
			for i, p := range copies {
				if p.Dup || p.Retain != (i == 2) {
					t.Errorf("copy %d at QoS %d has DUP %t and RETAIN %t", i, qos, p.Dup, p.Retain)
				}
				sub.accept(p)
			}
		}
		sub.nothing()
	})
}

// The limit holds for live delivery and for catch-up, and no message overtakes a copy.
func TestCopiesObeyReceiveMaximum(t *testing.T) {
	for _, qos := range []byte{1, 2} {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			sub, pub := newBroker(t).overlapping(qos, oneAtATime)
			pub.send("a/b", "live", qos)
			pub.send("a/b", "from the log", qos)
			for _, payload := range []string{"live", "from the log"} {
				for id := range uint32(3) {
					p := sub.wantCopy(payload, qos, id+1)
					if p.Dup {
						t.Errorf("copy %d of %q has DUP", id+1, payload)
					}
					sub.nothing()
					sub.accept(p)
				}
			}
			sub.nothing()
		})
	}
}

// A device's "online" must not reach a subscription before the will that preceded it.
func TestQoS0WaitsForCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sub, pub := newBroker(t).overlapping(1, oneAtATime)
		pub.send("a/b", "offline", 1)
		pub.send("a/b", "online", 0)
		for id := range uint32(3) {
			sub.accept(sub.wantCopy("offline", 1, id+1))
		}
		for id := range uint32(3) {
			sub.wantCopy("online", 0, id+1)
		}
	})
}

func TestCopiesWaitForOlderQoS2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		sub, pub := newBroker(t, with).overlapping(2, keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 3 })
		pub.send("a", "takes a place", 1)
		other := sub.wantPublish("a", "takes a place", 1)
		came, release := h.hold(t, store.Send2, "sub")
		pub.send("a/b", "older", 2)
		wait(t, "the record", came)
		pub.send("a/b", "newer", 1)
		sub.accept(other) // makes room for a copy

		release()
		for _, p := range []*mqtt.Publish{sub.wantCopy("older", 2, 1), sub.wantCopy("older", 2, 2), sub.wantCopy("older", 2, 3)} {
			sub.acceptAny(p)
		}
		for id := range uint32(3) {
			sub.accept(sub.wantCopy("newer", 1, id+1))
		}
	})
}

// Exactly the unacknowledged copies are resent, with their packet IDs [MQTT-4.4.0-1].
func TestCopiesAreResent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, pub := b.overlapping(1, keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
		pub.send("a/b", "x", 1)
		first := sub.wantCopy("x", 1, 1)
		sub.accept(sub.wantCopy("x", 1, 2))
		third := sub.wantCopy("x", 1, 3)
		sub.gone()
		if s, err := b.store.Load("sub"); err != nil || len(s.Inflight) != 2 || len(s.InflightMessages()) != 1 {
			t.Fatalf("stored %+v, %v; want two copies of one message", s, err)
		}

		b.restart()
		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		for _, sent := range []*mqtt.Publish{first, third} {
			p := sub.wantCopy("x", 1, sent.SubscriptionIDs...)
			if !p.Dup || p.PacketID != sent.PacketID {
				t.Errorf("resent with DUP %t and packet ID %d, want %d", p.Dup, p.PacketID, sent.PacketID)
			}
			sub.nothing()
			sub.accept(p)
		}
		sub.nothing()
	})
}

// No checkpoint or progress record passes a copy that has not even been sent.
func TestWaitingCopiesSurviveACrash(t *testing.T) {
	for _, idle := range []time.Duration{2 * time.Second, 10 * time.Second} {
		testutil.Simulate(t, idle.String(), func(t *testing.T) {
			b := newBroker(t, runningClock)
			sub, pub := b.overlapping(1, keep, oneAtATime)
			testutil.WaitUntil(time.Now().Add(idle))
			pub.send("a/b", "x", 1)
			sub.accept(sub.wantCopy("x", 1, 1))
			testutil.WaitUntil(time.Now().Add(idle))
			pub.send("other", "syncs the log", 1)
			b.crash()

			sub, _ = b.connect(mqtt.V5, "sub", keep)
			if idle < 5*time.Second { // only the checkpoint was stored, which precedes the message
				sub.wantCopy("x", 1, 1)
			}
			sub.wantCopy("x", 1, 2)
			sub.wantCopy("x", 1, 3)
			sub.nothing()
		})
	}
}

// libmosquitto would otherwise disconnect on the same resend after every reconnect.
func TestResendOfWholeMessageIsSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		_, pub := b.overlapping(1, keep)
		sub := b.resumeWithoutCopies()
		pub.send("a/b", "older", 1)
		pub.send("a/b", "newer", 1)
		sub.wantCopy("older", 1)
		b.restart()

		// The order also holds if the connection ends between the two messages.
		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		sub.wantCopy("older", 1, 1)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		for _, payload := range []string{"older", "newer"} {
			for id := range uint32(3) {
				sub.accept(sub.wantCopy(payload, 1, id+1))
			}
		}
		sub.nothing()
	})
}

func TestRetainedResendKeepsItsIdentifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, pub := b.overlapping(1, keep)
		pub.send("a/b", "x", 1, retain)
		for id := range uint32(3) {
			sub.accept(sub.wantCopy("x", 1, id+1))
		}
		sub.subscribeAs(4, "#", 1)
		sub.wantCopy("x", 1, 4)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantCopy("x", 1, 4)
		sub.nothing()
	})
}

func TestCopiesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		const name, filters = "a/b/c/d/e", maxCopies + 2
		for id := range uint32(filters) {
			levels := strings.Split(name, "/")
			for i := range levels {
				if id&(1<<i) != 0 {
					levels[i] = "+"
				}
			}
			sub.subscribeAs(id+1, strings.Join(levels, "/"), 1)
		}
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send(name, "x", 1)

		for range 2 { // the resend is not split further
			for id := uint32(1); id <= maxCopies; id++ {
				want := []uint32{id}
				if id == maxCopies {
					want = append(want, id+1, id+2)
				}
				if p := sub.wantPublish(name, "x", 1); !slices.Equal(p.SubscriptionIDs, want) {
					t.Fatalf("got the identifiers %v, want %v", p.SubscriptionIDs, want)
				}
			}
			sub.nothing()
			sub.gone()
			sub, _ = b.connect(mqtt.V5, "sub", keep)
		}
	})
}

func TestNoCopiesWithoutVisibleIdentifiers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, withP2P)
		sub, pub := b.overlapping(1, keep)
		sub.gone()
		sub, _ = b.connect(mqtt.V311, "sub", keep)
		pub.send("a/b", "x", 1)
		sub.accept(sub.wantCopy("x", 1))
		sub.nothing()

		// The p2p subscription is not one of the client's.
		me, _ := b.connect(mqtt.V5, "me")
		me.subscribeAs(1, "b/p2p/#", 0)
		pub.send("b/p2p/me", "y", 1)
		me.wantPublish("b/p2p/me", "y", 1)
		me.nothing()
	})
}

func TestDeliveryDoesNotAllocate(t *testing.T) {
	for name, ids := range map[string][]uint32{"no identifiers": {0, 0}, "one identifier": {1, 1}, "copies": {1, 2}} {
		testutil.Simulate(t, name, func(t *testing.T) {
			c := newBroker(t).m.Accept(&sink{}, Peer{})
			defer c.Closed("")
			connect := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("sub"), ReceiveMaximum: 10}
			feed(c, connect.Append(nil, mqtt.V5))
			for i, filter := range []string{"a/#", "a/+"} {
				p := &mqtt.Subscribe{PacketID: 1, SubscriptionID: ids[i], Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter)}}}
				feed(c, p.Append(nil, mqtt.V5))
			}
			testutil.Settle(t)

			rec := &store.Record{Position: noPosition, Topic: "a/b"}
			subs := []*router.Subscription{&c.subs.all[0].Subscription, &c.subs.all[1].Subscription}
			if n := testing.AllocsPerRun(100, func() { c.Deliver(rec, subs) }); n > 0 || c.out.writer.count < 100 {
				t.Errorf("%v allocations per message, and %d packets", n, c.out.writer.count)
			}
		})
	}
}

func TestWaitingCopiesNeedPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "topic #")))
		sub, pub := b.overlapping(1, oneAtATime)
		pub.send("a/b", "x", 1)
		first := sub.wantCopy("x", 1, 1)
		b.m.SetRules(rulesOf(t, "topic a/c"))
		pub.send("a/c", "allowed", 1)
		sub.accept(first)
		sub.wantPublish("a/c", "allowed", 1)
		if n := b.m.stats.Dropped.Count(drop.Denied); n != 2 {
			t.Errorf("%d drops were counted, want 2", n)
		}
	})
}
