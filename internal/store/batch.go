package store

import (
	"bytes"
	"strings"
)

// BatchLog is implemented by a Log that takes several messages at a lower cost than one at a time.
type BatchLog interface {
	// AppendBatch is Log.Append for the first n of the messages, which must all have the same QoS
	// and publisher. n is at least 1, and no message follows one that was refused during the call.
	// The tokens of the messages count up from the given one.
	AppendBatch(messages []Message, done BatchCompletion, token uint64) (n int)
}

// BatchCompletion is the Completion for BatchLog.AppendBatch.
type BatchCompletion interface {
	Completion
	// AppendedBatch replaces the calls to Appended for n stored messages with consecutive tokens
	// and offsets.
	AppendedBatch(token uint64, first Position, n int)
}

// MaxLentPayload is the size of the largest payload that a store may lend to the sink. See
// Events.Records.
const MaxLentPayload = 4 << 10

// Keep returns a copy of r that stays valid after the sink has returned.
func (r *Record) Keep() Record {
	if r.QoS < 2 && len(r.Payload) <= MaxLentPayload {
		return r.Clone()
	}
	return *r
}

// Clone returns a copy of r that shares no memory with it. Unlike the result of Keep, it never
// keeps the buffer of a whole page or batch alive.
func (r *Record) Clone() Record {
	c := *r
	c.Topic, c.Publisher = strings.Clone(r.Topic), r.Publisher.Clone()
	c.Payload, c.Forward = bytes.Clone(r.Payload), bytes.Clone(r.Forward)
	return c
}
