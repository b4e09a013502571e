package session

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// leaveUnacknowledged creates the offline session "sub" with one message on t in flight for each
// payload. It returns their packet IDs.
func (b *broker) leaveUnacknowledged(qos byte, payloads ...string) (ids []uint16) {
	b.t.Helper()
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.subscribe("t", qos)
	pub, _ := b.connect(mqtt.V5, "pub")
	for _, payload := range payloads {
		pub.send("t", payload, qos)
		ids = append(ids, sub.wantPublish("t", payload, qos).PacketID)
	}
	sub.gone()
	return ids
}

// A lower Receive Maximum delays only PUBLISH packets [MQTT-3.3.4-9].
func TestResentPubrelsIgnoreReceiveMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		ids := b.leaveUnacknowledged(2, "0", "1", "2")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		for i := range ids {
			sub.wantPublish("t", fmt.Sprint(i), 2)
		}
		released := ids[:2]
		for _, id := range released {
			sub.ack(mqtt.PUBREC, id)
			sub.wantAck(mqtt.PUBREL, id, mqtt.Success)
		}
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		for _, id := range released {
			sub.wantAck(mqtt.PUBREL, id, mqtt.Success)
		}
		for _, id := range released {
			sub.nothing()
			sub.ack(mqtt.PUBCOMP, id)
		}
		sub.wantPublish("t", "2", 2)
	})
}

// Resends wait for a full connection, however long it is quiet meanwhile.
func TestResendsWaitForFullConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.leaveUnacknowledged(1, "0", "1")
		sub := b.resumeFull("sub")
		sub.nothing()
		sub.c.Quiet()
		sub.drain("0", "1")
	})
}

// The resends that an MQTT 3 client has no room for are not all read into memory.
func TestResendsToMQTT3ClientAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling, func(b *broker) { b.limits.OldSendWindow = 1 })
		large := strings.Repeat("x", maxHeldBytes+1)
		ids := b.leaveUnacknowledged(2, "small", large, "later")
		sub, _ := b.connect(mqtt.V311, "sub", keep)
		first := sub.wantPublish("t", "small", 2)
		if n := s.gets.Load(); n == int64(len(ids)) {
			t.Errorf("all %d messages were read", n)
		}
		sub.accept(first)
		sub.accept(sub.wantPublish("t", large, 2))
		sub.wantPublish("t", "later", 2)
	})
}

// A group delivers as soon as the resends are out, even if the client acknowledges none of them.
func TestGroupContinuesAfterResends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, noTicks, stalling)
		b.leaveUnacknowledged(1, "0", "1")
		resume := s.stall("Get")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/jobs", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("jobs", "shared", 1)
		resume()
		sub.wantPublish("t", "0", 1)
		sub.wantPublish("t", "1", 1)
		sub.wantPublish("jobs", "shared", 1)
	})
}

// A client may acknowledge a message before its resend, which then has no entry to split.
func TestResendAfterEarlyPubackIsNotSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, pub := b.overlapping(1, keep)
		pub.send("a/b", "x", 1)
		sent := sub.wantCopy("x", 1, 1, 2, 3)
		withCopies(b)
		b.restart()

		sub = b.resumeFull("sub")
		sub.accept(sent)
		sub.drain("x")
	})
}

// wrappedIDs is a store that returns the packet IDs of a session in descending order, as they are
// after they have wrapped around.
type wrappedIDs struct{ store.Store }

// Connect implements store.Store.
func (s wrappedIDs) Connect(c *store.Change) (*store.Session, error) {
	old, err := s.Store.Connect(c)
	for i := 0; old != nil && i < len(old.Inflight); i++ {
		old.Inflight[i].PacketID = uint16(len(old.Inflight) - i)
	}
	return old, err
}

// The client completes a delivery whose resend is deferred, and another message gets its packet ID.
// The resend would repeat a QoS 2 message.
func TestNoResendUnderReusedPacketID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		o, outage := withOutages()
		b := newBroker(t, outage, wrapping(func(s store.Store) store.Store { return wrappedIDs{s} }))
		b.leaveUnacknowledged(2, "completed", "resent")
		o.set(queueOf("t"), true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.accept(&mqtt.Publish{QoS: 2, PacketID: 2})

		other := topicIn((queueOf("t") + 1) % queues)
		sub.subscribe(other, 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send(other, "new", 2)
		if id := sub.wantPublish(other, "new", 2).PacketID; id != 2 {
			t.Fatalf("the new message has the packet ID %d, so the test proves nothing", id)
		}
		o.set(queueOf("t"), false)
		sub.wantPublish("t", "resent", 2)
	})
}

// A bridge must not turn a retained message into an ordinary one because its filters have changed.
func TestResendToConsumerKeepsRetain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		c := b.attachBridge()
		b.appendToLog(&store.Message{Topic: "t/a", Payload: []byte("x"), QoS: 1, Retain: true})
		takeDelivery(t, c, "x")
		b.detachBridge(c)

		c = b.attach(ConsumerOptions{Filters: map[string]byte{"t/+": 1}})
		got := c.Take(nil)
		if len(got) == 0 || !got[0].Dup || !got[0].DeliveryRetain {
			t.Errorf("the consumer got %+v, want a resend with RETAIN", got)
		}
	})
}

// The server has revoked the only subscription that matches. That no rule forbids the topic itself
// does not allow the resend.
func TestNoResendForRevokedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &fakeAuthorizer{}
		b := newBroker(t, authorizedBy(server))
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		pub.send("t/a", "secret", 1)
		sub.wantPublish("t/a", "secret", 1)
		sub.gone()

		server.set(func() { server.denied = []string{"t/+"} })
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
		b.wantDropped(drop.Denied, 1)
	})
}

// However many reads fail, each unavailable queue is tried about once per cursor.RetryAfter.
func TestRetriesDoNotMultiply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		var reads atomic.Int64
		b := newBroker(t, noTicks, interceptReads(func(*store.Query) error {
			time.Sleep(time.Duration(reads.Add(1)) * time.Millisecond) // keeps the failures apart
			return store.ErrUnavailable
		}))
		b.sleep("sub", "t", 1)
		b.connect(mqtt.V5, "sub", keep)
		const rounds = 6
		testutil.WaitUntil(time.Now().Add(rounds * cursor.RetryAfter))
		if n := reads.Load(); n > (rounds+1)*severalQueues {
			t.Errorf("%d reads of %d queues in %d rounds", n, severalQueues, rounds)
		}
	})
}

// A message of a group waits behind an unsent QoS 2 message, and then cannot be sent any more.
func TestGroupMessageThatCannotBeSent(t *testing.T) {
	revoke := func(b *broker) { b.m.SetRules(rulesOf(b.t, "user other", "topic t")) }
	for name, tt := range map[string]struct {
		change       func(*broker)
		acknowledged bool // by the first member, although it was never sent
		want         []string
		expired      int64
	}{
		"revoked":                  {change: revoke, want: []string{"t"}},
		"revoked and acknowledged": {change: revoke, acknowledged: true},
		"expired":                  {change: func(b *broker) { b.clock.move(time.Hour) }, expired: 1},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, ruled(rulesOf(t, "user first", "topic t", "user other", "topic t")))
			first, _ := b.connect(mqtt.V5, "first", as("first"), keep)
			first.subscribe("$share/g/t", 2)
			pub, _ := b.connect(mqtt.V5, "pub", as("other"))
			finish := s.keepSend2(1)
			pub.send("t", "older", 2)
			pub.send("t", "waits", 1, expiresInAMinute)
			other, _ := b.connect(mqtt.V5, "other", as("other"))
			other.subscribe("$share/g/t", 1)

			tt.change(b)
			first.full.Store(true)
			finish(nil)
			if tt.acknowledged {
				first.ack(mqtt.PUBACK, 2)
			}
			first.makeRoom()
			other.wantTopics(tt.want...)
			b.wantDropped(drop.Expired, tt.expired)

			// The group is done with the message, or it would return with the member's other ones.
			first.gone()
			b.restart()
			b.connect(mqtt.V5, "other", as("other"))
			b.wantDropped(drop.Expired, 0)
		})
	}
}

// If the delivery of a QoS 2 message was never recorded, it has not started [MQTT-4.8.2-4].
func TestUnrecordedQoS2ReturnsToItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		first, _ := b.connect(mqtt.V5, "first", keep)
		first.subscribe("$share/g/t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		finish := s.keepSend2(1)
		pub.send("t", "job", 2)
		other, _ := b.connect(mqtt.V5, "other")
		other.subscribe("$share/g/t", 2)
		finish(store.ErrUnavailable)
		other.wantPublish("t", "job", 2)
	})
}

// A delivery that began before UNSUBSCRIBE is completed, even if the group ends later
// [MQTT-3.10.4-3].
func TestMessageOfEndedGroupStaysInSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/t", 1)
		other, _ := b.connect(mqtt.V5, "other")
		other.send("t", "job", 1)
		sub.wantPublish("t", "job", 1)
		other.subscribe("$share/g/t", 1)
		sub.unsubscribeFrom("$share/g/t")
		other.gone()
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", "job", 1)
	})
}

// The end of a connection waits for every Send2 change, because the store may reject the last one.
func TestRejectedSend2AfterDisconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		finish := s.keepSend2(2)
		pub.send("t", "stored", 2)
		pub.send("t", "rejected", 2)
		sub.Close()
		finish(nil)
		finish(store.ErrUnavailable)
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", "stored", 2)
		sub.wantPublish("t", "rejected", 2)
	})
}
