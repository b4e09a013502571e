package store

import (
	"encoding/binary"
	"errors"

	"github.com/cespare/xxhash/v2"
)

// ErrDelayedQuota means that a limit on delayed messages was reached.
var ErrDelayedQuota = errors.New("store: too many delayed messages")

// Delays stores the messages that are published to $delayed/SECONDS/TOPIC until they are due.
//
// Each message is the will of a session of its own, whose client ID is the message's key. It is
// therefore as durable as a session, and Append publishes it exactly once (see
// Delayed.Publication). Such a session is not listed or counted as a client, and PendingWills never
// lists its will.
type Delays interface {
	// Delay makes d durable and then calls done, with the offset -1. It ignores d.Key, and does not
	// use d after it returns. The session fields of d.Message have the same effect as in Append.
	// Delay may block like Append.
	Delay(d *Delayed, done Completion, token uint64)
	// NewSequence returns a function that takes the place of Append for the publications of one
	// topic, and stores them in the order of its calls. If a message stays pending after the call
	// has returned, so do the later ones, with or without an error. The caller must stop after a
	// message that fails during its call, unless the error is ErrTooLarge or ErrTopic. The embedded
	// log keeps the order only within each QoS.
	NewSequence() AppendFunc
	// LoadDelayed returns the message with the given key, or nil if there is none.
	LoadDelayed(key string) (*Delayed, error)
	// EachDelayed calls visit for the messages that q selects, in the order in which they are due,
	// until visit returns false. visit may keep its argument, but must not block.
	EachDelayed(q DelayedQuery, visit func(*Delayed) (more bool)) error
	// CountDelayed returns the number of messages on all nodes, and the sum of their sizes.
	CountDelayed() (messages, bytes int64)
	// TakeEarliest returns the earliest due time of the messages that have been added since the
	// previous call, or math.MaxInt64 if there are none.
	TakeEarliest() int64
	// OwnsPartition reports whether this node should publish partition n of the messages. Two nodes
	// may briefly own the same one, which affects neither the order nor the number of publications.
	OwnsPartition(n int) bool
}

// AppendFunc is the type of Log.Append.
type AppendFunc func(m *Message, done Completion, token uint64)

// DelayedLanes is the number of lanes into which delayed messages are divided by their publisher.
// A lane is part of the stored key, so the number cannot change.
const DelayedLanes = 64

// DelayedQuery selects delayed messages.
type DelayedQuery struct {
	From  int64  // the earliest due time, in Unix milliseconds
	After string // the key of the last message of the previous page; if set, it replaces From
	// Partial accepts a result that may be incomplete, because part of the session log is being
	// read. Otherwise such a query fails with ErrUnavailable.
	Partial bool
}

// Delayed is a message that waits for its due time.
type Delayed struct {
	Key     string
	Message Message // Topic is the topic to publish to, without the $delayed prefix

	Publisher, User string // empty for an operator
	Received, Due   int64  // Unix milliseconds
	Sequence        uint64 // orders the messages that have the same due time, and makes Key unique

	// Spent means that the message has been published or withdrawn, and has lost its content. A
	// Remove change for Key deletes what is left, unless Awaited is set.
	Spent bool
	// Awaited means that the publisher's session does not show yet that the message was stored. A
	// spent message is then the only evidence that keeps a retry from storing it again.
	Awaited bool
	// Unavailable means that this node cannot use the message's part of the session log now, so
	// the other fields may be outdated.
	Unavailable bool
}

// DelayedWillID is the Will.ID of every delayed message.
const DelayedWillID = 1

// Publication returns the message to append in order to publish d.
func (d *Delayed) Publication() *Message {
	m := d.Message
	m.Client, m.PacketID, m.Will, m.WillID = d.Key, 0, true, DelayedWillID
	m.Publisher = NewPublisher(d.Publisher, d.User)
	return &m
}

// Withdrawal returns the message to append in order to discard d.
func (d *Delayed) Withdrawal() *Message {
	return &Message{Client: d.Key, Will: true, WillID: DelayedWillID, Withdrawn: true}
}

// Size returns the number of bytes that d counts toward the limit.
func (d *Delayed) Size() int64 {
	n := len(d.Message.Topic) + len(d.Message.Payload) + len(d.Message.Forward) + len(d.Publisher)
	// Every node must derive the same key from a will, and version 0.3 stores no user for it.
	if !d.Message.Will {
		n += len(d.User)
	}
	return int64(n)
}

// DelayedKeyLength is the length of a key. It consists of DelayedMarker, the lane (1 byte), the due
// time (8), the sequence number (8), the size (4) and a salt (2), all big endian. The keys of a
// lane thus sort by due time.
const DelayedKeyLength = 24

// NewKey returns a key for d. The salt lets a store choose among keys with different hashes.
func (d *Delayed) NewKey(salt uint16) string {
	b := append(make([]byte, 0, DelayedKeyLength), DelayedMarker, byte((xxhash.Sum64String(d.Publisher)>>32)%DelayedLanes))
	b = binary.BigEndian.AppendUint64(b, uint64(d.Due))
	b = binary.BigEndian.AppendUint64(b, d.Sequence)
	b = binary.BigEndian.AppendUint32(b, uint32(d.Size()))
	return string(binary.BigEndian.AppendUint16(b, salt))
}

// DelayedSequence returns the sequence number in a key that satisfies IsDelayedKey.
func DelayedSequence(key string) uint64 { return binary.BigEndian.Uint64([]byte(key[10:18])) }

// SplitDelayedKey returns the other parts of a key that satisfies IsDelayedKey.
func SplitDelayedKey(key string) (lane int, due, size int64) {
	return int(key[1]), int64(binary.BigEndian.Uint64([]byte(key[2:10]))), int64(binary.BigEndian.Uint32([]byte(key[18:22])))
}
