package minimqtt

import (
	"bytes"
	"encoding/binary"
)

// Template is a pre-encoded PUBLISH for one stream. Append fills in the fields that differ between
// messages.
type Template struct {
	packet  []byte
	id      int // offset of the packet ID; 0 for QoS 0, which has none
	payload int // offset of the payload
	stream  uint32
	mark    byte
}

// NewTemplate returns the template for a stream. size is the payload size and must be at least
// MinPayload.
func NewTemplate(topic string, qos byte, retain bool, size int, stream uint32, mark byte) Template {
	first := byte(PUBLISH<<4) | qos<<1
	if retain {
		first |= 1
	}
	length := 2 + len(topic) + size
	if qos > 0 {
		length += 2
	}
	t := Template{packet: appendString(appendHeader(nil, first, length), topic), stream: stream, mark: mark}
	if qos > 0 {
		t.id = len(t.packet)
		t.packet = append(t.packet, 0, 0)
	}
	t.payload = len(t.packet)
	t.packet = append(t.packet, bytes.Repeat([]byte{'x'}, size)...)
	return t
}

// Size returns the size of the packet in bytes.
func (t *Template) Size() int { return len(t.packet) }

// Append appends the packet with the given packet ID, sequence number and timestamp. It does not
// allocate if dst has enough capacity.
func (t *Template) Append(dst []byte, id uint16, seq uint64, at int64) []byte {
	from := len(dst)
	dst = append(dst, t.packet...)
	p := dst[from:]
	if t.id > 0 {
		binary.BigEndian.PutUint16(p[t.id:], id)
	}
	Payload{Stream: t.stream, Mark: t.mark, Seq: seq, Time: at}.Put(p[t.payload:])
	return dst
}
