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

// drain acknowledges messages until it has seen the given number of distinct payloads, and returns
// how often each one arrived.
func drain(t *testing.T, want int, from ...*client) map[string]int {
	t.Helper()
	seen := map[string]int{}
	testutil.Eventually(t, fmt.Sprintf("%d messages", want), func() bool {
		for _, cl := range from {
			for len(cl.got) > 0 {
				cl.takeOne(seen)
			}
		}
		return len(seen) >= want
	})
	return seen
}

func (cl *client) takeOne(seen map[string]int) { cl.takes(<-cl.got, seen) }

func (cl *client) takes(r *received, seen map[string]int) {
	switch r.h.Type {
	case mqtt.PUBLISH:
		var p mqtt.Publish
		if err := p.Decode(cl.version, r.h.Flags, r.body); err != nil {
			cl.t.Fatal(err)
		}
		seen[string(p.Payload)]++
		if p.QoS > 0 {
			cl.ack(map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC}[p.QoS], p.PacketID)
		}
	case mqtt.PUBREL:
		a := mqtt.Ack{Type: mqtt.PUBREL}
		if err := a.Decode(cl.version, r.h.Flags, r.body); err != nil {
			cl.t.Fatal(err)
		}
		cl.ack(mqtt.PUBCOMP, a.PacketID)
	default:
		cl.t.Fatalf("got %v", r.h.Type)
	}
}

// Each message goes to one member, and every member gets a share [MQTT-4.8.2-4]. Ordinary
// subscriptions are not affected.
func TestSharedOneMember(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		var members []*client
		for i := range 3 {
			cl, _ := b.connect(mqtt.V5, fmt.Sprint("m", i))
			cl.subscribe("$share/g/jobs/#", 2)
			members = append(members, cl)
		}
		plain, _ := b.connect(mqtt.V5, "plain")
		plain.subscribe("jobs/+", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		const n = 90
		for i := range n {
			pub.send("jobs/x", fmt.Sprint(i), byte(i%3))
			plain.accept(plain.wantPublish("jobs/x", fmt.Sprint(i), byte(i%3)))
		}
		for i, m := range members {
			if got := len(m.got); got < n/6 {
				t.Errorf("member %d got %d of %d", i, got, n)
			}
		}
		for payload, times := range drain(t, n, members...) {
			if times != 1 {
				t.Errorf("message %s arrived %d times", payload, times)
			}
		}
		for _, m := range members {
			m.nothing()
		}
	})
}

// When a member disconnects, its QoS 1 messages go to another member immediately. A QoS 2 delivery
// that has started stays with its session.
func TestSharedMemberLeaves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		one, _ := b.connect(mqtt.V5, "one", keep)
		one.subscribe("$share/g/jobs", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("jobs", "q1", 1)
		pub.send("jobs", "q2", 2)
		one.wantPublish("jobs", "q1", 1)
		p2 := one.wantPublish("jobs", "q2", 2)
		two, _ := b.connect(mqtt.V5, "two", keep)
		two.subscribe("$share/g/jobs", 2)
		one.gone()
		two.accept(two.wantPublish("jobs", "q1", 1))
		two.nothing()
		one, _ = b.connect(mqtt.V5, "one", keep)
		again := one.wantPublish("jobs", "q2", 2)
		if !again.Dup || again.PacketID != p2.PacketID {
			t.Fatalf("DUP %v, packet ID %d, want %d", again.Dup, again.PacketID, p2.PacketID)
		}
		one.accept(again)
		one.nothing()
		two.nothing()
	})
}

// A message from a shared subscription is resent with that subscription's identifier
// [MQTT-3.3.4-3].
func TestSharedResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		one, _ := b.connect(mqtt.V5, "one", keep)
		one.packet(&mqtt.Subscribe{
			PacketID: 1, SubscriptionID: 7, Filters: []mqtt.SubscribeFilter{{Filter: []byte("$share/g/jobs"), QoS: 2}},
		})
		one.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("jobs", "work", 2)
		first := one.wantPublish("jobs", "work", 2)
		one.gone()
		one, _ = b.connect(mqtt.V5, "one", keep)
		again := one.wantPublish("jobs", "work", 2)
		if want := []uint32{7}; !slices.Equal(first.SubscriptionIDs, want) || !slices.Equal(again.SubscriptionIDs, want) {
			t.Errorf("subscription identifiers %v, then %v, want %v", first.SubscriptionIDs, again.SubscriptionIDs, want)
		}
		one.accept(again)
	})
}

// Messages wait while no connected member has room, even across a restart or a power loss.
func TestSharedWaits(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			one, _ := b.connect(mqtt.V5, "one", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
			one.subscribe("$share/g/jobs", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			const n = 20
			for i := range n / 2 {
				pub.send("jobs", fmt.Sprint(i), 1)
			}
			one.wantPublish("jobs", "0", 1)
			one.wantPublish("jobs", "1", 1)
			one.nothingMore()
			one.gone()
			for i := n / 2; i < n; i++ {
				pub.send("jobs", fmt.Sprint(i), 1)
			}
			end(b)
			two, _ := b.connect(mqtt.V5, "two")
			early := map[string]int{}
			two.join("$share/g/jobs", 1, early)
			seen := drain(t, n-len(early), two)
			for i := range n {
				if times := early[fmt.Sprint(i)] + seen[fmt.Sprint(i)]; times != 1 {
					t.Errorf("message %d arrived %d times", i, times)
				}
			}
			two.nothing()
		})
	}
}

// A group is deleted with its last member. A new group with the same name does not receive the
// messages that were published in between.
func TestSharedEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		one, _ := b.connect(mqtt.V5, "one", keep)
		one.subscribe("$share/g/jobs", 1)
		one.packet(&mqtt.Unsubscribe{PacketID: 3, Filters: [][]byte{[]byte("$share/g/jobs")}})
		one.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("jobs", "in between", 1)
		one.subscribe("$share/g/jobs", 1)
		pub.send("jobs", "new", 1)
		one.accept(one.wantPublish("jobs", "new", 1))
		one.nothing()
	})
}

// No Local on a shared subscription is a protocol error [MQTT-3.8.3-4].
func TestSharedNoLocal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		one, _ := b.connect(mqtt.V5, "one")
		one.packet(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("$share/g/x"), NoLocal: true}}})
		one.wantDisconnect(mqtt.ProtocolError)
	})
}

// If the last member unsubscribes, its unacknowledged messages are still resent to it, even after a
// crash [MQTT-3.10.4-3].
func TestSharedLastMemberUnsubscribes(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("$share/g/t", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t", "x", 1)
			sub.wantPublish("t", "x", 1)
			sub.packet(&mqtt.Unsubscribe{PacketID: 5, Filters: [][]byte{[]byte("$share/g/t")}})
			sub.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
			end(b)
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			p := sub.wantPublish("t", "x", 1)
			if !p.Dup {
				t.Error("a resent message lacks DUP")
			}
			sub.accept(p)
			sub.gone()
			end(b)
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.nothing()
		})
	}
}

// readsZero is a store that returns QoS 0 messages from Read, as RocketMQ does. It treats the
// messages with the payload "0" as QoS 0.
type readsZero struct{ store.Store }

func (z readsZero) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	recs, next, missed, err := z.Store.Read(from, q, limit)
	recs = slices.Clone(recs)
	for i := range recs {
		if string(recs[i].Payload) == "0" {
			recs[i].QoS = 0
		}
	}
	return recs, next, missed, err
}

// A group that catches up skips the QoS 0 messages that were published while it had no connected
// member.
func TestSharedCatchesUpWithoutQoS0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.wrap = func(s store.Store) store.Store { return readsZero{s} } })
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/t", 1)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, payload := range []string{"0", "1", "0", "2"} {
			pub.send("t", payload, 1)
		}
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for _, payload := range []string{"1", "2"} {
			sub.accept(sub.wantPublish("t", payload, 1))
		}
		sub.nothing()
	})
}
