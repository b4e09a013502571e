package session

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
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
		b.sleep("sub", "$share/g/jobs", 1)
		b.leaveUnacknowledged(1, "0", "1")
		resume := s.stall("Get")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("jobs", "shared", 1)
		resume()
		sub.wantPublish("t", "0", 1)
		sub.wantPublish("t", "1", 1)
		sub.wantPublish("jobs", "shared", 1)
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

		for range 2 {
			c = b.attach(ConsumerOptions{Filters: map[string]byte{"#": 1}})
			if got := c.Take(nil); len(got) == 0 || !got[0].Dup || !got[0].DeliveryRetain {
				t.Errorf("the consumer got %+v, want a resend with RETAIN", got)
			}
			c.Tick() // removes the old filter
			b.detachBridge(c)
		}
	})
}

// The only subscription that matches is no longer allowed. That the topic itself may be read does
// not allow the resend.
func TestNoResendForRevokedSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/a", "x", 1)
		sub.wantPublish("t/a", "x", 1)
		sub.gone()

		b.m.SetRules(rulesOf(t, "topic denyfilter t/+", "topic #"))
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
		b.wantDropped(drop.Denied, 1)
	})
}

// A resend waits for the authorization server, and is not dropped because the server is down.
func TestResendWaitsForAuthorizationServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var down atomic.Bool
		b := newBroker(t, checkedBy(func(context.Context, *auth.AuthzRequest) (bool, error) {
			if down.Load() {
				return false, errors.New("down")
			}
			return true, nil
		}))
		b.leaveUnacknowledged(1, "0", "1")
		down.Store(true)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
		down.Store(false)
		sub.wantPublish("t", "0", 1)
		sub.wantPublish("t", "1", 1)
	})
}

// A large resend waits for the payload budget, and the smaller one after it does not overtake it.
func TestResendWaitsForPayloadBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		image := strings.Repeat("x", minBudgetedPayload)
		b := newBroker(t, func(b *broker) { b.limits.CatchUpBytes = minBudgetedPayload })
		b.leaveUnacknowledged(1, image, "small")
		b.sleep("slow", "other", 1)
		b.appendToLog(&store.Message{Topic: "other", Payload: []byte(image), QoS: 1})
		b.fullAbove = minBudgetedPayload
		slow, _ := b.connect(mqtt.V5, "slow", keep)

		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
		slow.makeRoom()
		sub.wantPublish("t", image, 1)
		sub.makeRoom()
		sub.wantPublish("t", "small", 1)
	})
}

// However many reads fail, each unavailable queue is tried about once per cursor.RetryAfter.
func TestRetriesDoNotMultiply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		var reads atomic.Int64
		b := newBroker(t, noTicks, interceptReads(func(*store.Query) error {
			// Timers that expired at the same instant could share one round of reads.
			testutil.WaitUntil(time.Now().Add(time.Duration(reads.Add(1)) * time.Millisecond))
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
