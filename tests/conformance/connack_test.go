package conformance

import (
	"bytes"
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func connackTests() []test {
	return []test{
		{"3.1.4-4", "3.1.4-5", accepted},
		{"3.1.4-5", "3.1.4-6", nothingAfterRefusal},
		{"3.2.0-1", "3.2.0-1", connackFirst},
		{"", "3.2.2-1", acknowledgeFlags},
		{"3.2.2-4 3.2.2-5", "3.1.4-2 3.2.2-6 3.2.2-7 4.13.2-1", badLogin},
		{"", "3.2.2-8", connackCodes},
		{"", "3.2.2-9 3.2.2-10", everyQoS},
		{"", "3.2.2-9 3.2.2-10 3.2.2-12", limitedQoS},
		{"", "3.2.2-13", willRetainRefused},
		{"", "3.2.2-14", retainRefused},
		{"", "3.2.2-15", packetTooLarge},
		{"", "3.2.2-19", connackFits},
		{"", "3.2.2-20", connackPropertyFits},
		{"", "3.2.0-1", noRoomForConnack},
	}
}

func accepted(r *run) {
	for _, edits := range [][]edit{{}, {mqtttest.Persistent}, {noClientID}} {
		if _, a := r.connack("", edits...); a.Code != mqtt.Success {
			r.Errorf("CONNACK has reason code %s", a.Code)
		}
	}
}

// Packets that arrive in the same write as a refused CONNECT are not processed.
func nothingAfterRefusal(r *run) {
	sub := r.connect("sub")
	sub.Subscribe(r.topic, 1)
	refused := r.hello("refused", noClientID, mqtttest.Persistent)
	if r.isV5() {
		refused = r.hello("refused")
		refused.HasAuthMethod, refused.AuthMethod = true, []byte("X")
	}
	c := r.dial()
	c.MustSend(refused, c.Message(r.topic, "0", 0), c.Message(r.topic, "1", 1), wire.Ping{})
	got := c.ReadToEnd()
	if len(got) != 1 || got[0].(*mqtt.Connack).Code < mqtt.UnspecifiedError {
		r.Errorf("read %+v, want a CONNACK with an error code", got)
	}
	r.connect("pub").Publish(r.topic, "end", 1)
	sub.ReceiveMessage(r.topic, "end", 1)
}

// CONNACK is sent before any pending messages, and before the responses to packets that were
// pipelined after CONNECT.
func connackFirst(r *run) {
	sub := r.connect("sub", mqtttest.Persistent)
	sub.Subscribe(r.topic, 1)
	sub.Disconnect()
	r.connect("pub").Publish(r.topic, "waits", 1)
	sub = r.dial()
	sub.MustSend(r.hello("sub", mqtttest.Persistent), wire.Ping{},
		&mqtt.Subscribe{PacketID: 7, Filters: []mqtt.SubscribeFilter{filter(r.topic+"/x", 0)}})
	if a := mqtttest.Expect[mqtt.Connack](sub); a.Code != mqtt.Success || !a.SessionPresent {
		r.Errorf("CONNACK is %+v", a)
	}
	for range 3 { // PINGRESP, SUBACK and the message
		if p, ok := sub.Next().(*mqtt.Connack); ok {
			r.Errorf("unexpected second CONNACK: %+v", p)
		}
	}
}

func acknowledgeFlags(r *run) {
	for _, want := range []byte{0, 1} {
		c := r.rawClient()
		c.MustSend(r.hello("", mqtttest.Persistent))
		if first, body := c.frame(); first != 0x20 || body[0] != want || body[1] != 0 {
			r.Errorf("CONNACK is %#x % x, want flags %d", first, body, want)
		}
		c.MustSend(&mqtt.Disconnect{})
		c.expectClosed()
	}
}

// The client first creates a session, so that the test can detect a refusal that wrongly has
// Session Present set.
func badLogin(r *run) {
	c := r.dialTo(r.login)
	c.MustSend(r.hello("", login, mqtttest.Persistent))
	mqtttest.Expect[mqtt.Connack](c)
	c.Disconnect()
	raw := r.rawTo(r.login)
	raw.MustSend(r.hello("", login, mqtttest.Persistent, func(p *mqtt.Connect) { p.Password = []byte("wrong") }))
	want := []byte{0, 4}
	if r.isV5() {
		want = []byte{0, byte(mqtt.BadUserNameOrPassword)}
	}
	if first, body := raw.frame(); first != 0x20 || !bytes.HasPrefix(body, want) {
		r.Errorf("CONNACK is %#x % x, want % x", first, body, want)
	}
	raw.expectClosed()
}

// The decoder rejects any reason code that is not in the specification's table for CONNACK.
func connackCodes(r *run) {
	for _, e := range []edit{
		func(p *mqtt.Connect) { p.HasAuthMethod, p.AuthMethod = true, []byte("X") },
		func(p *mqtt.Connect) { p.ClientID = []byte("\xff") },
		func(p *mqtt.Connect) { p.HasWill, p.Will.Topic = true, []byte("a/#") },
		func(p *mqtt.Connect) { p.Version = 6 },
	} {
		c := r.dial()
		c.MustSend(r.hello("", e))
		if got := c.ReadToEnd(); len(got) != 1 || got[0].(*mqtt.Connack).Code < mqtt.UnspecifiedError {
			r.Errorf("read %+v, want a CONNACK with an error code", got)
		}
	}
	r.connect("")
}

func everyQoS(r *run) {
	c, a := r.connack("")
	if a.MaximumQoS != nil {
		r.Errorf("Maximum QoS is %d", *a.MaximumQoS)
	}
	for qos := range byte(3) {
		c.Subscribe(r.topic, qos)
		r.connect("pub").Publish(r.topic, "m", qos)
		c.ReceiveMessage(r.topic, "m", qos)
	}
}

func willRetainRefused(r *run) {
	c := r.dialTo(r.noMeta)
	c.MustSend(r.hello("", func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(r.topic), Retain: true}
	}))
	got := c.ReadToEnd()
	if len(got) != 1 || got[0].(*mqtt.Connack).Code != mqtt.RetainNotSupported {
		r.Errorf("read %+v, want CONNACK 0x9A", got)
	}
}

func retainRefused(r *run) {
	c := r.dialTo(r.noMeta)
	c.MustSend(r.hello(""))
	if a := mqtttest.Expect[mqtt.Connack](c); a.RetainAvailable == nil || *a.RetainAvailable {
		r.Errorf("CONNACK is %+v, want Retain Available 0", a)
	}
	c.MustSend(&mqtt.Publish{Topic: []byte(r.topic), Retain: true})
	c.expectDisconnect(mqtt.RetainNotSupported)
}

// A PUBLISH would be skipped instead, which is one of the listed deviations.
func packetTooLarge(r *run) {
	c, a := r.connack("")
	if a.MaximumPacketSize == nil {
		r.Fatal("CONNACK has no Maximum Packet Size")
	}
	c.SendBytes(binary.AppendUvarint([]byte{0x82}, uint64(*a.MaximumPacketSize)))
	c.expectDisconnect(mqtt.PacketTooLarge)
}

// The CONNACK omits the reason string if it would exceed the client's Maximum Packet Size.
func connackFits(r *run) {
	const limit = 12
	c := r.rawClient()
	c.MustSend(r.hello("", packetSize(limit), func(p *mqtt.Connect) { p.HasAuthMethod, p.AuthMethod = true, []byte("X") }))
	if first, body := c.frame(); first != 0x20 || !bytes.Equal(body, []byte{0, byte(mqtt.BadAuthMethod), 0}) {
		r.Errorf("CONNACK is %#x % x", first, body)
	}
}

// The CONNACK omits its user property if it would exceed the client's Maximum Packet Size.
func connackPropertyFits(r *run) {
	connect := func(limit uint32) (size uint32, hasProperty bool) {
		c := r.rawClient()
		c.MustSend(r.hello("", packetSize(limit)))
		first, body := c.frame()
		if first != 0x20 || body[1] != byte(mqtt.Success) {
			r.Fatalf("CONNACK is %#x % x", first, body)
		}
		return uint32(2 + len(body)), bytes.Contains(body, []byte("\x00\x06server\x00\x0arocketmqtt"))
	}
	full, hasProperty := connect(1000)
	if !hasProperty {
		r.Fatalf("CONNACK has no user property although it fits")
	}
	if size, kept := connect(full - 1); kept || size >= full {
		r.Errorf("CONNACK has %d bytes, want less than %d", size, full)
	}
}

// A client whose Maximum Packet Size is too small for a successful CONNACK is refused, because no
// other packet may be sent before CONNACK.
func noRoomForConnack(r *run) {
	for limit := uint32(1); limit <= 8; limit++ {
		c := r.dial()
		c.MustSend(r.hello("", packetSize(limit)), wire.Ping{})
		for _, p := range c.ReadToEnd() {
			if a, ok := p.(*mqtt.Connack); !ok || a.Code != mqtt.PacketTooLarge || limit < 5 {
				r.Errorf("Maximum Packet Size %d: read %T: %+v", limit, p, p)
			}
		}
	}
}
