package conformance

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func disconnectTests() []test {
	return []test{
		{"", "3.14.0-1", noDisconnectBeforeConnack},
		{"", "3.14.2-1", disconnectCodes},
		{"", "3.14.2-2", noSessionExpiryFromServer},
		{"", "3.14.2-3", disconnectFits},
		{"", "3.14.4-1 3.14.4-2 4.13.2-1", nothingAfterDisconnect},
		{"4.8.0-1", "4.13.1-1", protocolViolations},
		{"4.8.0-2", "", transientError},
	}
}

// The cases include connections that are refused with a CONNACK and connections that are closed
// without one.
func noDisconnectBeforeConnack(r *run) {
	for _, b := range [][]byte{
		{0xC0, 0},
		{0xE0, 0},
		packet(0x30, str(r.topic), r.props()),
		r.connectBytes(0x03, str(r.topic)),
		r.connectBytes(0x02, str("\xff")),
		packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x15}, str("X")), str(r.topic)),
		packet(0x10, str("MQTT"), []byte{9, 2, 0, 0}, r.props(), str(r.topic)),
	} {
		c := r.dial()
		c.SendBytes(b)
		for _, p := range c.ReadToEnd() {
			if _, ok := p.(*mqtt.Disconnect); ok {
				r.Errorf("% x was answered with DISCONNECT", b)
			}
		}
	}
}

// serverDisconnects makes the broker send a DISCONNECT for each kind of client misbehavior, and
// returns those packets.
func (r *run) serverDisconnects(edits ...edit) []*mqtt.Disconnect {
	r.Helper()
	var all []*mqtt.Disconnect
	end := func(c *client) {
		r.Helper()
		got := c.ReadToEnd()
		if len(got) != 1 {
			r.Fatalf("read %+v, want DISCONNECT", got)
		}
		d, ok := got[0].(*mqtt.Disconnect)
		if !ok || d.Code < mqtt.UnspecifiedError {
			r.Fatalf("read %+v, want a DISCONNECT with an error code", got[0])
		}
		all = append(all, d)
	}
	for _, b := range [][]byte{
		packet(0xC1),
		packet(0x10),
		packet(0x30, str("a/#"), r.props()),
		packet(0x30, str(r.topic), r.props([]byte{0x23, 0, 0})),
		{0x82, 0xFF, 0xFF, 0xFF, 0x7F}, // the header of a SUBSCRIBE of 256 MB
		packet(0xF0, []byte{0x19}, r.props([]byte{0x15}, str("X"))),
		packet(0xE0, []byte{0}, r.props([]byte{0x11, 0, 0, 0, 1})),
	} {
		c := r.connect("bad", edits...)
		c.SendBytes(b)
		end(c)
	}
	old := r.connect("same", append(edits, mqtttest.Persistent)...)
	r.connect("same", edits...)
	end(old)
	return all
}

// The decoder rejects any reason code that is not in the specification's table for DISCONNECT.
func disconnectCodes(r *run) {
	codes := map[mqtt.ReasonCode]bool{}
	for _, d := range r.serverDisconnects() {
		codes[d.Code] = true
	}
	if len(codes) < 5 {
		r.Errorf("got only the codes %v, want at least 5 different ones", codes)
	}
}

func noSessionExpiryFromServer(r *run) {
	for _, d := range r.serverDisconnects() {
		if d.HasSessionExpiry {
			r.Errorf("DISCONNECT %s has a session expiry", d.Code)
		}
	}
}

func disconnectFits(r *run) {
	for _, d := range r.serverDisconnects(packetSize(19)) {
		if d.Reason != "" {
			r.Errorf("DISCONNECT %s has the reason %q", d.Code, d.Reason)
		}
	}
	some := false
	for _, d := range r.serverDisconnects() {
		some = some || d.Reason != ""
	}
	if !some {
		r.Error("no DISCONNECT has a reason string although there is room for one")
	}
}

// The broker sends no more messages to a client after sending it DISCONNECT.
func nothingAfterDisconnect(r *run) {
	c, pub := r.connect(""), r.connect("pub")
	c.Subscribe(r.topic, 0)
	for range 200 {
		pub.Publish(r.topic, "m", 0)
	}
	r.connect("")
	for range 200 {
		pub.Publish(r.topic, "m", 0)
	}
	got := c.ReadToEnd()
	for i, p := range got {
		if _, ok := p.(*mqtt.Disconnect); ok != (i == len(got)-1) {
			r.Errorf("packet %d of %d is %T", i+1, len(got), p)
		}
	}
}

// The cases are packets that only a server may send, malformed packets, and an acknowledgment that
// does not match the message's QoS.
func protocolViolations(r *run) {
	violations := [][]byte{
		packet(0x20, []byte{0, 0}, r.props()),
		packet(0x90, []byte{0, 1}, r.props(), []byte{0}),
		packet(0xB0, []byte{0, 1}, r.props()),
		packet(0xD0),
	}
	r.expectEachDisconnects(mqtt.ProtocolError, violations...)
	r.expectEachDisconnects(mqtt.MalformedPacket, packet(0x00), []byte{0xC0, 0x80, 0x80, 0x80, 0x80, 0x01}, packet(0x40, []byte{0}))
	sub, pub := r.connect("sub"), r.connect("pub")
	sub.Subscribe(r.topic, 1)
	pub.Publish(r.topic, "m", 1)
	sub.SendAck(mqtt.PUBREC, sub.ExpectMessage(r.topic, "m", 1).PacketID)
	sub.expectDisconnect(mqtt.ProtocolError)
}

// The store has no room for the message. MQTT 3.1.1 can report that only by closing the connection.
func transientError(r *run) {
	for qos := byte(1); qos <= 2; qos++ {
		c := r.dialTo(r.full)
		c.MustSend(r.hello(""))
		mqtttest.Expect[mqtt.Connack](c)
		c.Ping()
		c.MustSend(c.Message(r.topic, "m", qos))
		c.expectDisconnect()
	}
}
