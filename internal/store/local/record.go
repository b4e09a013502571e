package local

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"unsafe"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A record has the following layout in a segment. Integers are little endian.
//
//	+----------+----------+--------+-----+--------+------+------+-------+-----------+--------+
//	| head CRC | body CRC | length | lag | offset | time | kind | flags | topic len |  body  |
//	|    4     |    4     |   4    |  4  |   8    |  8   |  1   |   1   |     2     | length |
//	+----------+----------+--------+-----+--------+------+------+-------+-----------+--------+
//
// The head CRC covers the rest of the header, and the body CRC covers the body. Both are CRC32C
// seeded with the log's random salt, so that bytes in a payload cannot be mistaken for a record.
//
// The value offset - lag is a sync watermark: every record below the watermark was durable when
// this record was written. Recovery uses watermarks to classify a bad record. If the record is
// below any watermark, it had been synced and is corrupt. Otherwise it is a torn write. Only the
// first record of a batch carries a watermark, because the disk may persist the end of a batch and
// lose its beginning.
//
// The body of a message is as follows. The flags indicate which of the parts in brackets are
// present.
//
//	[origin 8][expires 8][forward len 4][client len 2, packet ID 2] topic forward client
//	[publisher] payload
//
// No flag is left for the publisher, so the bit kindHasPublisher of the kind indicates it. It
// consists of the client ID and the user, each preceded by its length as a varint. A record with a
// publisher omits the origin if that is the hash of the client ID.
//
// The bit kindIsQueued of the kind is store.Record.Queued. Only such a message can have QoS 0.
//
// A will message stores the will's number in place of the packet ID (wills.go). Older versions
// wrote 0 there.
const (
	recordHeader = 36
	offLag       = 12
	offOffset    = 16
	offTime      = 24
	offKind      = 32
	offFlags     = 33
	offTopicLen  = 34
	maxFixed     = 8 + 8 + 4 + 4 // total size of the optional fixed-size parts of a body

	kindHasPublisher byte = 0x80 // since segment version 3
	kindNotRetained  byte = 0x40 // see store.Message.NotRetained; since segment version 4
	kindIsQueued     byte = 0x20 // since segment version 4
	kindBits              = kindHasPublisher | kindNotRetained | kindIsQueued

	noWatermark = math.MaxUint32 // the lag of a record without a sync watermark
)

// Kinds of records.
const (
	kindMessage byte = iota + 1
	kindChange
	kindStart           // first record of each run; its offset identifies the run
	kindRetained        // a retained QoS 0 message, which only updates the view
	kindRetainedExpired // the expiry of a retained message
)

// Flags of a message.
const (
	flagQoS     byte = 0x03
	flagRetain  byte = 0x04
	flagOrigin  byte = 0x08
	flagExpires byte = 0x10
	flagForward byte = 0x20
	flagClient  byte = 0x40
	flagWill    byte = 0x80 // the message is a will; with flagClient, the record also deletes it
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// header is a decoded record header.
type header struct {
	bodyCRC  uint32
	length   uint32
	lag      uint32
	offset   int64
	time     int64 // Unix milliseconds
	kind     byte
	flags    byte
	topicLen uint16

	hasPublisher, notRetained, isQueued bool
}

// size returns the size of the whole record in bytes.
func (h *header) size() int64 { return recordHeader + int64(h.length) }

// put encodes h at the start of dst, which must hold at least recordHeader bytes.
func (h *header) put(dst []byte, salt uint32) {
	le := binary.LittleEndian
	le.PutUint32(dst[4:], h.bodyCRC)
	le.PutUint32(dst[8:], h.length)
	le.PutUint32(dst[offLag:], h.lag)
	le.PutUint64(dst[offOffset:], uint64(h.offset))
	le.PutUint64(dst[offTime:], uint64(h.time))
	dst[offKind], dst[offFlags] = h.kind, h.flags
	if h.hasPublisher {
		dst[offKind] |= kindHasPublisher
	}
	if h.isQueued {
		dst[offKind] |= kindIsQueued
	}
	if h.notRetained {
		dst[offKind] |= kindNotRetained
	}
	le.PutUint16(dst[offTopicLen:], h.topicLen)
	le.PutUint32(dst, crc32.Update(salt, castagnoli, dst[4:recordHeader]))
}

// parseHeader decodes the header at the start of b. It returns false if b is too short or the
// checksum does not match.
func parseHeader(b []byte, salt uint32) (h header, ok bool) {
	if len(b) < recordHeader {
		return h, false
	}
	if binary.LittleEndian.Uint32(b) != crc32.Update(salt, castagnoli, b[4:recordHeader]) {
		return h, false
	}
	h.decode(b)
	return h, true
}

// decode is parseHeader without the checks, for a record that has not been on the disk.
func (h *header) decode(b []byte) {
	le := binary.LittleEndian
	b = b[:recordHeader]
	h.bodyCRC, h.length, h.lag = le.Uint32(b[4:]), le.Uint32(b[8:]), le.Uint32(b[offLag:])
	h.offset, h.time = int64(le.Uint64(b[offOffset:])), int64(le.Uint64(b[offTime:]))
	h.kind, h.hasPublisher, h.notRetained = b[offKind]&^kindBits, b[offKind]&kindHasPublisher != 0, b[offKind]&kindNotRetained != 0
	h.isQueued = b[offKind]&kindIsQueued != 0
	h.flags, h.topicLen = b[offFlags], le.Uint16(b[offTopicLen:])
}

// bodyOK reports whether body has the length and checksum given in the header.
func (h *header) bodyOK(body []byte, salt uint32) bool {
	return uint32(len(body)) == h.length && crc32.Update(salt, castagnoli, body) == h.bodyCRC
}

// setLag updates the sync watermark and the header checksum of an encoded record.
func setLag(rec []byte, lag uint32, salt uint32) {
	binary.LittleEndian.PutUint32(rec[offLag:], lag)
	binary.LittleEndian.PutUint32(rec, crc32.Update(salt, castagnoli, rec[4:recordHeader]))
}

// messageLayout holds the parts of a message record that can be computed before its offset is
// known, and therefore outside the lock.
type messageLayout struct {
	h     header
	fixed [maxFixed]byte
	n     int // number of bytes used in the fixed array
}

// layOutMessage computes the header and the fixed-size parts of the record for m.
func layOutMessage(m *store.Message) (f messageLayout) {
	le := binary.LittleEndian
	flags := m.QoS & flagQoS
	if m.Retain {
		flags |= flagRetain
	}
	hasPublisher, impliedOrigin := m.Publisher.Size() > 0, uint64(0)
	if hasPublisher {
		impliedOrigin = store.OriginOf(m.Publisher.Client)
	}
	if m.Origin != impliedOrigin {
		flags |= flagOrigin
		le.PutUint64(f.fixed[f.n:], m.Origin)
		f.n += 8
	}
	if m.Expires != 0 {
		flags |= flagExpires
		le.PutUint64(f.fixed[f.n:], uint64(m.Expires))
		f.n += 8
	}
	if len(m.Forward) != 0 {
		flags |= flagForward
		le.PutUint32(f.fixed[f.n:], uint32(len(m.Forward)))
		f.n += 4
	}
	if m.Client != "" {
		flags |= flagClient
		le.PutUint16(f.fixed[f.n:], uint16(len(m.Client)))
		le.PutUint16(f.fixed[f.n+2:], m.PacketID)
		f.n += 4
	}
	if m.Will {
		flags |= flagWill
	}
	length := f.n + len(m.Topic) + len(m.Forward) + len(m.Client) + publisherSize(m.Publisher) + len(m.Payload)
	kind := kindMessage
	if m.QoS == 0 {
		kind = kindRetained
	}
	f.h = header{
		length: uint32(length), lag: noWatermark, kind: kind, flags: flags, topicLen: uint16(len(m.Topic)),
		hasPublisher: hasPublisher, notRetained: m.NotRetained,
	}
	return f
}

// write encodes m, whose layout is f, into dst.
func (f *messageLayout) write(dst []byte, m *store.Message, salt uint32) {
	n := recordHeader + copy(dst[recordHeader:], f.fixed[:f.n])
	n += copy(dst[n:], m.Topic)
	n += copy(dst[n:], m.Forward)
	n += copy(dst[n:], m.Client)
	if f.h.hasPublisher {
		n += putName(dst[n:], m.Publisher.Client)
		n += putName(dst[n:], m.Publisher.User)
	}
	n += copy(dst[n:], m.Payload)
	f.h.bodyCRC = crc32.Update(salt, castagnoli, dst[recordHeader:n])
	f.h.put(dst, salt)
}

// messageParts is a decoded message body. It aliases the encoded body.
type messageParts struct {
	rec      store.Record
	client   string
	packetID uint16
}

// parseMessage decodes a body whose checksum has been verified. The result aliases body.
func parseMessage(h *header, body []byte) (p messageParts, err error) {
	var ok bool
	p.client, p.packetID, ok = decodeMessage(&p.rec, h, body)
	if !ok {
		err = fmt.Errorf("message at offset %d: its fields exceed the body of %d bytes: %w", h.offset, len(body), store.ErrCorrupt)
	}
	return p, err
}

// appendOwnMessage decodes a message that has not been on the disk, and so cannot be malformed.
func appendOwnMessage(dst []store.Record, h *header, body []byte) []store.Record {
	dst = append(dst, store.Record{})
	decodeMessage(&dst[len(dst)-1], h, body)
	return dst
}

// decodeMessage fills in rec, which must be zero.
func decodeMessage(rec *store.Record, h *header, b []byte) (client string, packetID uint16, ok bool) {
	le := binary.LittleEndian
	rec.Offset, rec.QoS, rec.Retain, rec.Order.Time = h.offset, h.flags&flagQoS, h.flags&flagRetain != 0, h.time
	rec.NotRetained, rec.Queued, rec.HasEarlyCopy = h.notRetained, h.isQueued, h.isQueued && rec.QoS == 0
	if len(b) < fixedSize(h.flags) {
		return "", 0, false
	}
	var forwardLen, clientLen int64 // their sum can overflow a 32-bit int
	if h.flags&flagOrigin != 0 {
		rec.Origin, b = le.Uint64(b), b[8:]
	}
	if h.flags&flagExpires != 0 {
		rec.Expires, b = int64(le.Uint64(b)), b[8:]
	}
	if h.flags&flagForward != 0 {
		forwardLen, b = int64(le.Uint32(b)), b[4:]
	}
	if h.flags&flagClient != 0 {
		clientLen, packetID, b = int64(le.Uint16(b)), le.Uint16(b[2:]), b[4:]
	}
	if int64(h.topicLen)+forwardLen+clientLen > int64(len(b)) {
		return "", 0, false
	}
	rec.Topic, b = unsafeString(b[:h.topicLen]), b[h.topicLen:]
	rec.Forward, b = b[:forwardLen:forwardLen], b[forwardLen:]
	client, b = unsafeString(b[:clientLen]), b[clientLen:]
	rec.Will = h.flags&flagWill != 0 && !store.KindOf(client).IsHidden()
	if h.hasPublisher {
		rec.Publisher, b, ok = cutPublisher(b)
		if !ok {
			return "", 0, false
		}
		if h.flags&flagOrigin == 0 {
			rec.Origin = store.OriginOf(rec.Publisher.Client)
		}
	}
	rec.Payload = b[:len(b):len(b)]
	return client, packetID, true
}

// fixedSize returns the size of the parts that precede the topic in a message with these flags.
func fixedSize(flags byte) int {
	return 8*bits.OnesCount8(flags&(flagOrigin|flagExpires)) + 4*bits.OnesCount8(flags&(flagForward|flagClient))
}

// messageTopic returns the topic of a message body without decoding the rest. The result aliases
// body.
func messageTopic(h *header, body []byte) string {
	n := fixedSize(h.flags)
	end := n + int(h.topicLen)
	if end > len(body) {
		return ""
	}
	return unsafeString(body[n:end])
}

// publisherSize returns the number of bytes that p takes in a body.
func publisherSize(p store.Publisher) int {
	if p.Size() == 0 {
		return 0
	}
	lengthSize := func(name string) int { return (bits.Len(uint(len(name))|1) + 6) / 7 }
	return lengthSize(p.Client) + lengthSize(p.User) + p.Size()
}

// putName writes a name and its length, and returns the number of bytes.
func putName(dst []byte, name string) int {
	n := binary.PutUvarint(dst, uint64(len(name)))
	return n + copy(dst[n:], name)
}

// cutPublisher decodes the publisher at the start of b. The result aliases b.
func cutPublisher(b []byte) (p store.Publisher, rest []byte, ok bool) {
	var names [2]string
	for i := range names {
		size, n := binary.Uvarint(b)
		if n <= 0 || size > uint64(len(b)-n) {
			return p, nil, false
		}
		names[i], b = unsafeString(b[n:][:size]), b[n:][size:]
	}
	return store.Publisher{Client: names[0], User: names[1]}, b, true
}

// unsafeString returns b as a string without copying it. The string is valid until b changes.
func unsafeString(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// unsafeBytes returns the bytes of s without copying them. They must not be modified.
func unsafeBytes(s string) []byte { return unsafe.Slice(unsafe.StringData(s), len(s)) }
