package session

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// copyReceiver is the client's side of a persistent session with overlapping subscriptions.
type copyReceiver struct {
	unreleased map[uint16]bool
	got        map[uint32]string // the payloads that the application has got, by identifier
}

// serve answers up to the given number of packets, and reports whether the broker had no more.
func (r *copyReceiver) serve(sub *client, packets int) (finished bool) {
	sub.t.Helper()
	for range packets {
		testutil.Settle(sub.t)
		if len(sub.got) == 0 {
			return true
		}
		next := <-sub.got
		if next.h.Type == mqtt.PUBREL {
			a := mqtt.Ack{Type: mqtt.PUBREL}
			testutil.Must(sub.t, a.Decode(mqtt.V5, next.h.Flags, next.body))
			delete(r.unreleased, a.PacketID)
			sub.ack(mqtt.PUBCOMP, a.PacketID)
			continue
		}

		var p mqtt.Publish
		testutil.Must(sub.t, p.Decode(mqtt.V5, next.h.Flags, next.body))
		if len(p.SubscriptionIDs) != 1 {
			sub.t.Fatalf("%q has the subscription identifiers %v", p.Payload, p.SubscriptionIDs)
		}
		if !r.unreleased[p.PacketID] {
			r.got[p.SubscriptionIDs[0]] += string(p.Payload)
		}
		if p.QoS == 1 {
			sub.ack(mqtt.PUBACK, p.PacketID)
		} else {
			r.unreleased[p.PacketID] = true
			sub.ack(mqtt.PUBREC, p.PacketID)
		}
	}
	return false
}

// sleepOverlapping leaves the offline session "sub" with the messages x and y, and a subscription
// with each of the given QoS levels. Their identifiers begin at 1.
func (b *broker) sleepOverlapping(levels [3]byte) {
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	for i, filter := range []string{"a/#", "a/+", "a/b"} {
		sub.subscribeAs(uint32(i+1), filter, levels[i])
	}
	sub.gone()
	pub, _ := b.connect(mqtt.V5, "pub")
	pub.send("a/b", "x", 2)
	pub.send("a/b", "y", 2)
}

// finish resumes the session, and requires that each subscription has then got both messages in
// order, and at QoS 2 only once.
func (r *copyReceiver) finish(b *broker, levels [3]byte) {
	b.t.Helper()
	sub, _ := b.connect(mqtt.V5, "sub", keep, receiveMaximum(2))
	r.serve(sub, 100)
	for i, qos := range levels {
		got := r.got[uint32(i+1)]
		if got != "xy" && (qos == 2 || got == "" || got[0] != 'x' || got[len(got)-1] != 'y') {
			b.t.Errorf("subscription %d with QoS %d got %q", i+1, qos, got)
		}
	}
	if len(r.unreleased) > 0 {
		b.t.Errorf("the packet IDs %v were never released", slices.Collect(maps.Keys(r.unreleased)))
	}
}

func newCopyReceiver() *copyReceiver { return &copyReceiver{map[uint16]bool{}, map[uint32]string{}} }

// The store loses all changes from some point on, whichever point that is.
func TestQoS2CopiesSurviveACrashAtAnyChange(t *testing.T) {
	for _, levels := range [][3]byte{{2, 2, 2}, {1, 2, 1}} {
		for stored, wasCut := 0, true; wasCut; stored++ {
			wasCut = false
			testutil.Simulate(t, fmt.Sprint(levels, " after ", stored), func(t *testing.T) {
				h, with := hooked()
				b, r := newBroker(t, with, noTicks), newCopyReceiver()
				b.sleepOverlapping(levels)
				var seen atomic.Int32
				h.set(func(c *store.Change) error {
					if c.Client == "sub" && c.Kind != store.Connect && int(seen.Add(1)) > stored {
						return store.ErrClosed
					}
					return nil
				})
				sub, _ := b.connect(mqtt.V5, "sub", keep, receiveMaximum(2))
				r.serve(sub, 100)
				wasCut = int(seen.Load()) > stored
				b.crash()
				h.set(nil)
				r.finish(b, levels)
			})
		}
	}
}

func TestQoS2CopiesSurviveADisconnectAtAnyPacket(t *testing.T) {
	levels := [3]byte{2, 1, 2}
	for packets, finished := 0, false; !finished; packets++ {
		finished = true
		testutil.Simulate(t, fmt.Sprint(packets), func(t *testing.T) {
			b, r := newBroker(t), newCopyReceiver()
			b.sleepOverlapping(levels)
			sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
			finished = r.serve(sub, packets)
			sub.gone()
			r.finish(b, levels)
		})
	}
}

// No copy is sent before the record, and several messages are recorded at a time.
func TestQoS2CopiesWaitForTheirRecord(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		sub, pub := b.overlapping(2, keep, receiveMaximum(5))
		sub.subscribeAs(1, "a/#", 0)
		finish := s.keepSend2(3)
		pub.send("a/b", "x", 2)
		pub.send("a/b", "y", 2)
		pub.send("a/b", "z", 2)
		sub.nothing()

		for _, payload := range []string{"x", "y"} {
			finish(nil)
			sub.wantCopy(payload, 0, 1)
			sub.wantCopy(payload, 2, 2)
			sub.wantCopy(payload, 2, 3)
		}
		finish(nil)
		sub.wantCopy("z", 0, 1)
		first := sub.wantCopy("z", 2, 2)
		sub.nothing()
		sub.accept(first)
		sub.wantCopy("z", 2, 3)
	})
}

// The client may have seen none of the recorded copies, but their packet IDs have to be released.
func TestRecordedCopiesNeedPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling, ruled(rulesOf(t, "topic #")))
		sub, pub := b.overlapping(2, keep, oneAtATime)
		finish := s.keepSend2(1)
		pub.send("a/b", "x", 2)
		b.m.SetRules(rulesOf(t, "topic a/c"))
		finish(nil)

		r := newCopyReceiver()
		r.serve(sub, 100)
		if len(r.got) > 0 {
			t.Errorf("the client got %v", r.got)
		}
		b.wantDropped(drop.Denied, 3)
		pub.send("a/c", "allowed", 1)
		sub.wantPublish("a/c", "allowed", 1)
	})
}

// An export or a count of the backlog must not take the QoS 1 copy for the whole message.
func TestQoS1CopyDoesNotStandForUnrecordedCopies(t *testing.T) {
	s := &store.Session{
		Subscriptions: []store.Subscription{{Filter: "a/#", QoS: 1, ID: 1}, {Filter: "a/+", QoS: 2, ID: 2}},
		Inflight:      []store.Inflight{{PacketID: 1, QoS: 1, Copy: store.CopyFor(1), At: store.Position{Offset: 7}}},
	}
	rec := &store.Record{Position: store.Position{Offset: 7}, Topic: "a/b", QoS: 2}
	if _, _, ok := newStored(nil, s, nil).Unsent(rec); !ok {
		t.Error("the message counts as sent before its Send2 change")
	}
	s.Sent2 = []store.Position{rec.Position}
	if _, _, ok := newStored(nil, s, nil).Unsent(rec); ok {
		t.Error("the message counts as unsent after its Send2 change")
	}
}
