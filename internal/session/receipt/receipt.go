// Package receipt records in the log that a client has acknowledged a message.
//
// A session's cursor cannot prove an acknowledgment, because it also passes the messages that have
// expired, were forbidden or were skipped by an operator. So if the publisher asks for it, the node
// that receives the PUBACK or PUBREC appends a small message, which any node can find with the
// topic index. A lost receipt makes the answer unknown, but never wrong.
package receipt

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// ID identifies a message that has asked for receipts. A position would not do, because a restored
// or truncated log reuses offsets, and RocketMQ may store a message twice. The zero value means
// that there is no ID. Its size lets it fit into the padding of an inflight.Entry.
type ID [6]byte

// A message of the API has no client, so its store.Message.Origin is free to hold a mark in its top
// two bytes, followed by an ID. Every version stores that field, and none shows it to subscribers.
const (
	markShift    = 48
	markPlain    = 0xFFFD
	markReceipts = 0xFFFE
)

// NewOrigin returns a random store.Message.Origin for a message without a publisher.
func NewOrigin(wantsReceipts bool) uint64 {
	var b [8]byte
	for ID(b[2:]) == (ID{}) {
		_, _ = rand.Read(b[2:]) // never fails
	}
	if wantsReceipts {
		return markReceipts<<markShift | binary.BigEndian.Uint64(b[:])
	}
	return markPlain<<markShift | binary.BigEndian.Uint64(b[:])
}

// IsMarked reports whether the origin of rec comes from NewOrigin. A client can choose an ID with
// such a hash, but its messages have a publisher.
func IsMarked(rec *store.Record) bool {
	mark := rec.Origin >> markShift
	return (mark == markPlain || mark == markReceipts) && rec.Publisher.Client == ""
}

// IDOf returns the ID in an origin, or the zero ID if the origin does not ask for receipts.
func IDOf(origin uint64) ID {
	var b [8]byte
	if origin>>markShift == markReceipts {
		binary.BigEndian.PutUint64(b[:], origin)
	}
	return ID(b[2:])
}

// Kind says what a receipt records. It is the receipt's payload. If a delivery has several
// receipts, the one with the highest kind decides.
type Kind byte

// The kinds of receipts.
const (
	None         Kind = 0
	Sent         Kind = '1' // only a cluster needs it, because a node sees its own send windows
	Refused      Kind = '2' // the acknowledgment had a reason code of 0x80 or above
	Acknowledged Kind = '3'
)

// KindOf returns the kind of a receipt, or None if it is of an unknown kind.
func KindOf(rec *store.Record) Kind {
	if len(rec.Payload) != 1 || Kind(rec.Payload[0]) < Sent || Kind(rec.Payload[0]) > Acknowledged {
		return None
	}
	return Kind(rec.Payload[0])
}

// key identifies the deliveries of one message to one client. The hash is cryptographic, so that no
// client can acknowledge for another one.
type key [16]byte

func keyOf(id ID, client string) key {
	var room [128]byte
	sum := sha256.Sum256(append(append(room[:0], id[:]...), client...))
	return key(sum[:len(key{})])
}

// topic uses the first level of carriers, to which clients can neither publish nor subscribe, even
// on a node of version 0.3.
func (k key) topic() string { return fmt.Sprintf("%s%x", store.ReceiptPrefix, k[:]) }

// Topic returns the topic of a client's receipts for a message.
func Topic(id ID, client string) string { return keyOf(id, client).topic() }
