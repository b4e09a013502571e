package message

import (
	"encoding/binary"
	"fmt"
	"math"
	"net/netip"
)

// Magic codes (MessageDecoder.MESSAGE_MAGIC_CODE, MESSAGE_MAGIC_CODE_V2, BLANK_MAGIC_CODE).
const (
	magicV1    = 0xDAA320A7
	magicV2    = 0xDAA320AB
	magicBlank = 0xCBD43194
)

const (
	prefix = 4 + 4 // size and magic
	// V1 with IPv4 hosts and empty variable-length fields
	minSize = prefix + 40 + 8 + 8 + 8 + 4 + 8 + 4 + 1 + 2
)

// Decode decodes the first message in b, which is the body of a PULL_MESSAGE response, and returns
// the remaining bytes. m aliases b. Call Decode repeatedly until rest is empty.
//
// Every length is checked against b, and the lengths of the parts must add up to the size of the
// message, as the broker also requires of its commit log (CommitLog.checkMessageAndReturnSize).
// Errors wrap ErrTruncated, ErrBlank, ErrMagic or ErrCorrupt. After ErrCorrupt, rest starts where
// the message's declared size says it ends, so that a reader can skip the message, and m has the
// QueueID, QueueOffset and PhysicalOffset for logging. After any other error, or if the declared
// size is itself invalid, m and rest are empty.
//
// The body may be compressed (see Decompressor) and may be a batch (see Unwrap). Decode neither
// decompresses nor unwraps it, because both take memory that not every reader wants to spend.
func Decode(b []byte) (m Message, rest []byte, err error) {
	version, size, err := decodePrefix(b)
	if err != nil {
		return Message{}, nil, err
	}
	m.Version, m.Size = version, size
	f := fields{b: b[prefix:size:size]}
	m.decodeHead(&f)
	if err := m.decodeTail(&f); err != nil {
		return m, b[size:], err
	}
	return m, b[size:], nil
}

// decodePrefix reads the size and the magic code, and checks that b contains the entire message.
func decodePrefix(b []byte) (Version, int, error) {
	if len(b) < prefix {
		return 0, 0, fmt.Errorf("%d bytes are too few for a message: %w", len(b), ErrTruncated)
	}
	var version Version
	switch magic := binary.BigEndian.Uint32(b[4:]); magic {
	case magicV1:
		version = V1
	case magicV2:
		version = V2
	case magicBlank:
		return 0, 0, ErrBlank
	default:
		return 0, 0, fmt.Errorf("magic code %#08x: %w", magic, ErrMagic)
	}
	size := int(int32(binary.BigEndian.Uint32(b))) // signed, as in Java
	switch {
	case size < minSize:
		return 0, 0, fmt.Errorf("message claims %d bytes, the minimum is %d: %w", size, minSize, ErrCorrupt)
	case size > len(b):
		return 0, 0, fmt.Errorf("message claims %d bytes, but only %d remain: %w", size, len(b), ErrTruncated)
	}
	return version, size, nil
}

// decodeHead reads the fields that are at fixed offsets in every message. The check against minSize
// guarantees that f contains them.
func (m *Message) decodeHead(f *fields) {
	m.BodyCRC = f.uint32()
	m.QueueID = f.int32()
	m.Flag = f.int32()
	m.QueueOffset = f.int64()
	m.PhysicalOffset = f.int64()
	m.SysFlag = SysFlag(f.int32())
	m.BornTimestamp = f.int64()
}

// decodeTail reads the remaining fields, which must end exactly at the end of the message.
func (m *Message) decodeTail(f *fields) error {
	m.BornHost = f.host(m.SysFlag&BornHostV6 != 0)
	m.StoreTimestamp = f.int64()
	m.StoreHost = f.host(m.SysFlag&StoreHostV6 != 0)
	m.ReconsumeTimes = f.int32()
	m.PreparedTransactionOffset = f.int64()
	m.Body = f.bytes(int(f.int32()))
	if m.Version == V1 {
		// The length is signed, as in Java. For topics longer than 127 bytes, the broker writes V2.
		m.Topic = f.bytes(int(int8(f.uint8())))
	} else {
		m.Topic = f.bytes(int(f.int16()))
	}
	m.Properties = f.bytes(int(f.int16()))
	if f.bad == "" && len(f.b) > 0 {
		f.bad = "unexpected trailing bytes"
	}
	if f.bad != "" {
		return fmt.Errorf("message of %d bytes at queue offset %d, physical offset %d: %s: %w",
			m.Size, m.QueueOffset, m.PhysicalOffset, f.bad, ErrCorrupt)
	}
	return nil
}

// fields consumes fields from the front of b. After the first invalid field, fields.bad holds the
// reason and all reads return zero values.
type fields struct {
	b   []byte
	bad string
}

// bytes consumes n bytes. The result aliases f.b and has no spare capacity.
func (f *fields) bytes(n int) []byte {
	switch {
	case f.bad != "":
		return nil
	case n < 0:
		f.bad = "negative length"
		return nil
	case n > len(f.b):
		f.bad = "a field is longer than the remaining bytes"
		return nil
	}
	v := f.b[:n:n]
	f.b = f.b[n:]
	return v
}

func (f *fields) uint8() uint8 {
	if v := f.bytes(1); v != nil {
		return v[0]
	}
	return 0
}

func (f *fields) int16() int16 {
	if v := f.bytes(2); v != nil {
		return int16(binary.BigEndian.Uint16(v)) // signed, as in Java
	}
	return 0
}

func (f *fields) uint32() uint32 {
	if v := f.bytes(4); v != nil {
		return binary.BigEndian.Uint32(v)
	}
	return 0
}

func (f *fields) int32() int32 { return int32(f.uint32()) } // signed, as in Java

func (f *fields) int64() int64 {
	if v := f.bytes(8); v != nil {
		return int64(binary.BigEndian.Uint64(v)) // signed, as in Java
	}
	return 0
}

// host consumes an IP address and a four-byte port.
func (f *fields) host(v6 bool) netip.AddrPort {
	n := 4
	if v6 {
		n = 16
	}
	addr, _ := netip.AddrFromSlice(f.bytes(n)) // fails only for a nil slice
	port := f.uint32()
	if f.bad == "" && port > math.MaxUint16 {
		f.bad = "port is above 65535"
	}
	if f.bad != "" {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(addr, uint16(port)) // checked above
}
