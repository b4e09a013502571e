package mqtttest

import "github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"

// Subscribe subscribes to a filter, which must be granted at the given QoS.
func (c *Client) Subscribe(filter string, qos byte, options ...func(*mqtt.Subscribe)) {
	c.t.Helper()
	p := Subscription(c.NextID(), qos, filter)
	for _, apply := range options {
		apply(p)
	}
	if codes := c.SubscribePacket(p); len(codes) != 1 || codes[0] != mqtt.ReasonCode(qos) {
		c.t.Fatalf("SUBSCRIBE to %q with QoS %d was answered with %v", filter, qos, codes)
	}
}

// TrySubscribe subscribes to filters and returns the reason codes.
func (c *Client) TrySubscribe(qos byte, filters ...string) []mqtt.ReasonCode {
	c.t.Helper()
	return c.SubscribePacket(Subscription(c.NextID(), qos, filters...))
}

// SubscribePacket sends a SUBSCRIBE and returns the reason codes.
func (c *Client) SubscribePacket(p *mqtt.Subscribe) []mqtt.ReasonCode {
	c.t.Helper()
	c.MustSend(p)
	return c.AwaitSuback(mqtt.SUBACK, p.PacketID)
}

// Unsubscribe sends an UNSUBSCRIBE and returns the reason codes.
func (c *Client) Unsubscribe(filters ...string) []mqtt.ReasonCode {
	c.t.Helper()
	p := &mqtt.Unsubscribe{PacketID: c.NextID()}
	for _, f := range filters {
		p.Filters = append(p.Filters, []byte(f))
	}
	c.MustSend(p)
	return c.AwaitSuback(mqtt.UNSUBACK, p.PacketID)
}

// AwaitSuback returns the reason codes of a SUBACK or UNSUBACK. Messages may arrive before it.
func (c *Client) AwaitSuback(typ mqtt.Type, id uint16) []mqtt.ReasonCode {
	c.t.Helper()
	a := awaitReply(c, func(*mqtt.Suback) bool { return true })
	if a.Type != typ || a.PacketID != id {
		c.t.Fatalf("read %s for packet ID %d, want %s for packet ID %d", a.Type, a.PacketID, typ, id)
	}
	return a.Codes
}

// Message returns a PUBLISH with a new packet identifier. It sends nothing.
func (c *Client) Message(topic, payload string, qos byte) *mqtt.Publish {
	p := &mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos}
	if qos > 0 {
		p.PacketID = c.NextID()
	}
	return p
}

// Publish publishes a message and completes its QoS handshake.
func (c *Client) Publish(topic, payload string, qos byte) {
	c.t.Helper()
	c.PublishPacket(c.Message(topic, payload, qos))
}

// PublishRetained is like Publish, but sets the RETAIN flag.
func (c *Client) PublishRetained(topic, payload string, qos byte) {
	c.t.Helper()
	p := c.Message(topic, payload, qos)
	p.Retain = true
	c.PublishPacket(p)
}

// PublishPacket sends a PUBLISH and completes its QoS handshake. Every step must succeed.
func (c *Client) PublishPacket(p *mqtt.Publish) {
	c.t.Helper()
	c.MustSend(p)
	switch p.QoS {
	case 1:
		c.expectSuccess(mqtt.PUBACK, p.PacketID)
	case 2:
		c.expectSuccess(mqtt.PUBREC, p.PacketID)
		c.SendAck(mqtt.PUBREL, p.PacketID)
		c.expectSuccess(mqtt.PUBCOMP, p.PacketID)
	}
}

func (c *Client) expectSuccess(typ mqtt.Type, id uint16) {
	c.t.Helper()
	next := c.ExpectAck
	if c.Lenient {
		next = c.awaitAck
	}
	if a := next(typ, id); a.Code != mqtt.Success {
		c.t.Fatalf("%s has reason code %s: %s", typ, a.Code, a.Reason)
	}
}

// SendAck sends a PUBACK, PUBREC, PUBREL or PUBCOMP.
func (c *Client) SendAck(typ mqtt.Type, id uint16) {
	c.t.Helper()
	c.MustSend(&mqtt.Ack{Type: typ, PacketID: id})
}

// ExpectAck returns the next packet, which must be the given acknowledgment.
func (c *Client) ExpectAck(typ mqtt.Type, id uint16) *mqtt.Ack {
	c.t.Helper()
	a := Expect[mqtt.Ack](c)
	if a.Type != typ || a.PacketID != id {
		c.t.Fatalf("read %s for packet ID %d, want %s for packet ID %d", a.Type, a.PacketID, typ, id)
	}
	return a
}

// ExpectCode reads the next packet, which must be an acknowledgment with the given reason code.
func (c *Client) ExpectCode(typ mqtt.Type, code mqtt.ReasonCode) {
	c.t.Helper()
	if a := Expect[mqtt.Ack](c); a.Type != typ || a.Code != code {
		c.t.Fatalf("read %s with %s, want %s with %s", a.Type, a.Code, typ, code)
	}
}

func (c *Client) awaitAck(typ mqtt.Type, id uint16) *mqtt.Ack {
	c.t.Helper()
	return awaitReply(c, func(a *mqtt.Ack) bool { return a.Type == typ && a.PacketID == id })
}

// ExpectMessage returns the next packet, which must be the given message, without acknowledging it.
func (c *Client) ExpectMessage(topic, payload string, qos byte) *mqtt.Publish {
	c.t.Helper()
	p := Expect[mqtt.Publish](c)
	if string(p.Topic) != topic || string(p.Payload) != payload || p.QoS != qos {
		c.t.Fatalf("read %q on %q with QoS %d, want %q on %q with QoS %d", p.Payload, p.Topic, p.QoS, payload, topic, qos)
	}
	return p
}

// ReceiveMessage is ExpectMessage followed by Acknowledge.
func (c *Client) ReceiveMessage(topic, payload string, qos byte) *mqtt.Publish {
	c.t.Helper()
	p := c.ExpectMessage(topic, payload, qos)
	c.Acknowledge(p)
	return p
}

// Receive returns the next packet, which must be a PUBLISH, and acknowledges it.
func (c *Client) Receive() *mqtt.Publish {
	c.t.Helper()
	p := Expect[mqtt.Publish](c)
	c.Acknowledge(p)
	return p
}

// Acknowledge completes the QoS handshake of a received message. Other packets may arrive before
// the PUBREL.
func (c *Client) Acknowledge(p *mqtt.Publish) {
	c.t.Helper()
	switch p.QoS {
	case 1:
		c.SendAck(mqtt.PUBACK, p.PacketID)
	case 2:
		c.SendAck(mqtt.PUBREC, p.PacketID)
		if a := c.awaitAck(mqtt.PUBREL, p.PacketID); a.Code != mqtt.Success {
			c.t.Fatalf("PUBREL has reason code %s", a.Code)
		}
		c.SendAck(mqtt.PUBCOMP, p.PacketID)
	}
}
