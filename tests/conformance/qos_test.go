package conformance

import (
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func qosTests() []test {
	return []test{
		{"4.3.1-1", "4.3.1-1", sentAtQoS0},
		{"4.3.2-1 4.3.3-1", "4.3.2-2 4.3.3-2", firstDelivery},
		{"4.3.2-1", "4.3.2-3", unacknowledgedQoS1},
		{"4.3.2-2", "4.3.2-4", acceptedAtQoS1},
		{"4.3.2-2", "4.3.2-5", identifierAfterPuback},
		{"4.3.3-1", "4.3.3-3", unacknowledgedQoS2},
		{"4.3.3-1", "4.3.3-4", pubrelAfterPubrec},
		{"4.3.3-1 4.4.0-1", "4.3.3-5 4.3.3-6 4.4.0-1", unacknowledgedPubrel},
		{"", "4.3.3-7", sentBeforeExpiry},
		{"4.3.3-2", "4.3.3-8", acceptedAtQoS2},
		{"", "4.3.3-9", identifierAfterRefusal},
		{"", "4.3.3-9", identifierAfterFullStore},
		{"4.3.3-2", "4.3.3-10", repeatedBeforePubrel},
		{"4.3.3-2", "4.3.3-11 4.3.3-12", identifierAfterPubcomp},
		{"", "4.3.3-13", expiredBeforePubrel},
		{"4.4.0-1", "4.4.0-1", resentOnReconnect},
		{"", "4.4.0-2", refusedBySubscriber},
	}
}

func sentAtQoS0(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 0)
	for qos := range byte(3) {
		pub.Publish(r.topic, "m", qos)
		if p := sub.ExpectMessage(r.topic, "m", 0); p.Dup || p.PacketID != 0 {
			r.Errorf("DUP %t and identifier %d", p.Dup, p.PacketID)
		}
	}
}

func firstDelivery(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	for qos := byte(1); qos <= 2; qos++ {
		pub.Publish(r.topic, "m", qos)
		if p := sub.ReceiveMessage(r.topic, "m", qos); p.Dup || p.PacketID == 0 {
			r.Errorf("QoS %d: DUP %t and identifier %d", qos, p.Dup, p.PacketID)
		}
	}
}

// disconnectUnacked creates a persistent session that receives one message and disconnects without
// acknowledging it. It returns the message's packet identifier.
func (r *run) disconnectUnacked(qos byte) (id uint16) {
	r.Helper()
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 2)
	r.connect("pub").Publish(r.topic, "m", qos)
	p := sub.ExpectMessage(r.topic, "m", qos)
	sub.Disconnect()
	return p.PacketID
}

// expectNothingPending checks that no messages are pending for the client, by verifying that newly
// published messages arrive first. Then it disconnects the client.
func (r *run) expectNothingPending(sub *client) {
	r.Helper()
	pub := r.connect("pub")
	for qos := byte(1); qos <= 2; qos++ {
		pub.Publish(r.topic, "end", qos)
		sub.ReceiveMessage(r.topic, "end", qos)
	}
	sub.Disconnect()
}

// The message is sent exactly once per connection until it is acknowledged, and never afterward.
func unacknowledgedQoS1(r *run) {
	id := r.disconnectUnacked(1)
	for range 2 {
		sub := r.connect("sub", mqtttest.Persistent)
		if p := sub.ExpectMessage(r.topic, "m", 1); p.PacketID != id || !p.Dup {
			r.Errorf("identifier %d, DUP %t, want %d with DUP", p.PacketID, p.Dup, id)
		}
		sub.Ping()
		sub.Disconnect()
	}
	sub := r.connect("sub", mqtttest.Persistent)
	sub.ReceiveMessage(r.topic, "m", 1)
	sub.Disconnect()
	r.expectNothingPending(r.connect("sub", mqtttest.Persistent))
}

func acceptedAtQoS1(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 1)
	pub.MustSend(&mqtt.Publish{Topic: []byte(r.topic), QoS: 1, PacketID: 300, Payload: []byte("m")})
	pub.ExpectAck(mqtt.PUBACK, 300)
	sub.ReceiveMessage(r.topic, "m", 1)
}

func identifierAfterPuback(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 1)
	for i, dup := range []bool{false, true, false, true} {
		payload := strconv.Itoa(i)
		pub.PublishPacket(&mqtt.Publish{Topic: []byte(r.topic), QoS: 1, PacketID: 300, Dup: dup, Payload: []byte(payload)})
		sub.ReceiveMessage(r.topic, payload, 1)
	}
}

func unacknowledgedQoS2(r *run) {
	id := r.disconnectUnacked(2)
	for range 2 {
		sub := r.connect("sub", mqtttest.Persistent)
		if p := sub.ExpectMessage(r.topic, "m", 2); p.PacketID != id || !p.Dup {
			r.Errorf("identifier %d, DUP %t, want %d with DUP", p.PacketID, p.Dup, id)
		}
		sub.Ping()
		sub.Disconnect()
	}
	sub := r.connect("sub", mqtttest.Persistent)
	sub.ReceiveMessage(r.topic, "m", 2)
	sub.Disconnect()
	r.expectNothingPending(r.connect("sub", mqtttest.Persistent))
}

func pubrelAfterPubrec(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	pub.Publish(r.topic, "m", 2)
	sub.ReceiveMessage(r.topic, "m", 2)
	if !r.isV5() {
		return
	}
	pub.Publish(r.topic, "refused", 2)
	p := sub.ExpectMessage(r.topic, "refused", 2)
	sub.MustSend(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID, Code: mqtt.UnspecifiedError})
	sub.Ping()
}

// After PUBREC, the broker sends PUBREL on every connection until it gets PUBCOMP, and never
// resends the PUBLISH.
func unacknowledgedPubrel(r *run) {
	id := r.disconnectUnacked(2)
	sub := r.connect("sub", mqtttest.Persistent)
	sub.ExpectMessage(r.topic, "m", 2)
	sub.SendAck(mqtt.PUBREC, id)
	sub.ExpectAck(mqtt.PUBREL, id)
	sub.Disconnect()
	for range 2 {
		sub = r.connect("sub", mqtttest.Persistent)
		sub.ExpectAck(mqtt.PUBREL, id)
		sub.Ping()
		sub.Disconnect()
	}
	sub = r.connect("sub", mqtttest.Persistent)
	sub.ExpectAck(mqtt.PUBREL, id)
	sub.SendAck(mqtt.PUBCOMP, id)
	sub.Disconnect()
	r.expectNothingPending(r.connect("sub", mqtttest.Persistent))
}

func sentBeforeExpiry(r *run) {
	sub, pub := r.connect("sub", mqtttest.Persistent), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	pub.PublishPacket(expiring(pub.Message(r.topic, "m", 2), 1))
	expires := time.Now().Add(1200 * time.Millisecond)
	id := sub.ExpectMessage(r.topic, "m", 2).PacketID
	sub.Disconnect()
	testutil.WaitUntil(expires)
	sub = r.connect("sub", mqtttest.Persistent)
	if p := sub.ReceiveMessage(r.topic, "m", 2); p.PacketID != id || !p.Dup {
		r.Errorf("identifier %d, DUP %t, want %d with DUP", p.PacketID, p.Dup, id)
	}
}

func acceptedAtQoS2(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	pub.PublishPacket(&mqtt.Publish{Topic: []byte(r.topic), QoS: 2, PacketID: 300, Payload: []byte("m")})
	sub.ReceiveMessage(r.topic, "m", 2)
}

// After a publish is refused because of its topic, its packet identifier can be reused immediately
// for a new message.
func identifierAfterRefusal(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 2)
	pub.MustSend(&mqtt.Publish{Topic: []byte("$SYS/" + r.topic), QoS: 2, PacketID: 300, Payload: []byte("refused")})
	if a := pub.ExpectAck(mqtt.PUBREC, 300); a.Code < mqtt.UnspecifiedError {
		r.Fatalf("PUBREC has reason code %s, want an error code", a.Code)
	}
	pub.PublishPacket(&mqtt.Publish{Topic: []byte(r.topic), QoS: 2, PacketID: 300, Payload: []byte("m")})
	sub.ReceiveMessage(r.topic, "m", 2)
}

// The same holds for a publish that is refused because the store is full.
func identifierAfterFullStore(r *run) {
	pub := r.dialTo(r.full)
	pub.MustSend(r.hello("pub"))
	mqtttest.Expect[mqtt.Connack](pub)
	for range 2 {
		pub.MustSend(&mqtt.Publish{Topic: []byte(r.topic), QoS: 2, PacketID: 300})
		if a := pub.ExpectAck(mqtt.PUBREC, 300); a.Code != mqtt.QuotaExceeded {
			r.Errorf("full store: PUBREC has reason code %s, want Quota Exceeded", a.Code)
		}
	}
}

// The PUBLISH is retransmitted both on the same connection and on later connections of the session.
func repeatedBeforePubrel(r *run) {
	sub, pub := r.connect("sub"), r.connect("pub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 2)
	p := &mqtt.Publish{Topic: []byte(r.topic), QoS: 2, PacketID: 300, Payload: []byte("m")}
	pub.MustSend(p)
	pub.ExpectAck(mqtt.PUBREC, 300)
	p.Dup = true
	for range 2 {
		pub.MustSend(p)
		pub.ExpectAck(mqtt.PUBREC, 300)
		pub.Disconnect()
		pub = r.connect("pub", mqtttest.Persistent)
	}
	pub.MustSend(p)
	pub.ExpectAck(mqtt.PUBREC, 300)
	pub.SendAck(mqtt.PUBREL, 300)
	pub.ExpectAck(mqtt.PUBCOMP, 300)
	pub.Publish(r.topic, "end", 2)
	sub.ReceiveMessage(r.topic, "m", 2)
	sub.ReceiveMessage(r.topic, "end", 2)
}

func identifierAfterPubcomp(r *run) {
	sub := r.connect("sub")
	sub.Subscribe(r.topic, 2)
	for _, e := range []edit{func(*mqtt.Connect) {}, mqtttest.Persistent} {
		pub := r.connect("pub", e)
		for i, dup := range []bool{false, true, false} {
			payload := strconv.Itoa(i)
			pub.PublishPacket(&mqtt.Publish{Topic: []byte(r.topic), QoS: 2, PacketID: 300, Dup: dup, Payload: []byte(payload)})
			sub.ReceiveMessage(r.topic, payload, 2)
		}
	}
}

func expiredBeforePubrel(r *run) {
	pub := r.connect("pub")
	p := expiring(pub.Message(r.topic, "m", 2), 1)
	pub.MustSend(p)
	pub.ExpectAck(mqtt.PUBREC, p.PacketID)
	testutil.WaitUntil(time.Now().Add(1200 * time.Millisecond))
	pub.MustSend(p)
	pub.ExpectAck(mqtt.PUBREC, p.PacketID)
	pub.SendAck(mqtt.PUBREL, p.PacketID)
	pub.ExpectAck(mqtt.PUBCOMP, p.PacketID)
}

// After a broken connection, QoS 1 and QoS 2 messages are resent with their original identifiers.
// They are not resent while the connection is intact.
func resentOnReconnect(r *run) {
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 2)
	pub := r.connect("pub")
	const n = 6
	ids := map[string]uint16{}
	for i := range n {
		pub.Publish(r.topic, strconv.Itoa(i), byte(1+i%2))
	}
	for range n {
		p := mqtttest.Expect[mqtt.Publish](sub)
		ids[string(p.Payload)] = p.PacketID
	}
	sub.Ping()
	_ = sub.Close()
	sub = r.connect("sub", mqtttest.Persistent)
	for range n {
		p := mqtttest.Expect[mqtt.Publish](sub)
		if p.PacketID != ids[string(p.Payload)] || !p.Dup {
			r.Errorf("message %s: identifier %d, DUP %t, want %d with DUP", p.Payload, p.PacketID, p.Dup, ids[string(p.Payload)])
		}
		sub.Acknowledge(p)
	}
	r.expectNothingPending(sub)
}

func refusedBySubscriber(r *run) {
	for qos, typ := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		id := r.disconnectUnacked(qos)
		sub := r.connect("sub", mqtttest.Persistent)
		sub.ExpectMessage(r.topic, "m", qos)
		sub.MustSend(&mqtt.Ack{Type: typ, PacketID: id, Code: mqtt.QuotaExceeded})
		sub.Ping()
		sub.Disconnect()
		r.expectNothingPending(r.connect("sub", mqtttest.Persistent))
	}
}
