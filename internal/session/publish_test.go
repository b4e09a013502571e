package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// For every combination of versions and QoS, a message is delivered at the lower of the published
// and subscribed QoS [MQTT-3.8.4-8].
func TestPublishMatrix(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, from := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
			for _, to := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
				b := newBroker(t)
				pub, _ := b.connect(from, "pub")
				for sq := range byte(3) {
					sub, _ := b.connect(to, fmt.Sprint("sub", sq))
					sub.subscribe("a/+", sq)
					for pq := range byte(3) {
						payload := fmt.Sprint(sq, pq)
						pub.send("a/b", payload, pq)
						got := sub.wantPublish("a/b", payload, min(sq, pq))
						if got.Dup {
							t.Fatal("DUP on a first delivery")
						}
						sub.accept(got)
					}
					sub.packet(&mqtt.Disconnect{})
					sub.wantClosed()
				}
			}
		}
	})
}

// send publishes a message and completes its acknowledgment flow.
func (cl *client) send(topic, payload string, qos byte, change ...func(*mqtt.Publish)) {
	cl.t.Helper()
	switch qos {
	case 0:
		cl.publish(topic, payload, 0, 0, change...)
	case 1:
		cl.publish(topic, payload, 1, 9, change...)
		cl.wantAck(mqtt.PUBACK, 9, mqtt.Success)
	case 2:
		cl.publish(topic, payload, 2, 9, change...)
		cl.wantAck(mqtt.PUBREC, 9, mqtt.Success)
		cl.ack(mqtt.PUBREL, 9)
		cl.wantAck(mqtt.PUBCOMP, 9, mqtt.Success)
	}
}

// accept acknowledges a message.
func (cl *client) accept(p *mqtt.Publish) {
	cl.t.Helper()
	switch p.QoS {
	case 1:
		cl.ack(mqtt.PUBACK, p.PacketID)
	case 2:
		cl.ack(mqtt.PUBREC, p.PacketID)
		cl.wantAck(mqtt.PUBREL, p.PacketID, mqtt.Success)
		cl.ack(mqtt.PUBCOMP, p.PacketID)
	}
}

// A QoS 2 message that is repeated before PUBREL is stored only once, even across a restart
// [MQTT-4.3.3-10].
func TestPublishQoS2Once(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V311, "sub", keep)
		sub.subscribe("x", 2)
		pub, _ := b.connect(mqtt.V311, "pub", keep)
		pub.publish("x", "1", 2, 5)
		pub.wantAck(mqtt.PUBREC, 5, mqtt.Success)
		pub.publish("x", "1", 2, 5, func(p *mqtt.Publish) { p.Dup = true })
		pub.wantAck(mqtt.PUBREC, 5, mqtt.Success)
		sub.accept(sub.wantPublish("x", "1", 2))
		b.restart()

		pub, ack := b.connect(mqtt.V311, "pub", keep)
		if !ack.SessionPresent {
			t.Fatal("no session")
		}
		sub, _ = b.connect(mqtt.V311, "sub", keep)
		pub.publish("x", "1", 2, 5, func(p *mqtt.Publish) { p.Dup = true })
		pub.wantAck(mqtt.PUBREC, 5, mqtt.Success)
		pub.ack(mqtt.PUBREL, 5)
		pub.wantAck(mqtt.PUBCOMP, 5, mqtt.Success)
		pub.ack(mqtt.PUBREL, 5)
		pub.wantAck(mqtt.PUBCOMP, 5, mqtt.Success)
		pub.send("x", "2", 2)
		sub.accept(sub.wantPublish("x", "2", 2))
		sub.nothing()
	})
}

// In MQTT 5, PUBREC for an unknown packet ID is answered with 0x92. An unknown PUBACK is ignored.
func TestPubrecUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		cl, _ := b.connect(mqtt.V5, "a")
		cl.ack(mqtt.PUBREC, 3)
		cl.wantAck(mqtt.PUBREL, 3, mqtt.PacketIDNotFound)
		cl.ack(mqtt.PUBACK, 3)
		cl.nothing()
	})
}

// A publisher can assign, use and reassign topic aliases [MQTT-3.3.2-7 to -12].
func TestPublishAliases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.TopicAliases = 2 })
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("#", 0)
		alias := func(n uint16) func(*mqtt.Publish) { return func(p *mqtt.Publish) { p.TopicAlias = n } }
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.publish("one", "1", 0, 0, alias(1))
		pub.publish("two", "2", 0, 0, alias(2))
		pub.publish("", "3", 0, 0, alias(1))
		pub.publish("three", "4", 0, 0, alias(1))
		pub.publish("", "5", 0, 0, alias(1))
		for i, topic := range []string{"one", "two", "one", "three", "three"} {
			sub.wantPublish(topic, fmt.Sprint(i+1), 0)
		}
		pub.publish("x", "6", 0, 0, alias(3))
		pub.wantDisconnect(mqtt.TopicAliasInvalid)
		pub, _ = b.connect(mqtt.V5, "pub") // aliases end with the connection [MQTT-3.3.2-7]
		pub.publish("", "7", 0, 0, alias(1))
		pub.wantDisconnect(mqtt.ProtocolError)
	})
}

// If topic aliases are disabled, the server assigns none even if the client allows them, and
// rejects aliases from the client.
func TestNoAliases(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.TopicAliases = -1 })
		cl, ack := b.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.TopicAliasMaximum = 10 })
		if ack.TopicAliasMaximum != nil && *ack.TopicAliasMaximum != 0 {
			t.Errorf("CONNACK offers %d aliases", *ack.TopicAliasMaximum)
		}
		cl.subscribe("t", 0)
		for range 2 {
			cl.publish("t", "x", 0, 0)
			if p := cl.wantPublish("t", "x", 0); p.TopicAlias != 0 {
				t.Errorf("alias %d", p.TopicAlias)
			}
		}
		cl.publish("t", "x", 0, 0, func(p *mqtt.Publish) { p.TopicAlias = 1 })
		cl.wantDisconnect(mqtt.TopicAliasInvalid)
	})
}

// A publish to a reserved topic is refused. An MQTT 3.1.1 client is disconnected.
func TestPublishReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		for _, topic := range []string{"$SYS/x", "$share/g/x"} {
			five, _ := b.connect(mqtt.V5, "five")
			five.publish(topic, "", 1, 1)
			five.wantAck(mqtt.PUBACK, 1, mqtt.TopicNameInvalid)
			five.publish(topic, "", 2, 2)
			five.wantAck(mqtt.PUBREC, 2, mqtt.TopicNameInvalid)
			three, _ := b.connect(mqtt.V311, "three")
			three.publish(topic, "", 1, 1)
			three.wantClosed()
			three.nothing()
		}
	})
}

// If retained messages are disabled, RETAIN is refused at every QoS, even with an empty payload
// [MQTT-3.2.2-14].
func TestPublishRetainRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("#", 2)
		for qos := range byte(3) {
			for _, payload := range []string{"x", ""} {
				five, _ := b.connect(mqtt.V5, "five")
				retain := func(p *mqtt.Publish) { p.Retain = true }
				five.publish("t", payload, qos, uint16(qos), retain)
				five.wantDisconnect(mqtt.RetainNotSupported)
				three, _ := b.connect(mqtt.V311, "three")
				three.publish("t", payload, qos, uint16(qos), retain)
				three.wantClosed()
			}
		}
		sub.nothing()
	})
}

// A client that exceeds the Receive Maximum is disconnected with 0x93 [MQTT-3.3.4-9].
func TestPublishReceiveMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.ReceiveMaximum = 2 })
		cl, _ := b.connect(mqtt.V5, "a")
		for id := range uint16(2) {
			cl.publish("x", "", 2, id+1)
			cl.wantAck(mqtt.PUBREC, id+1, mqtt.Success)
		}
		cl.publish("x", "", 2, 3)
		cl.wantDisconnect(mqtt.ReceiveMaximumExceeded)
	})
}

// Acknowledgments are sent in the order of the publishes [MQTT-4.6.0-2] [MQTT-4.6.0-3]. An MQTT
// 3.1.1 client that exceeds the Receive Maximum is slowed down instead of disconnected.
func TestPublishAckOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b := newBroker(t, func(b *broker) { b.limits.ReceiveMaximum = 8 })
		cl, _ := b.connect(mqtt.V311, "a")
		const n = 500
		for id := uint16(1); id <= n; id++ {
			cl.publish("x", "", 1+byte(id%2), id)
		}
		next1, next2 := uint16(2), uint16(1)
		for range n {
			var r *received
			select {
			case r = <-cl.got:
			case <-time.After(testutil.Timeout):
				t.Fatal("timed out waiting for acknowledgments")
			}
			a := mqtt.Ack{Type: r.h.Type}
			if err := a.Decode(mqtt.V311, r.h.Flags, r.body); err != nil {
				t.Fatal(err)
			}
			next := &next1
			if r.h.Type == mqtt.PUBREC {
				next = &next2
			}
			if a.PacketID != *next {
				t.Fatalf("%v %d, want %d", a.Type, a.PacketID, *next)
			}
			*next += 2
		}
	})
}

// A client that sends PUBREL twice may reuse the packet ID as soon as it gets PUBCOMP. The new
// message is also stored exactly once.
func TestPubrelTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		sub, _ := b.connect(mqtt.V311, "sub")
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V311, "pub", keep)
		pub.publish("t", "first", 2, 7)
		pub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
		releases := 0
		h.on(store.Release, func(*store.Change) {
			releases++
			if releases == 1 { // send the second PUBREL while the first is being stored
				pub.c.Packet(mqtt.Header{Type: mqtt.PUBREL, Flags: 2, Length: 2}, []byte{0, 7})
			}
		})
		pub.ack(mqtt.PUBREL, 7)
		pub.wantAck(mqtt.PUBCOMP, 7, mqtt.Success)
		if releases != 1 {
			t.Errorf("the packet ID was released %d times", releases)
		}
		for range 2 {
			pub.publish("t", "second", 2, 7)
			pub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
		}
		first, second := sub.wantPublish("t", "first", 2), sub.wantPublish("t", "second", 2)
		sub.accept(first)
		sub.accept(second)
		sub.nothing()
	})
}

// Only the server may send a subscription identifier in PUBLISH [MQTT-3.3.4-6].
func TestPublishSubscriptionIdentifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 2)
		for qos := range byte(3) {
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.publish("t", "m", qos, uint16(qos), func(p *mqtt.Publish) { p.SubscriptionIDs = []uint32{1} })
			pub.wantDisconnect(mqtt.ProtocolError)
		}
		sub.nothing()
	})
}

// A packet is sent without its reason string if the string would make it exceed the client's
// Maximum Packet Size.
func TestReasonStringIsDroppedToFit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		small := func(p *mqtt.Connect) { p.MaximumPacketSize = 32 }
		_, ack := b.tryConnect(mqtt.V5, "refused", small, func(p *mqtt.Connect) { p.HasAuthMethod, p.AuthMethod = true, []byte("X") })
		if ack.Code != mqtt.BadAuthMethod || ack.Reason != "" {
			t.Errorf("CONNACK %s, reason %q", ack.Code, ack.Reason)
		}
		tiny := func(p *mqtt.Connect) { p.MaximumPacketSize = 10 }
		_, ack = b.tryConnect(mqtt.V5, "tiny", tiny)
		if ack.Code != mqtt.PacketTooLarge || ack.Reason != "" {
			t.Errorf("CONNACK %s, reason %q", ack.Code, ack.Reason)
		}
		cl, _ := b.connect(mqtt.V5, "cl", small)
		cl.publish("$SYS/x", "", 1, 1)
		cl.wantAck(mqtt.PUBACK, 1, mqtt.TopicNameInvalid)
		cl.publish("$SYS/x", "", 2, 2)
		cl.wantAck(mqtt.PUBREC, 2, mqtt.TopicNameInvalid)
		cl.ack(mqtt.PUBREC, 3)
		cl.wantAck(mqtt.PUBREL, 3, mqtt.PacketIDNotFound)
		cl.ack(mqtt.PUBREL, 2)
		cl.wantAck(mqtt.PUBCOMP, 2, mqtt.PacketIDNotFound)
		cl.packet(&mqtt.Auth{Code: mqtt.ReAuthenticate, Method: []byte("X")})
		cl.wantDisconnect(mqtt.ProtocolError)
	})
}

// Topics with control characters are refused unless they are explicitly allowed. This includes will
// topics and response topics. Retained messages that already have such a topic are not delivered.
func TestControlCharacters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		const bad = "a/b\x01c"
		b.m.opts.ControlCharacters = true
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.publish(bad, "old", 1, 1, func(p *mqtt.Publish) { p.Retain = true })
		pub.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		b.m.opts.ControlCharacters = false
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("#", 1)
		sub.nothing()

		pub, _ = b.connect(mqtt.V5, "pub")
		for qos, ack := range []mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
			if qos > 0 {
				pub.publish(bad, "x", byte(qos), 9)
				pub.wantAck(ack, 9, mqtt.TopicNameInvalid)
			}
		}
		pub.publish("fine", "x", 1, 9, func(p *mqtt.Publish) { p.ResponseTopic = []byte(bad) })
		pub.wantAck(mqtt.PUBACK, 9, mqtt.TopicNameInvalid)
		pub.publish("fine", "x", 1, 9)
		pub.wantAck(mqtt.PUBACK, 9, mqtt.Success)
		sub.accept(sub.wantPublish("fine", "x", 1))
		sub.nothing()
		old, _ := b.connect(mqtt.V311, "old")
		old.publish(bad, "x", 1, 1)
		old.wantClosed()
		if _, ack := b.tryConnect(mqtt.V5, "will", func(p *mqtt.Connect) {
			p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(bad)}
		}); ack.Code != mqtt.TopicNameInvalid {
			t.Errorf("will topic with a control character: CONNACK %v", ack.Code)
		}
	})
}

// The send quota is reset for each connection [MQTT-4.9.0-1], so unreleased packet IDs from an
// earlier connection do not count.
func TestQuotaAfterResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.limits.ReceiveMaximum = 2 })
		pub, _ := b.connect(mqtt.V5, "pub", keep)
		for id := uint16(1); id <= 2; id++ {
			pub.publish("t", "x", 2, id)
			pub.wantAck(mqtt.PUBREC, id, mqtt.Success)
		}
		pub.gone()
		pub, _ = b.connect(mqtt.V5, "pub", keep)
		pub.publish("t", "x", 2, 3)
		pub.wantAck(mqtt.PUBREC, 3, mqtt.Success)
	})
}
