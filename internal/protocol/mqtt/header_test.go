package mqtt

import (
	"testing"
)

// TestParseHeader checks how fixed headers are parsed, including incomplete ones.
func TestParseHeader(t *testing.T) {
	for _, row := range []struct {
		name, bytes string
		h           Header
		n           int
	}{
		{"empty input", "", Header{}, 0},
		{"type only", "10", Header{}, 0},
		{"incomplete length of 1 byte", "30 80", Header{}, 0},
		{"incomplete length of 3 bytes", "30 FF FF FF", Header{}, 0},
		{"ping", "C0 00", Header{Type: PINGREQ}, 2},
		{"followed by another packet", "C0 00 C0 00", Header{Type: PINGREQ}, 2},
		{"PUBLISH flags", "3D 7F", Header{Type: PUBLISH, Flags: 0xD, Length: 127}, 2},
		{"128, the smallest two-byte length", "30 80 01", Header{Type: PUBLISH, Length: 128}, 3},
		{"16,383, the largest two-byte length", "30 FF 7F", Header{Type: PUBLISH, Length: 16383}, 3},
		{"16,384", "30 80 80 01", Header{Type: PUBLISH, Length: 16384}, 4},
		{"2,097,152", "30 80 80 80 01", Header{Type: PUBLISH, Length: 2097152}, 5},
		{"268,435,455, the maximum", "30 FF FF FF 7F", Header{Type: PUBLISH, Length: MaxLength}, 5},
		{"retransmitted PUBREL in MQTT 3.1", "6A 02", Header{Type: PUBREL, Flags: 0xA, Length: 2}, 2},
		{"overlong length [MQTT-1.5.5-1]", "40 82 00", Header{Type: PUBACK, Length: 2, Overlong: true}, 3},
		{"overlong zero", "E0 80 80 80 00", Header{Type: DISCONNECT, Overlong: true}, 5},
	} {
		t.Run(row.name, func(t *testing.T) {
			h, n, err := ParseHeader(wire(row.bytes))
			if err != nil || h != row.h || n != row.n {
				t.Errorf("got %+v, %d, %v, want %+v, %d", h, n, err, row.h, row.n)
			}
		})
	}
}

// TestParseHeaderRejects checks that an invalid header is rejected as soon as the offending byte
// has arrived.
func TestParseHeaderRejects(t *testing.T) {
	for _, row := range []struct{ name, bytes string }{
		{"type 0 [MQTT-2.1.3-1]", "00"},
		{"QoS 3 [MQTT-3.3.1-4]", "36"},
		{"five-byte length, incomplete", "30 FF FF FF FF"},
		{"five-byte length, complete", "30 80 80 80 80 01"},
		{"PINGREQ with a body", "C0 01"},
		{"PINGRESP with a body", "D0 80 01"},
	} {
		t.Run(row.name, func(t *testing.T) {
			h, n, err := ParseHeader(wire(row.bytes))
			wantCode(t, err, MalformedPacket)
			if h != (Header{}) || n != 0 {
				t.Errorf("got header %+v of %d bytes together with an error", h, n)
			}
		})
	}
}

// TestReservedFlags checks that only MQTT 3.1 accepts any value in the flags that it does not use.
func TestReservedFlags(t *testing.T) {
	for _, row := range []struct{ name, bytes string }{
		{"CONNECT flags [MQTT-2.1.3-1]", "11"},
		{"CONNACK flags", "21"},
		{"PUBACK flags", "42"},
		{"PUBREC flags", "52"},
		{"PUBREL flags 0 [MQTT-3.6.1-1]", "60"},
		{"PUBREL flags 3", "63"},
		{"PUBCOMP flags", "72"},
		{"SUBSCRIBE flags 0 [MQTT-3.8.1-1]", "80"},
		{"SUBACK flags", "92"},
		{"UNSUBSCRIBE flags 1 [MQTT-3.10.1-1]", "A1"},
		{"UNSUBACK flags", "B2"},
		{"PINGREQ flags", "C1"},
		{"PINGRESP flags", "D8"},
		{"DISCONNECT flags [MQTT-3.14.1-1]", "E1"},
		{"AUTH flags [MQTT-3.15.1-1]", "F1"},
		{"DUP at QoS 0 [MQTT-3.3.1-2]", "38"},
		{"HTTP request", "'GET / HTTP/1.1'"},
		{"TLS client hello", "16 03 01"},
	} {
		t.Run(row.name, func(t *testing.T) {
			h, _, err := ParseHeader(append(wire(row.bytes), 0))
			if err != nil {
				t.Fatal(err)
			}
			wantCode(t, h.Check(V311), MalformedPacket)
			wantCode(t, h.Check(V5), MalformedPacket)
			if err := h.Check(V31); err != nil && h.Type != AUTH {
				t.Errorf("MQTT 3.1: %v", err)
			}
		})
	}
	var c Connect
	if err := c.Decode(0, 2, wire("00 06 'MQIsdp' 03 02 00 00 00 01 'a'")); err != nil {
		t.Errorf("MQTT 3.1 CONNECT with QoS 1: %v", err)
	}
	wantCode(t, c.Decode(0, 2, wire("00 04 'MQTT' 04 02 00 00 00 01 'a'")), MalformedPacket)
}

// TestHeaderCheck covers the header checks that depend on the protocol version.
func TestHeaderCheck(t *testing.T) {
	for _, row := range []struct {
		name, bytes string
		v           Version
		ok          bool
	}{
		{"AUTH in 5", "F0 00", V5, true},
		{"AUTH in 3.1.1, where type 15 is reserved", "F0 00", V311, false},
		{"AUTH in 3.1", "F0 00", V31, false},
		{"overlong length in 3.1.1", "40 82 00", V311, true},
		{"overlong length in 5 [MQTT-1.5.5-1]", "40 82 00", V5, false},
		{"DUP on PUBREL in 3.1", "6A 02", V31, true},
		{"DUP on PUBREL in 3.1.1 [MQTT-3.6.1-1]", "6A 02", V311, false},
		{"DUP on SUBSCRIBE in 3.1", "8A 02", V31, true},
		{"DUP on SUBSCRIBE in 5 [MQTT-3.8.1-1]", "8A 02", V5, false},
		{"DUP on UNSUBSCRIBE in 5 [MQTT-3.10.1-1]", "AA 02", V5, false},
		{"DUP on PUBLISH in 5", "3A 02", V5, true},
		{"SUBSCRIBE in 5", "82 02", V5, true},
		{"CONNECT before the version is known", "10 02", 0, true},
	} {
		t.Run(row.name, func(t *testing.T) {
			h, _, err := ParseHeader(wire(row.bytes))
			if err != nil {
				t.Fatal(err)
			}
			err = h.Check(row.v)
			if row.ok && err != nil {
				t.Errorf("unexpected error: %v", err)
			}
			if !row.ok {
				wantCode(t, err, MalformedPacket)
			}
		})
	}
}

// TestVarint encodes and decodes the boundary values of a variable byte integer [MQTT 5.0, table
// 1-1].
func TestVarint(t *testing.T) {
	for _, n := range []int{0, 1, 127, 128, 16383, 16384, 2097151, 2097152, MaxLength} {
		b := appendVarint(nil, n)
		if len(b) != varintSize(n) {
			t.Errorf("%d takes %d bytes, but varintSize returns %d", n, len(b), varintSize(n))
		}
		r := newReader(b)
		if got := r.varint(); int(got) != n || r.end() != nil {
			t.Errorf("%d was encoded as %x and decoded as %d, %v", n, b, got, r.err)
		}
		for i := range b {
			r := newReader(b[:i])
			r.varint()
			wantCode(t, r.err, MalformedPacket)
		}
	}
}

// TestNames checks how packet types, versions and reason codes appear in logs.
func TestNames(t *testing.T) {
	for _, row := range []struct{ got, want string }{
		{CONNECT.String(), "CONNECT"},
		{AUTH.String(), "AUTH"},
		{Type(0).String(), "packet type 0"},
		{Type(16).String(), "packet type 16"},
		{V31.String(), "3.1"},
		{V311.String(), "3.1.1"},
		{V5.String(), "5.0"},
		{Version(9).String(), "level 9"},
		{SessionTakenOver.String(), "0x8E Session taken over"},
		{ReasonCode(0x03).String(), "0x03"},
		{ReasonCode(0xA3).String(), "0xA3"},
		{ReasonCode(0xFF).String(), "0xFF"},
		{(&Error{Code: ProtocolError, Reason: "why"}).Error(), "why"},
	} {
		if row.got != row.want {
			t.Errorf("got %q, want %q", row.got, row.want)
		}
	}
}

// TestPropertyNames checks that exactly the defined properties have a name for use in errors and
// logs.
func TestPropertyNames(t *testing.T) {
	for id, rule := range rules {
		if (rule.kind == 0) != (rule.in == 0) || (rule.kind == 0) != (rule.name == "") {
			t.Errorf("property %#x: %+v", id, rule)
		}
	}
}
