// Package minimqtt implements the subset of MQTT 3.1.1 that the load generator needs. It has the
// packets for connection setup, a parser that does not copy the caller's buffer, and PUBLISH
// templates in which only the packet ID, sequence number and timestamp change between messages.
//
// It is deliberately separate from internal/protocol/mqtt, so that the generator can detect bugs in
// the broker's codec, and so that changes to that codec do not affect the generator's cost.
package minimqtt

import "encoding/binary"

// Packet types.
const (
	CONNECT    = 1
	CONNACK    = 2
	PUBLISH    = 3
	PUBACK     = 4
	PUBREC     = 5
	PUBREL     = 6
	PUBCOMP    = 7
	SUBSCRIBE  = 8
	SUBACK     = 9
	PINGRESP   = 13
	DISCONNECT = 14
)

// Flags of a PUBLISH.
const (
	Retain = 1
	QoS1   = 2
	QoS2   = 4
)

// AppendConnect appends an MQTT 3.1.1 CONNECT. The keep-alive is one hour, because the generator
// sends no PINGREQ and rumqttd rejects 0.
func AppendConnect(dst []byte, clientID string, clean bool) []byte {
	return appendConnect(dst, clean, 0, clientID)
}

// AppendConnectWithWill is like AppendConnect, and adds a retained QoS 1 will.
func AppendConnectWithWill(dst []byte, clientID string, clean bool, topic, payload string) []byte {
	const will, willQoS1, willRetain = 0x04, 0x08, 0x20
	return appendConnect(dst, clean, will|willQoS1|willRetain, clientID, topic, payload)
}

func appendConnect(dst []byte, clean bool, flags byte, fields ...string) []byte {
	if clean {
		flags |= 2
	}
	length := 10
	for _, f := range fields {
		length += 2 + len(f)
	}

	dst = appendHeader(dst, CONNECT<<4, length)
	dst = append(dst, 0, 4, 'M', 'Q', 'T', 'T', 4, flags, 3600>>8, 3600&0xff)
	for _, f := range fields {
		dst = appendString(dst, f)
	}
	return dst
}

// AppendSubscribe appends a SUBSCRIBE that requests the same QoS for all filters.
func AppendSubscribe(dst []byte, id uint16, qos byte, filters ...string) []byte {
	length := 2
	for _, f := range filters {
		length += 2 + len(f) + 1
	}
	dst = appendHeader(dst, SUBSCRIBE<<4|2, length)
	dst = binary.BigEndian.AppendUint16(dst, id)
	for _, f := range filters {
		dst = append(appendString(dst, f), qos)
	}
	return dst
}

// AppendPublish appends a QoS 1 PUBLISH.
func AppendPublish(dst []byte, id uint16, topic, payload []byte) []byte {
	return AppendPublishWithFlags(dst, QoS1, id, topic, payload)
}

// AppendPublishWithFlags appends a PUBLISH whose flags include either QoS1 or QoS2.
func AppendPublishWithFlags(dst []byte, flags byte, id uint16, topic, payload []byte) []byte {
	dst = appendHeader(dst, PUBLISH<<4|flags, 2+len(topic)+2+len(payload))
	dst = append(binary.BigEndian.AppendUint16(dst, uint16(len(topic))), topic...)
	return append(binary.BigEndian.AppendUint16(dst, id), payload...)
}

// AppendAck appends PUBACK, PUBREC, PUBREL or PUBCOMP.
func AppendAck(dst []byte, kind byte, id uint16) []byte {
	first := kind << 4
	if kind == PUBREL {
		first |= 2
	}
	return append(dst, first, 2, byte(id>>8), byte(id))
}

// AppendDisconnect appends DISCONNECT.
func AppendDisconnect(dst []byte) []byte { return append(dst, DISCONNECT<<4, 0) }

func appendHeader(dst []byte, first byte, length int) []byte {
	dst = append(dst, first)
	for ; length >= 0x80; length >>= 7 {
		dst = append(dst, byte(length)|0x80)
	}
	return append(dst, byte(length))
}

func appendString(dst []byte, s string) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	return append(dst, s...)
}
