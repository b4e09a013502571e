// Package message encodes and decodes RocketMQ's message formats: the messages in a PULL_MESSAGE
// response, the entries of a SEND_BATCH_MESSAGE request, their properties and compressed bodies,
// and the IDs that producers assign. It does no I/O.
//
// A stored message has the following layout, in big-endian order, according to
// org.apache.rocketmq.common.message.MessageDecoder in 4.9.7 to 5.5.0:
//
//	 0  totalSize      4  including this field
//	 4  magic          4  0xDAA320A7 for V1, 0xDAA320AB for V2
//	 8  bodyCRC        4  CRC-32 (IEEE) of the stored body, with the top bit cleared
//	12  queueId        4
//	16  flag           4  defined by the producer and ignored by RocketMQ
//	20  queueOffset    8  offset in the queue it was sent to; LMQ offsets are properties
//	28  physicalOffset 8  offset in the commit log
//	36  sysFlag        4  see SysFlag
//	40  bornTimestamp  8  Unix milliseconds, by the producer's clock
//	48  bornHost       4- or 16-byte address, 4-byte port
//	    storeTimestamp 8  Unix milliseconds, by the broker's clock
//	    storeHost      4- or 16-byte address, 4-byte port
//	    reconsumeTimes 4
//	    prepared       8  offset of a transaction's half message
//	    body           4-byte length, then the body
//	    topic          1-byte (V1) or 2-byte (V2, above 127 bytes) length, then the topic
//	    properties     2-byte length, then the properties; see Next
//
// Decoded values alias their input, and are valid as long as it is. The package does not retain its
// arguments, and is safe for concurrent use.
package message

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net/netip"
)

// Errors for invalid stored messages. Every error from Decode wraps one of them.
var (
	// ErrTruncated means that the input ends in the middle of the message.
	ErrTruncated = errors.New("stored message is truncated")
	// ErrCorrupt means that the lengths within a message are inconsistent with each other or with
	// its total size.
	ErrCorrupt = errors.New("stored message is corrupt")
	// ErrBlank means that the input is the padding at the end of a commit log file, which a broker
	// never sends to consumers. It contains no message, and none follows it.
	ErrBlank = errors.New("padding at the end of a commit log file")
	// ErrMagic means that the input is not a stored message, or has a future format version. None
	// of it can be decoded.
	ErrMagic = errors.New("unknown stored message format")
	// ErrCRC means that the body differs from the one that the broker stored.
	ErrCRC = errors.New("body does not match its CRC")
)

// Version is the format version of a stored message
// (org.apache.rocketmq.common.message.MessageVersion). The broker uses V2 for topics longer than
// 127 bytes.
type Version uint8

// The known format versions.
const (
	V1 Version = 1 // one-byte topic length
	V2 Version = 2 // two-byte topic length
)

// Message is a stored message. Body, Topic and Properties alias the input of Decode.
type Message struct {
	Size                      int // total size of the stored message in bytes
	Version                   Version
	SysFlag                   SysFlag
	BodyCRC                   uint32 // see CheckCRC
	QueueID                   int32
	Flag                      int32
	ReconsumeTimes            int32
	QueueOffset               int64
	PhysicalOffset            int64
	BornTimestamp             int64 // Unix milliseconds, by the producer's clock
	StoreTimestamp            int64 // Unix milliseconds, by the broker's clock
	PreparedTransactionOffset int64
	BornHost                  netip.AddrPort // the producer
	StoreHost                 netip.AddrPort // the broker
	Body                      []byte         // possibly compressed; see Decompressor
	Topic                     []byte         // for a message from an LMQ, the topic it was sent to
	Properties                []byte         // see Next and Property
}

// CheckCRC verifies the stored body against the CRC that the broker computed when it stored the
// message (UtilAll.crc32). Any error wraps ErrCRC. A message returned by Unwrap has no CRC of its
// own, so check the enclosing batch instead.
func (m *Message) CheckCRC() error {
	const positive = 0x7FFFFFFF // Java has only signed integers, so the broker clears the sign bit.
	if got := crc32.ChecksumIEEE(m.Body) & positive; got != m.BodyCRC {
		return fmt.Errorf("message at physical offset %d: body of %d bytes has CRC %#x, want %#x: %w",
			m.PhysicalOffset, len(m.Body), got, m.BodyCRC, ErrCRC)
	}
	return nil
}
