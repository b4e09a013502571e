package mqtt

import "testing"

var ackGolden = []golden{
	{name: "PUBACK, 3.1", v: V31, bytes: "40 02 0001", want: &Ack{Type: PUBACK, PacketID: 1}},
	{name: "PUBREC, 3.1.1", v: V311, bytes: "50 02 FFFF", want: &Ack{Type: PUBREC, PacketID: 65535}},
	{name: "PUBREL, 3.1.1", v: V311, bytes: "62 02 0102", want: &Ack{Type: PUBREL, PacketID: 258}},
	{name: "retransmitted PUBREL, 3.1", v: V31, bytes: "6A 02 0102", want: &Ack{Type: PUBREL, PacketID: 258}, reencoded: "62 02 0102"},
	{name: "PUBCOMP, 3.1.1", v: V311, bytes: "70 02 0001", want: &Ack{Type: PUBCOMP, PacketID: 1}},
	{name: "5, shortest", v: V5, bytes: "40 02 0001", want: &Ack{Type: PUBACK, PacketID: 1}},
	{name: "5, code without a property length", v: V5, bytes: "50 03 0001 97", want: &Ack{Type: PUBREC, PacketID: 1, Code: QuotaExceeded}},
	{name: "5, success in three bytes", v: V5, bytes: "40 03 0001 00", want: &Ack{Type: PUBACK, PacketID: 1}, reencoded: "40 02 0001"},
	{
		name: "5, property length 0", v: V5, bytes: "40 04 0001 10 00", want: &Ack{Type: PUBACK, PacketID: 1, Code: NoMatchingSubscribers},
		reencoded: "40 03 0001 10",
	},
	{
		name: "5, all fields", v: V5, bytes: "70 13 0001 92 0F 1F 0003'why' 26 0001'k' 0003'val'",
		want: &Ack{Type: PUBCOMP, PacketID: 1, Code: PacketIDNotFound, Reason: "why", User: users("k", "val")},
	},
	{
		name: "5, properties with success", v: V5, bytes: "62 08 0001 00 04 1F 0001'r'",
		want: &Ack{Type: PUBREL, PacketID: 1, Reason: "r"},
	},
}

var ackInvalid = []invalidPacket{
	{"empty", V5, "40 00", MalformedPacket, "is truncated"},
	{"one byte", V311, "40 01 00", MalformedPacket, "is truncated"},
	{"packet ID 0 [MQTT-2.2.1-5]", V5, "40 02 0000", ProtocolError, "identifier 0"},
	{"packet ID 0, 3.1.1", V311, "70 02 0000", ProtocolError, "identifier 0"},
	{"reason code in 3.1.1", V311, "40 03 0001 00", MalformedPacket, "after the end"},
	{"PUBACK with an invalid reason code [MQTT-3.4.2-1]", V5, "40 03 0001 92", ProtocolError, "reason code"},
	{"PUBREC with an invalid reason code [MQTT-3.5.2-1]", V5, "50 03 0001 01", ProtocolError, "reason code"},
	{"PUBREL with an invalid reason code [MQTT-3.6.2-1]", V5, "62 03 0001 10", ProtocolError, "reason code"},
	{"PUBCOMP with an undefined reason code [MQTT-3.7.2-1]", V5, "70 03 0001 FF", ProtocolError, "reason code"},
	{"reason string twice", V5, "40 0C 0001 00 08 1F 0001'a' 1F 0001'b'", ProtocolError, "reason string appears more than once"},
	{"property of another packet type", V5, "40 09 0001 00 05 11 00000001", MalformedPacket, "is not allowed in this packet"},
	{"bytes after the properties", V5, "40 05 0001 00 00 00", MalformedPacket, "after the end"},
}

// TestAck decodes and encodes PUBACK, PUBREC, PUBREL and PUBCOMP in all versions.
func TestAck(t *testing.T) { testGolden(t, ackGolden) }

// TestAckRejects checks the reason codes with which invalid acknowledgements are rejected.
func TestAckRejects(t *testing.T) { testRejected(t, ackInvalid) }

// TestAckFlags checks that Decode validates the flags itself, in case the caller did not call
// Header.Check [MQTT-3.6.1-1].
func TestAckFlags(t *testing.T) {
	body := []byte{0, 1}
	wantCode(t, (&Ack{Type: PUBREL}).Decode(V311, 0xA, body), MalformedPacket)
	wantCode(t, (&Ack{Type: PUBREL}).Decode(V5, 0, body), MalformedPacket)
	wantCode(t, (&Ack{Type: PUBACK}).Decode(V5, 2, body), MalformedPacket)
	wantCode(t, (&Ack{}).Decode(V5, 0, body), ProtocolError)
	wantCode(t, (&Ack{Type: SUBACK}).Decode(V5, 0, body), ProtocolError)
	wantCode(t, (&Suback{Type: PUBACK}).Decode(V5, 0, body), ProtocolError)
	wantCode(t, new(Subscribe).Decode(V5, 0xA, body), MalformedPacket)
	wantCode(t, new(Unsubscribe).Decode(V311, 0, body), MalformedPacket)
	wantCode(t, new(Disconnect).Decode(V5, 1, nil), MalformedPacket)
	wantCode(t, new(Auth).Decode(V5, 1, nil), MalformedPacket)
	wantCode(t, new(Connack).Decode(V5, 1, body), MalformedPacket)
	wantCode(t, new(Connect).Decode(V5, 1, body), MalformedPacket)
	wantCode(t, new(Publish).Decode(V5, 6, body), MalformedPacket)
	wantCode(t, new(Publish).Decode(V5, 8, body), MalformedPacket)
}

// TestPing checks the encoding of PINGREQ, which consists of only a fixed header.
func TestPing(t *testing.T) {
	if got := AppendPingreq(nil); string(got) != "\xC0\x00" {
		t.Errorf("encoded PINGREQ as %x", got)
	}
}
