package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A resend that becomes due while retained messages are being read keeps its place in the window.
func TestRetainedMessageWaitsForDueResend(t *testing.T) {
	for qos := byte(1); qos <= 2; qos++ {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			o, outage := withOutages()
			s, stalling := withStalls(t)
			b := newBroker(t, meta, outage, stalling)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("state", "retained", qos, retain)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 1)
			pub.send("t", "unacknowledged", 1)
			sub.wantPublish("t", "unacknowledged", 1)
			sub.gone()

			o.failOnce(queueOf("t"))
			sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
			resume := s.stall("FindRetained")
			sub.subscribe("state", qos)
			testutil.WaitUntil(time.Now().Add(2 * cursor.RetryAfter))
			resume()
			sub.accept(sub.wantPublish("t", "unacknowledged", 1))
			sub.accept(sub.wantRetained("state", "retained", qos))
		})
	}
}

// Copies that wait for an older message on their topic are not displaced by the copies of a new
// message, or by those of a resend whose queue has recovered.
func TestWaitingCopiesAreNotDisplaced(t *testing.T) {
	for _, next := range []string{"new message", "resend"} {
		testutil.Simulate(t, next, func(t *testing.T) {
			useSeveralQueues(t)
			busy, other, unavailable := topicIn(0), topicIn(1), topicIn(2)
			o, outage := withOutages()
			s, stalling := withStalls(t)
			b := newBroker(t, outage, stalling)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribeAs(1, "fair/#", 2)
			sub.subscribeAs(2, "fair/+", 2)
			sub.subscribeAs(3, unavailable, 2)
			b.resumeWithoutCopies()
			b.appendToLog(&store.Message{Topic: unavailable, QoS: 1})
			b.restart()

			// The window is full after the first copy of "newer".
			o.set(queueOf(unavailable), true)
			sub, _ = b.connect(mqtt.V5, "sub", keep, receiveMaximum(6))
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send(other, "two copies", 1)
			others := []*mqtt.Publish{sub.wantPublish(other, "two copies", 1), sub.wantPublish(other, "two copies", 1)}
			finish := s.keepSend2(1)
			pub.send(busy, "older", 2)
			pub.send(busy, "newer", 1)
			for _, p := range others {
				sub.accept(p)
			}

			want := []string{busy, busy, busy, busy, other, other}
			if next == "resend" {
				o.set(queueOf(unavailable), false)
				testutil.WaitUntil(time.Now().Add(2 * cursor.RetryAfter))
				want = []string{busy, busy, busy, busy, unavailable, unavailable, unavailable}
			} else {
				pub.send(other, "two copies", 1)
			}
			finish(nil)
			sub.wantTopics(want...)
		})
	}
}

// A message with waiting copies is revoked, together with the older one that it waits for. No
// acknowledgment will come for either, and later messages must not wait for one.
func TestRevokedCopiesDoNotBlock(t *testing.T) {
	for limit := uint16(2); limit <= 3; limit++ {
		testutil.Simulate(t, fmt.Sprint("Receive Maximum ", limit), func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, ruled(rulesOf(t, "topic #")))
			sub, pub := b.overlapping(2, keep, receiveMaximum(limit))
			finish := s.keepSend2(1)
			pub.send("a/b", "older", 2)
			pub.send("a/b", "newer", 1)
			b.m.SetRules(rulesOf(t, "topic a"))
			finish(nil)
			sub.wantAck(mqtt.PUBREL, 1, mqtt.Success) // ends the QoS 2 exchange
			sub.ack(mqtt.PUBCOMP, 1)
			pub.send("a", "allowed", 1)
			sub.wantTopics("a")
		})
	}
}

// A bridge shrinks its window when a message that it had set aside is finished.
func TestImportedMessageWaitsIfWindowShrinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		c := b.attachBridge()
		b.detachBridge(c)
		b.importBacklog(c.id, "first", "second")
		c = b.attachBridge()
		first := takeDelivery(t, c, "first")

		resume := s.stall("Get")
		c.SetWindow(2)
		testutil.Settle(t)
		c.SetWindow(1)
		resume()
		if got := c.Take(nil); len(got) > 0 {
			t.Fatalf("got a message with the packet ID %d although the window is full", got[0].PacketID)
		}
		c.Ack(first)
		takeDelivery(t, c, "second")
	})
}

// takeDelivery expects exactly one message for a consumer.
func takeDelivery(t *testing.T, c *Consumer, payload string) *Delivery {
	t.Helper()
	testutil.Settle(t)
	got := c.Take(nil)
	if len(got) != 1 || string(got[0].Payload) != payload {
		t.Fatalf("the consumer got %+v, want %q", got, payload)
	}
	return &got[0]
}
