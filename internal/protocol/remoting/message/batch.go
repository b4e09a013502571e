package message

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
)

// The layout of a batch entry, in big-endian order (MessageDecoder.encodeMessage). The topic, queue
// and system flags come from the request.
//
//	 0  totalSize  4
//	 4  magic      4  always 0
//	 8  bodyCRC    4  always 0, because the broker computes it
//	12  flag       4
//	16  body       4-byte length, then the body
//	    properties 2-byte length, then the properties
const batchFixed = 4 + 4 + 4 + 4 + 4 + 2

// ErrTooLarge means that a size exceeds a limit of the format, or one that the caller has set.
var ErrTooLarge = errors.New("too large")

// BatchEntry is one message of a batch. Body and Properties alias the decoder's input.
type BatchEntry struct {
	Flag       int32
	Body       []byte
	Properties []byte
}

// BatchEntrySize returns the number of bytes that AppendBatchEntry appends for a body and
// properties of the given lengths.
func BatchEntrySize(body, props int) int { return batchFixed + body + props }

// AppendBatchEntry appends one message to dst, which is the body of a SEND_BATCH_MESSAGE request.
// If the properties exceed MaxProperties, or the size of the entry does not fit into an int32, it
// returns dst unchanged and an error that wraps ErrTooLarge. The caller must keep the entire batch
// within the broker's limit (maxMessageSize, 4 MiB).
func AppendBatchEntry(dst []byte, flag int32, body, props []byte) ([]byte, error) {
	size, err := batchEntrySize(int64(len(body)), int64(len(props)))
	if err != nil {
		return dst, err
	}
	dst = binary.BigEndian.AppendUint32(dst, size)
	dst = binary.BigEndian.AppendUint64(dst, 0) // magic and CRC
	dst = binary.BigEndian.AppendUint32(dst, uint32(flag))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(body)))
	dst = append(dst, body...)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(props)))
	return append(dst, props...), nil
}

// batchEntrySize validates the lengths of an entry's parts, and returns its total size.
func batchEntrySize(body, props int64) (uint32, error) {
	if props > MaxProperties {
		return 0, fmt.Errorf("properties have %d bytes, the limit is %d: %w", props, MaxProperties, ErrTooLarge)
	}
	size := batchFixed + body + props
	if size > math.MaxInt32 {
		return 0, fmt.Errorf("batch entry has %d bytes, the limit is %d: %w", size, math.MaxInt32, ErrTooLarge)
	}
	return uint32(size), nil
}

// DecodeBatchEntry decodes the first entry of the batch b, and returns the remaining bytes. Errors
// wrap ErrTruncated or ErrCorrupt. After an error, no remaining bytes are returned, because they
// cannot be trusted.
func DecodeBatchEntry(b []byte) (e BatchEntry, rest []byte, err error) {
	if len(b) < batchFixed {
		return BatchEntry{}, nil, fmt.Errorf("%d bytes are too few for a batch entry: %w", len(b), ErrTruncated)
	}
	size := int(int32(binary.BigEndian.Uint32(b))) // signed, as in Java
	switch {
	case size < batchFixed:
		return BatchEntry{}, nil, fmt.Errorf("batch entry claims %d bytes, the minimum is %d: %w",
			size, batchFixed, ErrCorrupt)
	case size > len(b):
		return BatchEntry{}, nil, fmt.Errorf("batch entry claims %d bytes, but only %d remain: %w", size, len(b), ErrTruncated)
	}
	f := fields{b: b[12:size:size]}
	e.Flag = f.int32()
	e.Body = f.bytes(int(f.int32()))
	e.Properties = f.bytes(int(f.int16()))
	if f.bad == "" && len(f.b) > 0 {
		f.bad = "unexpected trailing bytes"
	}
	if f.bad != "" {
		return BatchEntry{}, nil, fmt.Errorf("batch entry of %d bytes: %s: %w", size, f.bad, ErrCorrupt)
	}
	return e, b[size:], nil
}

// Unwrap returns e, which is entry i (counting from 0) of the batch in m, as a message of its own.
// The result aliases e and m.
//
// Wrapped batches occur only in 5.x, in topics whose queue.type is BatchCQ, where an entire batch
// takes one entry in the consume queue (SendMessageProcessor, PullAPIWrapper.processPullResult). We
// never create such topics, but we may read one that was created elsewhere, and must not mistake a
// batch for a single message. If m.SysFlag.Wrapped() is true, do this:
//
//	body, err := decompressor.Body(&m)
//	for i := 0; len(body) > 0; i++ {
//		entry, body, err = DecodeBatchEntry(body)
//		one := m.Unwrap(i, entry)
//
// As in MessageDecoder.decodeMessage, all fields except the body, flag and properties are inherited
// from the batch, and the offset is the batch's offset plus i. Unlike in Java, the compression and
// batch flags are cleared, because they no longer apply. The result has no CRC. See CheckCRC.
func (m *Message) Unwrap(i int, e BatchEntry) Message {
	one := *m
	one.Flag, one.Body, one.Properties = e.Flag, e.Body, e.Properties
	one.Size, one.BodyCRC = BatchEntrySize(len(e.Body), len(e.Properties)), 0
	one.QueueOffset += int64(i)
	one.SysFlag &^= Compressed | InnerBatch | NeedUnwrap | 7<<compressionBit
	return one
}
