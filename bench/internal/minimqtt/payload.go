package minimqtt

import "encoding/binary"

// MinPayload is the minimum payload size in bytes. It is the size that the Open MQTT Benchmark
// Suite uses.
const MinPayload = 16

// Payload holds the fields that are needed to detect loss, duplication, reordering and corruption.
// They are encoded with a 16-bit checksum, and followed by filler.
type Payload struct {
	Stream uint32 // 24 bits: the messages of one publisher to one topic
	Mark   byte   // identifies the run, so that stale messages are not counted
	Seq    uint64 // 32 bits: the sequence number within the stream, starting at 0
	Time   int64  // 48 bits: the scheduled send time, in nanoseconds on the generator's clock
}

func checksum(head, time uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x := head*odd ^ time
	return (x ^ x>>29 + 1) * odd >> 48
}

// Put encodes p at the start of b, which must be at least MinPayload bytes long.
func (p Payload) Put(b []byte) {
	head := uint64(p.Stream)<<40 | uint64(p.Mark)<<32 | p.Seq
	binary.LittleEndian.PutUint64(b, head)
	binary.LittleEndian.PutUint64(b[8:], uint64(p.Time)<<16|checksum(head, uint64(p.Time)))
}

// ReadPayload decodes b and reports whether it is a valid payload.
func ReadPayload(b []byte) (Payload, bool) {
	if len(b) < MinPayload {
		return Payload{}, false
	}
	head, tail := binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])
	p := Payload{Stream: uint32(head >> 40), Mark: byte(head >> 32), Seq: uint64(uint32(head)), Time: int64(tail >> 16)}
	return p, tail&0xffff == checksum(head, tail>>16)
}
