package retained

import (
	"encoding/binary"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The layout of a record's fixed-size header.
const (
	version = 1

	flagQoS       byte = 3
	flagRewritten byte = 4

	atFlags    = 1
	atQueue    = 2
	atOffset   = 10
	atOrigin   = 18
	headerSize = 26
)

// record is a decoded record. Its Payload aliases the buffer passed to decode.
type record struct {
	store.Record
	time      int64 // when the message was published, in Unix milliseconds
	rewritten bool
}

// SizeOf returns an upper bound on the size of m's record, in bytes.
func SizeOf(m *store.Message) int {
	return headerSize + 4*binary.MaxVarintLen64 + len(m.Topic) + len(m.Forward) + len(m.Payload)
}

// AppendRecord appends the record for m to b. now is the publish time in Unix milliseconds. Call
// SetPosition once the message's position is known.
func AppendRecord(b []byte, m *store.Message, now int64) []byte {
	b = append(b, version, m.QoS&flagQoS)
	b = append(b, make([]byte, atOrigin-atQueue)...)
	b = binary.BigEndian.AppendUint64(b, m.Origin)
	b = binary.AppendVarint(b, m.Expires)
	b = binary.AppendVarint(b, now)
	b = view.AppendString(b, m.Topic)
	b = view.AppendBytes(b, m.Forward)
	return append(b, m.Payload...)
}

// SetPosition writes the message's position into an encoded record.
func SetPosition(rec []byte, at store.Position) {
	binary.BigEndian.PutUint64(rec[atQueue:], uint64(at.Queue))
	binary.BigEndian.PutUint64(rec[atOffset:], uint64(at.Offset))
}

// decode decodes a record from b.
func (r *record) decode(b []byte) error {
	if len(b) < headerSize || b[0] != version {
		return fmt.Errorf("record of %d bytes is too short or has an unknown version: %w", len(b), store.ErrCorrupt)
	}
	r.QoS, r.rewritten, r.Retain = b[atFlags]&flagQoS, b[atFlags]&flagRewritten != 0, true
	r.Queue = store.Queue(binary.BigEndian.Uint64(b[atQueue:]))
	r.Offset = int64(binary.BigEndian.Uint64(b[atOffset:]))
	r.Origin = binary.BigEndian.Uint64(b[atOrigin:])
	d := view.Decoder{B: b[headerSize:]}
	r.Expires, r.time, r.Topic, r.Forward = d.Int(), d.Int(), d.String(), d.Bytes()
	if d.Err != nil {
		return fmt.Errorf("%w: %w", d.Err, store.ErrCorrupt)
	}
	if len(d.B) > 0 {
		r.Payload = d.B[:len(d.B):len(d.B)]
	}
	return nil
}

// TopicOf returns the topic of an encoded record that the view has returned.
func TopicOf(rec []byte) string {
	var r record
	if err := r.decode(rec); err != nil {
		return "" // unreachable, because the view has already decoded the record
	}
	return r.Topic
}
