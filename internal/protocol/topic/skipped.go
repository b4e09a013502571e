package topic

import "encoding/binary"

// Skipped lets an MQTT 3 client ask which of its messages the broker has skipped for their size,
// and will never acknowledge. The client unsubscribes from this topic, which has no effect on any
// other broker. If there are such messages since the last request, the UNSUBACK is preceded by a
// QoS 0 message on this topic. Its payload lists their packet IDs as two-byte integers.
const Skipped = "$SYS/skipped"

// NeverSkipped is the size in bytes up to which a topic and a payload together fit into the lowest
// possible maxPacketSizeInByte.
const NeverSkipped = 1000

// ParseSkipped returns the packet IDs in a message on the topic Skipped.
func ParseSkipped(payload []byte) (ids []uint16) {
	for ; len(payload) >= 2; payload = payload[2:] {
		ids = append(ids, binary.BigEndian.Uint16(payload))
	}
	return ids
}
