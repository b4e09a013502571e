package mqtt

import (
	"encoding/binary"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

func malformed(reason string) *Error     { return &Error{Code: MalformedPacket, Reason: reason} }
func protocolError(reason string) *Error { return &Error{Code: ProtocolError, Reason: reason} }

// allowance is the number of bytes that decoding a packet may allocate in addition to twice the
// packet's size.
//
// A user property takes 48 bytes in memory but as few as 5 on the wire, and a filter takes 32 bytes
// but as few as 4. Without a limit, a packet could make the receiver allocate ten times its size.
// This limit admits every packet with up to 1,000 such entries, however short they are. It admits
// any number of entries if each user property takes at least 24 bytes on the wire (48 if Forward
// must be copied) and each filter takes at least 16. Every allocation is charged against the limit
// before it is made.
const allowance = 48 << 10

// filterAllowance is added for a SUBSCRIBE or an UNSUBSCRIBE, so that a client can send all of its
// filters in one packet, however short they are.
const filterAllowance = 16 << 10 * filterSize

// maxRetainedEntries is the largest capacity of a slice that is reused for the next packet.
const maxRetainedEntries = 256

// reader consumes fields from the front of a packet body. The first error is sticky, and every
// later read returns a zero value. Callers therefore only need to check err before they branch on a
// value, and at the end.
type reader struct {
	b       []byte // the unread bytes of the body, or of the property block being read
	err     error
	budget  int // bytes that decoding this packet may still allocate
	prepaid int // bytes already charged for entries that have not been read yet

	// The remaining fields are used while reading properties. See nextProperty.
	block    []byte // the entire property block
	after    []byte // the bytes that follow the block
	in       packets
	seen     uint64   // one bit for each property identifier seen so far
	id       property // the current property, which starts at block[from]
	from     int
	num      uint32 // the current value, if it is an integer
	key, val []byte // the current value, if it is a string, binary data or a pair
}

func newReader(body []byte) reader { return reader{b: body, budget: 2*len(body) + allowance} }

func (r *reader) fail(err *Error) {
	if r.err == nil {
		r.err = err
	}
	r.b, r.after = nil, nil
}

func (r *reader) failTruncated() { r.fail(malformed("a field is truncated")) }

// end finishes decoding a packet. It returns the first error, or an error if unread bytes remain.
func (r *reader) end() error {
	if r.err == nil && len(r.b) != 0 {
		r.fail(malformed("unexpected bytes after the end of the packet"))
	}
	return r.err
}

// charge deducts n bytes from the packet's allocation budget, and reports whether the budget
// sufficed. Callers charge even when a reused slice has spare capacity, because whether a packet is
// rejected must depend only on that packet.
func (r *reader) charge(n int) bool {
	r.budget -= n
	if r.budget < 0 {
		r.fail(&Error{Code: PacketTooLarge, Reason: "too many properties or topic filters for the size of the packet"})
		return false
	}
	return true
}

func (r *reader) uint8() byte {
	if len(r.b) < 1 {
		r.failTruncated()
		return 0
	}
	c := r.b[0]
	r.b = r.b[1:]
	return c
}

func (r *reader) uint16() uint16 {
	if len(r.b) < 2 {
		r.failTruncated()
		return 0
	}
	n := binary.BigEndian.Uint16(r.b)
	r.b = r.b[2:]
	return n
}

func (r *reader) uint32() uint32 {
	if len(r.b) < 4 {
		r.failTruncated()
		return 0
	}
	n := binary.BigEndian.Uint32(r.b)
	r.b = r.b[4:]
	return n
}

// varint reads a variable byte integer of at most four bytes.
func (r *reader) varint() uint32 {
	var n uint32
	for i := range 4 {
		if i >= len(r.b) {
			r.failTruncated()
			return 0
		}
		c := r.b[i]
		n |= uint32(c&0x7F) << (7 * i)
		if c < 0x80 {
			if i > 0 && c == 0 {
				r.fail(malformed("a variable byte integer is not in its shortest form")) // [MQTT-1.5.5-1]
				return 0
			}
			r.b = r.b[i+1:]
			return n
		}
	}
	r.fail(malformed("a variable byte integer has more than four bytes"))
	return 0
}

// binary reads binary data. The result is a subslice of the body with no spare capacity. It is nil
// only after an error.
func (r *reader) binary() []byte {
	n := int(r.uint16())
	if n > len(r.b) {
		r.failTruncated()
	}
	if r.err != nil {
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

// string reads a UTF-8 encoded string.
func (r *reader) string() []byte {
	b := r.binary()
	if !validString(b) {
		r.fail(malformed("a string is not well-formed UTF-8 or contains U+0000")) // [MQTT-1.5.4-1 -2]
		return nil
	}
	return b
}

// packetID reads a packet identifier.
func (r *reader) packetID() uint16 {
	id := r.uint16()
	if id == 0 && r.err == nil {
		r.fail(protocolError("packet identifier 0")) // [MQTT-2.2.1-3 -4 -5 -6]
	}
	return id
}

// copyString returns a copy of b as a string, and charges for the allocation.
func (r *reader) copyString(b []byte) string {
	if !r.charge(len(b)) {
		return ""
	}
	return string(b)
}

// The in-memory sizes of slice entries, in bytes, on a 64-bit machine.
const (
	uint32Size = 4
	sliceSize  = 24 // []byte
	filterSize = 32 // SubscribeFilter
	userSize   = 48 // UserProperty
)

// add appends the entry e to dst. size is the entry's size in memory. If dst is full, add calls
// next repeatedly to count the remaining entries, up to the first error, and allocates space for
// all of them at once. Growing by doubling would allocate up to three times as much as needed.
func add[T any](r *reader, dst []T, e T, size int, next func(ahead *reader) bool) []T {
	if r.prepaid >= size {
		r.prepaid -= size
	} else if !r.charge(size) {
		return dst
	}
	if len(dst) == cap(dst) {
		ahead, n := *r, 0
		for next(&ahead) && ahead.charge(size) {
			n++
		}
		r.charge(n * size)
		r.prepaid += n * size
		// slices.Grow may allocate more than requested, and does so under the race detector.
		dst = append(make([]T, 0, len(dst)+1+n), dst...)
	}
	return append(dst, e)
}

// reuse empties s for the next packet. It clears the entries because they would keep the previous
// body from being garbage collected.
func reuse[T any](s []T) []T {
	if cap(s) > maxRetainedEntries {
		return nil
	}
	clear(s)
	return s[:0]
}

func appendUint16(dst []byte, n uint16) []byte { return binary.BigEndian.AppendUint16(dst, n) }
func appendUint32(dst []byte, n uint32) []byte { return binary.BigEndian.AppendUint32(dst, n) }

// appendVarint appends a variable byte integer. n must be at most MaxLength.
func appendVarint(dst []byte, n int) []byte {
	for ; n >= 0x80; n >>= 7 {
		dst = append(dst, byte(n)|0x80)
	}
	return append(dst, byte(n))
}

// varintSize returns the number of bytes that appendVarint appends for n.
func varintSize(n int) int {
	switch {
	case n < 1<<7:
		return 1
	case n < 1<<14:
		return 2
	case n < 1<<21:
		return 3
	}
	return 4
}

func appendString(dst []byte, s string) []byte {
	s = textutil.Truncate(s, maxString)
	return append(appendUint16(dst, uint16(len(s))), s...)
}

func appendBytes(dst, b []byte) []byte {
	b = b[:min(len(b), maxString)]
	return append(appendUint16(dst, uint16(len(b))), b...)
}

// insertLength inserts the length of dst[at:] in front of those bytes, as a variable byte integer.
// For small packets, moving a few bytes is simpler than computing every length in advance, and
// hardly slower. Outgoing does compute its lengths in advance, because PUBLISH packets can be
// large.
func insertLength(dst []byte, at int) []byte {
	n := len(dst) - at
	var scratch [MaxHeader]byte
	size := len(appendVarint(scratch[:0], n))
	dst = slices.Insert(dst, at, scratch[:size]...)
	appendVarint(dst[at:at], n)
	return dst
}

// frame completes the packet whose first byte is dst[start] by inserting the remaining length. A
// packet that is too long to encode is removed from dst.
func frame(dst []byte, start int) []byte {
	if len(dst)-start-1 > MaxLength {
		return dst[:start]
	}
	return insertLength(dst, start+1)
}
