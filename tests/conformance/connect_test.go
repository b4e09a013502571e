package conformance

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

func connectTests() []test {
	return []test{
		{"3.1.0-1", "3.1.0-1", firstPacket},
		{"3.1.0-2", "3.1.0-2 3.2.0-2", secondConnect},
		{"3.1.2-1", "3.1.2-1", protocolName},
		{"3.1.2-2", "3.1.2-2", protocolLevel},
		{"3.1.2-3", "3.1.2-3", reservedConnectFlag},
		{"3.1.2-9", "3.1.2-9", willFieldsMissing},
		{"3.1.2-11 3.1.2-13 3.1.2-15", "3.1.2-11 3.1.2-13", willFlagsWithoutWill},
		{"3.1.2-11", "", willFieldsWithoutWill},
		{"3.1.2-14", "3.1.2-12", willWithQoS3},
		{"3.1.2-18 3.1.2-20", "3.1.2-16 3.1.2-18", loginWithoutFlags},
		{"3.1.2-19 3.1.2-21", "3.1.2-17 3.1.2-19", loginMissing},
		{"3.1.2-22", "", passwordWithoutUserName},
		{"3.1.2-24", "3.1.2-22 3.2.2-22", keepAlive},
		{"3.1.3-1", "3.1.3-1", payloadOrder},
		{"3.1.3-2", "3.1.3-2", identity},
		{"3.1.3-3", "3.1.3-3", clientIDMissing},
		{"3.1.3-4", "3.1.3-4", clientIDIllFormed},
		{"3.1.3-5", "3.1.3-5", clientIDs},
		{"3.1.3-6", "3.1.3-6 3.1.3-7 3.2.2-16", clientIDAssigned},
		{"3.1.3-7 3.1.3-8 3.1.3-9", "", clientIDRejected},
		{"", "3.1.3-8", clientIDNotValid},
		{"3.1.3-10", "3.1.3-11", willTopicIllFormed},
		{"3.1.3-11", "3.1.3-12", userNameIllFormed},
		{"3.1.4-1 3.2.2-6", "3.1.4-1", malformedConnect},
		{"3.1.4-2", "3.1.4-3", takeover},
	}
}

// connectBytes encodes a CONNECT with the given flags and payload.
func (r *run) connectBytes(flags byte, payload ...[]byte) []byte {
	return packet(0x10, str("MQTT"), []byte{byte(r.v), flags, 0, 0}, r.props(), bytes.Join(payload, nil))
}

// The broker sends nothing on a connection whose first packet is not CONNECT.
func firstPacket(r *run) {
	for _, b := range [][]byte{
		packet(0x30, str(r.topic), r.props(), []byte("early")),
		packet(0x82, []byte{0, 1}, r.props(), str(r.topic), []byte{0}),
		{0xC0, 0},
		{0xE0, 0},
	} {
		c := r.dial()
		c.SendBytes(slices.Concat(b, r.connectBytes(2, str(r.topic))))
		if got := c.ReadToEnd(); len(got) != 0 {
			r.Errorf("% x was answered with %T", b, got[0])
		}
	}
}

func secondConnect(r *run) {
	c := r.connect("")
	c.MustSend(r.hello(""))
	c.expectDisconnect(mqtt.ProtocolError)
}

func protocolName(r *run) {
	for _, name := range []string{"MQTx", "mqtt", "MQT", "MQTTT", "", "HTTP"} {
		r.expectEachRefused(packet(0x10, str(name), []byte{byte(r.v), 2, 0, 0}, r.props(), str(r.topic)))
	}
}

func protocolLevel(r *run) {
	levels, want := []byte{0, 1, 2, 3}, []byte{0x20, 2, 0, 1}
	if r.isV5() {
		levels, want = []byte{6, 7, 100}, []byte{0x20, 3, 0, 0x84}
	}
	for _, level := range levels {
		c := r.rawClient()
		c.SendBytes(packet(0x10, str("MQTT"), []byte{level, 2, 0, 0}, r.props(), str(r.topic)))
		first, body := c.frame()
		if first != want[0] || !bytes.HasPrefix(body, want[2:]) {
			r.Errorf("level %d was answered with %#x % x", level, first, body)
		}
		c.expectClosed()
	}
}

func reservedConnectFlag(r *run) {
	r.expectEachRefused(r.connectBytes(0x03, str(r.topic)), r.connectBytes(0x01, str(r.topic)))
}

func willFieldsMissing(r *run) {
	const flags = 0x06 // Will Flag and Clean Session
	fields := [][]byte{str(r.topic), r.props(), str("will"), str("payload")}
	for n := 1; n < len(fields); n++ {
		r.expectEachRefused(r.connectBytes(flags, fields[:n]...))
	}
}

func willFlagsWithoutWill(r *run) {
	for _, flags := range []byte{0x0A, 0x12, 0x1A, 0x22} {
		r.expectEachRefused(r.connectBytes(flags, str(r.topic)))
	}
}

func willFieldsWithoutWill(r *run) {
	r.expectEachRefused(r.connectBytes(0x02, str(r.topic), str("will"), str("payload")))
}

func willWithQoS3(r *run) {
	r.expectEachRefused(
		r.connectBytes(0x1E, str(r.topic), r.props(), str("will"), str("payload")),
		r.connectBytes(0x1A, str(r.topic)),
	)
}

func loginWithoutFlags(r *run) {
	r.expectEachRefused(
		r.connectBytes(0x02, str(r.topic), str("name")),
		r.connectBytes(0x02, str(r.topic), str("name"), str("password")),
		r.connectBytes(0x82, str(r.topic), str("name"), str("password")),
	)
}

func loginMissing(r *run) {
	r.expectEachRefused(
		r.connectBytes(0x82, str(r.topic)),
		r.connectBytes(0xC2, str(r.topic), str("name")),
	)
}

func passwordWithoutUserName(r *run) {
	r.expectEachRefused(r.connectBytes(0x42, str(r.topic), str("password")))
}

// The broker closes an idle connection after one and a half times the keep-alive, and not earlier.
func keepAlive(r *run) {
	c, a := r.connack("", func(p *mqtt.Connect) { p.KeepAlive = 1 })
	if a.ServerKeepAlive != nil {
		r.Errorf("Server Keep Alive is %d", *a.ServerKeepAlive)
	}
	silent := time.Now() // the broker counts from the PINGREQ, not from the arrival of its answer
	c.Ping()
	c.expectDisconnect(mqtt.KeepAliveTimeout)
	if d := time.Since(silent); d < 1500*time.Millisecond {
		r.Errorf("closed after %s", d)
	}
}

// The password is a signature of the client identifier, so authentication succeeds only if the
// broker parses the client identifier, user name and password correctly.
func payloadOrder(r *run) {
	c := r.dialTo(r.login)
	c.MustSend(r.hello("", login))
	if a := mqtttest.Expect[mqtt.Connack](c); a.Code != mqtt.Success {
		r.Errorf("CONNACK has reason code %s", a.Code)
	}
}

func login(p *mqtt.Connect) {
	sign := hmac.New(sha1.New, []byte(secretKey))
	sign.Write(p.ClientID)
	p.HasUsername, p.Username = true, []byte(username)
	p.HasPassword, p.Password = true, []byte(base64.StdEncoding.EncodeToString(sign.Sum(nil)))
}

func identity(r *run) {
	one := r.connect("one", mqtttest.Persistent)
	one.Subscribe(r.topic, 1)
	one.Disconnect()
	other, a := r.connack("other", mqtttest.Persistent)
	if a.SessionPresent {
		r.Error("a different client identifier resumed the session")
	}
	other.Publish(r.topic, "for one", 1)
	other.Ping()
	one, a = r.connack("one", mqtttest.Persistent)
	if !a.SessionPresent {
		r.Error("the original client identifier did not resume its session")
	}
	one.ReceiveMessage(r.topic, "for one", 1)
}

func clientIDMissing(r *run) {
	r.expectEachRefused(r.connectBytes(0x02), r.connectBytes(0x00))
}

func clientIDIllFormed(r *run) {
	r.expectEachRefused(r.connectBytes(0x02, str("\xff")), r.connectBytes(0x02, str("\xed\xa0\x80")), r.connectBytes(0x02, str("a\x00")))
}

// The identifiers cover every length that a server must accept and, taken together, every character
// that it must accept. Each MQTT version uses different identifiers, because the versions run in
// parallel.
func clientIDs(r *run) {
	const all = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	at := 0
	if r.isV5() {
		at = 31
	}
	letters := strings.Repeat(all, 2)[at:]
	for n := 1; n <= 23; n++ {
		id := letters[n : 2*n]
		if n == 23 {
			id = letters[39:62]
		}
		r.connect("", func(p *mqtt.Connect) { p.ClientID = []byte(id) }).Ping()
	}
}

func noClientID(p *mqtt.Connect) { p.ClientID = nil }

// Two clients with empty identifiers get separate sessions. In MQTT 5 each client is told its
// assigned identifier, and connecting with that identifier takes over the session.
func clientIDAssigned(r *run) {
	one, first := r.connack("", noClientID)
	other, second := r.connack("", noClientID)
	one.Subscribe(r.topic, 1)
	other.Publish(r.topic, "hello", 1)
	one.ReceiveMessage(r.topic, "hello", 1)
	other.Ping()
	if !r.isV5() {
		return
	}
	if first.AssignedClientID == "" || second.AssignedClientID == "" || first.AssignedClientID == second.AssignedClientID {
		r.Errorf("assigned identifiers are %q and %q, want two different non-empty ones", first.AssignedClientID, second.AssignedClientID)
	}
	_, again := r.connack("", func(p *mqtt.Connect) { p.ClientID = []byte(first.AssignedClientID) })
	if again.AssignedClientID != "" {
		r.Errorf("assigned %q to a client that provided an identifier", again.AssignedClientID)
	}
	one.expectDisconnect(mqtt.SessionTakenOver)
}

func clientIDRejected(r *run) {
	c := r.rawClient()
	c.MustSend(r.hello("", noClientID, mqtttest.Persistent))
	if first, body := c.frame(); first != 0x20 || !bytes.Equal(body, []byte{0, 2}) {
		r.Errorf("read %#x % x, want a CONNACK with return code 2", first, body)
	}
	c.expectClosed()
}

func willTopicIllFormed(r *run) {
	for _, topic := range []string{"\xff", "a\x00", "\xed\xa0\x80"} {
		r.expectEachRefused(r.connectBytes(0x06, str(r.topic), r.props(), str(topic), str("payload")))
	}
}

func userNameIllFormed(r *run) {
	for _, name := range []string{"\xff", "a\x00", "\xed\xa0\x80"} {
		r.expectEachRefused(r.connectBytes(0x82, str(r.topic), str(name)))
	}
}

func malformedConnect(r *run) {
	valid := r.connectBytes(0x02, str(r.topic))
	r.expectEachRefused(
		packet(0x10),
		packet(0x10, str("MQTT")),
		packet(0x10, str("MQTT"), []byte{byte(r.v)}),
		packet(0x10, str("MQTT"), []byte{byte(r.v), 2, 0}),
		packet(0x10, valid[2:], []byte("more")),
		packet(0x10, valid[2:len(valid)-1]),
		packet(0x10, valid[2:len(valid)-len(r.topic)-2], []byte{0xFF, 0xFF}, []byte(r.topic)),
	)
	if r.isV5() {
		r.expectEachRefused(
			// wrong property length
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, []byte{9}, str(r.topic)),
			// Receive Maximum 0
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x21, 0, 0}), str(r.topic)),
			// Maximum Packet Size 0
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x27, 0, 0, 0, 0}), str(r.topic)),
			// Request Problem Information 2
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x17, 2}), str(r.topic)),
			// duplicate property
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x22, 0, 1, 0x22, 0, 1}), str(r.topic)),
			// a PUBLISH property
			packet(0x10, str("MQTT"), []byte{5, 2, 0, 0}, r.props([]byte{0x01, 0}), str(r.topic)),
		)
	}
}

func takeover(r *run) {
	old := r.connect("same")
	old.Ping()
	now := r.connect("same")
	old.expectDisconnect(mqtt.SessionTakenOver)
	now.Ping()
}
