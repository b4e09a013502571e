package session

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// An acknowledgment for the wrong QoS is a protocol error, and does not complete the delivery.
func TestAcknowledgmentOfWrongQoS(t *testing.T) {
	for kind, qos := range map[mqtt.Type]byte{mqtt.PUBACK: 2, mqtt.PUBREC: 1, mqtt.PUBCOMP: 1} {
		testutil.Simulate(t, fmt.Sprint(kind), func(t *testing.T) {
			b := newBroker(t)
			b.leaveUnacknowledged(qos, "x")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.ack(kind, sub.wantPublish("t", "x", qos).PacketID)
			sub.wantDisconnect(mqtt.ProtocolError)

			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.wantPublish("t", "x", qos)
		})
	}
}

// Only PUBREC needs an answer if its packet ID is unknown. Without PUBREL, the client would keep
// the ID, and discard the next message that has it [MQTT-4.3.3-10].
func TestAcknowledgmentOfUnknownPacketID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sub, _ := newBroker(t).connect(mqtt.V5, "sub")
		for _, kind := range []mqtt.Type{mqtt.PUBACK, mqtt.PUBCOMP, mqtt.PUBREC} {
			sub.ack(kind, 7)
		}
		sub.wantAck(mqtt.PUBREL, 7, mqtt.PacketIDNotFound)
		sub.nothing()
	})
}

// A refusal ends the delivery without PUBREL, and makes room for the next one [MQTT-4.3.3-4].
func TestRefusingPubrecEndsDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.leaveUnacknowledged(2, "refused", "next")
		sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
		sub.packet(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: sub.wantPublish("t", "refused", 2).PacketID, Code: mqtt.NotAuthorized})
		sub.accept(sub.wantPublish("t", "next", 2))
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
	})
}

// An MQTT 3 client gets the next held message as soon as the previous one has left its memory. That
// is after PUBREL, or after a PUBCOMP that skips the steps before it.
func TestHeldQoS2FollowsRelease(t *testing.T) {
	for _, persistent := range []bool{false, true} {
		for _, kind := range []mqtt.Type{mqtt.PUBREC, mqtt.PUBCOMP} {
			testutil.Simulate(t, fmt.Sprint(kind, " persistent=", persistent), func(t *testing.T) {
				b := newBroker(t, func(b *broker) { b.limits.OldSendWindow = 1 })
				sub, _ := b.connect(mqtt.V311, "sub", func(p *mqtt.Connect) { p.CleanStart = !persistent })
				sub.subscribe("t", 2)
				for _, payload := range []string{"sent", "held", "still held"} {
					b.appendToLog(&store.Message{Topic: "t", Payload: []byte(payload), QoS: 2})
				}
				b.appendToLog(&store.Message{Topic: "t", Payload: []byte("must not overtake"), QoS: 1})

				id := sub.wantPublish("t", "sent", 2).PacketID
				sub.ack(kind, id)
				if kind == mqtt.PUBREC {
					sub.wantAck(mqtt.PUBREL, id, mqtt.Success)
				}
				sub.wantPublish("t", "held", 2)
				sub.nothing()
			})
		}
	}
}

// A large message counts toward the payload budget while its Send2 change is pending, and no longer
// once it is sent.
func TestUnrecordedQoS2KeepsItsPayloadBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		image := strings.Repeat("x", minBudgetedPayload)
		s, stalling := withStalls(t)
		b := newBroker(t, stalling, noTicks, func(b *broker) { b.limits.CatchUpBytes = minBudgetedPayload })
		for id, qos := range map[string]byte{"first": 2, "second": 1} {
			b.sleep(id, id, qos)
			b.appendToLog(&store.Message{Topic: id, Payload: []byte(image), QoS: qos})
		}
		finish := s.keepSend2(1)
		first, _ := b.connect(mqtt.V5, "first", keep)
		second, _ := b.connect(mqtt.V5, "second", keep)
		second.nothing()
		finish(nil)
		first.wantPublish("first", image, 2)
		second.wantPublish("second", image, 1)
	})
}

// A QoS 2 delivery that has started never goes to another member, however the first one leaves
// [MQTT-4.8.2-4] [MQTT-4.8.2-5].
func TestStartedQoS2StaysWithItsMember(t *testing.T) {
	for _, persistent := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("persistent=", persistent), func(t *testing.T) {
			b := newBroker(t)
			first, _ := b.connect(mqtt.V311, "first", func(p *mqtt.Connect) { p.CleanStart = !persistent })
			first.subscribe("$share/g/t", 2)
			b.appendToLog(&store.Message{Topic: "t", Payload: []byte("job"), QoS: 2})
			first.wantPublish("t", "job", 2)
			other, _ := b.connect(mqtt.V5, "other")
			other.subscribe("$share/g/t", 2)
			first.gone()
			other.nothing()

			if persistent {
				first, _ = b.connect(mqtt.V311, "first", keep)
				first.wantPublish("t", "job", 2)
			} else {
				b.wantDropped(drop.SharedGone, 1)
			}
		})
	}
}

// When a group ends, its last member takes over only the messages of that group. Those of another
// group still go to another member when the client disconnects.
func TestLastMemberAdoptsOnlyItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		first, _ := b.connect(mqtt.V5, "first", keep)
		for _, name := range []string{"ends", "stays"} {
			first.subscribe("$share/g/"+name, 1)
			b.appendToLog(&store.Message{Topic: name, QoS: 1})
			first.wantPublish(name, "", 1)
		}
		other, _ := b.connect(mqtt.V5, "other")
		other.subscribe("$share/g/stays", 1)
		first.unsubscribeFrom("$share/g/ends")
		first.gone()
		other.wantTopics("stays")

		first, _ = b.connect(mqtt.V5, "first", keep)
		first.wantTopics("ends")
	})
}

// If a QoS 2 message of a group that has ended were recorded as the session's own, the older
// messages of the session would count as started, and catch-up would skip them.
func TestQoS2OfEndedGroupSkipsNoBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useOneQueue(t)
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		b.sleep("sub", "own", 2)
		b.appendToLog(&store.Message{Topic: "own", QoS: 2})
		resume := s.stall("Read")
		sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
		sub.subscribe("$share/g/job", 2)
		b.appendToLog(&store.Message{Topic: "job", QoS: 2})
		sub.unsubscribeFrom("$share/g/job")
		sub.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
		resume()
		sub.wantPublish("job", "", 2)
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("job", "", 2)
		sub.wantPublish("own", "", 2)
	})
}

// A client can guess a packet ID, and complete its delivery before the store rejects the record.
func TestRejectedSend2OfCompletedDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		finish := s.keepSend2(1)
		b.appendToLog(&store.Message{Topic: "t", QoS: 2})
		sub.ack(mqtt.PUBCOMP, 1)
		finish(store.ErrUnavailable)
		sub.wantDisconnect(mqtt.UnspecifiedError)
	})
}

// loopConn is a connection on an event loop, which the session has to release before it blocks.
type loopConn struct {
	*client
	release func()
}

// Waits implements Conn.
func (c loopConn) Waits() { c.release() }

// A PUBCOMP that has to wait for a slow store does not block the other clients of its event loop.
//
// The test uses the real clock, because the PUBCOMP waits for the mutex changeMu.
func TestWaitingPubcompReleasesEventLoop(t *testing.T) {
	h, with := hooked()
	b := newBroker(t, onRealClock, noTicks, with)
	var armed atomic.Bool
	released := make(chan struct{})
	sub := b.dial(mqtt.V311)
	sub.c.conn = loopConn{sub, func() {
		if armed.Swap(false) {
			close(released)
		}
	}}
	sub.packet(&mqtt.Connect{Version: mqtt.V311, ClientID: []byte("sub")})
	sub.next(mqtt.CONNACK, &mqtt.Connack{})
	sub.subscribe("t", 2)

	came, finish := h.hold(t, store.Send2, "sub")
	b.appendToLog(&store.Message{Topic: "t", QoS: 2})
	wait(t, "the Send2 change", came)
	armed.Store(true)
	b.open.Go(func() { sub.ack(mqtt.PUBCOMP, 7) })
	wait(t, "the release of the event loop", released)
	finish()
	sub.wantPublish("t", "", 2)
}
