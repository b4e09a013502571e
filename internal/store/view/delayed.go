package view

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A delayed message is a session that a single Connect change creates, so it needs no record that
// version 0.2 cannot apply. Its will holds the content, and its principal holds the remaining
// fields. No connection ever ends, so no version considers the will due or the session expired.

// DelayedChange returns the change that stores d under the given key. It does not copy the payload.
func DelayedChange(key string, d *store.Delayed) *store.Change {
	m := &d.Message
	b := AppendString(AppendString(nil, d.Publisher), d.User)
	b = binary.AppendVarint(binary.AppendVarint(b, d.Received), m.Expires)
	b = binary.AppendUvarint(binary.AppendUvarint(b, m.Origin), bit(m.Client != "", 1)|bit(m.Will, 2))
	b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(m.PacketID)), m.WillID)
	return &store.Change{Kind: store.Connect, Client: key, Principal: string(b), Expiry: neverExpires, Will: &store.Will{
		ID: store.DelayedWillID, Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Forward: m.Forward,
		// The remaining fields are for version 0.2. A standalone node of that version treats the
		// session as lost when it starts, and a cluster node finishes a dead node's claim.
		Delay: math.MaxUint32, Granted: true, HasExpiry: m.Expires != 0, Expiry: uint32(max(m.Expires-d.Due, 0) / 1000),
	}}
}

// ParseDelayed is the inverse of DelayedChange. If w is nil, the message is spent.
func ParseDelayed(key, principal string, w *store.Will) (*store.Delayed, error) {
	in := Decoder{B: []byte(principal)}
	d := &store.Delayed{Key: key, Publisher: in.String(), User: in.String(), Received: in.Int(), Sequence: store.DelayedSequence(key)}
	_, d.Due, _ = store.SplitDelayedKey(key)
	m := &d.Message
	m.Expires, m.Origin = in.Int(), in.Uint()
	flags := in.Uint()
	m.Will, m.PacketID, m.WillID = flags&2 != 0, in.uint16(), in.Uint()
	if flags&1 != 0 {
		m.Client = d.Publisher
	}
	if in.Err != nil {
		return nil, fmt.Errorf("delayed message %x: %w: %w", key, in.Err, store.ErrCorrupt)
	}
	SetDelayedContent(d, w)
	return d, nil
}

// SetDelayedContent fills in the fields of d that its will holds.
func SetDelayedContent(d *store.Delayed, w *store.Will) {
	d.Spent = w == nil
	if w != nil {
		m := &d.Message
		m.Topic, m.Payload, m.QoS, m.Retain, m.Forward = w.Topic, w.Payload, w.QoS, w.Retain, w.Forward
	}
}

// LoadDelayed returns a delayed message, or nil if it does not exist.
func LoadDelayed(r pebble.Reader, key string) (*store.Delayed, error) {
	if !store.IsDelayedKey(key) {
		return nil, nil
	}
	w, err := read(r, key)
	if err != nil || w == nil {
		return nil, err
	}
	return ParseDelayed(key, w.head.Principal, w.session.Will)
}

// delayedPrefix returns the prefix of the keys of all delayed messages, followed by more.
func delayedPrefix(more ...byte) []byte {
	return append([]byte{keySession, 0, store.DelayedKeyLength, store.DelayedMarker}, more...)
}

// EachDelayed calls f for the messages that q selects, in the order in which they are due, until f
// returns an error. kv.Stop ends the iteration without an error.
func EachDelayed(r pebble.Reader, q store.DelayedQuery, f func(*store.Delayed) error) (err error) {
	first := binary.BigEndian.AppendUint64(nil, uint64(max(q.From, 0)))
	if store.IsDelayedKey(q.After) {
		first = append([]byte(q.After[2:]), math.MaxUint8)
	}
	var lanes []*pebble.Iterator
	defer func() {
		for _, it := range lanes {
			err = errors.Join(err, it.Close())
		}
	}()
	for lane := range byte(store.DelayedLanes) {
		it, err := r.NewIter(&pebble.IterOptions{LowerBound: append(delayedPrefix(lane), first...), UpperBound: delayedPrefix(lane + 1)})
		if err != nil {
			return fmt.Errorf("list delayed messages: %w", err)
		}
		it.First() // Close reports any error
		lanes = append(lanes, it)
	}
	for it := earliestOf(lanes); it != nil; it = earliestOf(lanes) {
		d, err := readDelayed(it)
		if err == nil {
			err = f(d)
		}
		if errors.Is(err, kv.Stop) {
			break
		} else if err != nil {
			return err
		}
	}
	return nil
}

// earliestOf returns the lane whose next message is due first, or nil if all lanes have ended.
func earliestOf(lanes []*pebble.Iterator) (first *pebble.Iterator) {
	const due = 5 // the position of the due time in a key of the view
	for _, it := range lanes {
		if it.Valid() && (first == nil || bytes.Compare(it.Key()[due:], first.Key()[due:]) < 0) {
			first = it
		}
	}
	return first
}

// readDelayed decodes the message at the iterator's position, and advances to the next message.
func readDelayed(it *pebble.Iterator) (*store.Delayed, error) {
	name, _ := splitName(it.Key())
	key, w := string(name), &sessionState{}
	for ; it.Valid(); it.Next() {
		name, part := splitName(it.Key())
		if string(name) != key {
			break
		}
		value, err := it.ValueAndErr()
		if err == nil {
			err = w.decodePart(part, value)
		}
		if err != nil {
			return nil, fmt.Errorf("read delayed message %x: %w", key, err)
		}
	}
	if err := it.Error(); err != nil { // without this check, the message would appear to be spent
		return nil, err
	}
	return ParseDelayed(key, w.head.Principal, w.session.Will)
}

// IncomingState returns what a session has recorded about an incoming QoS 2 packet ID: its pending
// intent, which is zero if there is none, and whether the message is known to be stored.
func IncomingState(r pebble.Reader, client string, id uint16) (pending store.Intent, received bool, err error) {
	// A concurrent change can only move the ID from the first key to the second.
	value, err := kv.Get(r, idKey(client, partPending, id))
	if err != nil {
		return pending, false, err
	}
	if value != nil {
		d := Decoder{B: value}
		pending = d.intent()
	}
	value, err = kv.Get(r, idKey(client, partReceived, id))
	return pending, value != nil, err
}

// delayedHolder returns the user against which the delayed message with a principal counts.
func delayedHolder(principal string) string {
	in := Decoder{B: []byte(principal)}
	d := store.Delayed{Publisher: in.String(), User: in.String()}
	return d.Holder()
}

// earliestDue is the earliest of a possibly empty set of due times.
type earliestDue struct {
	due int64
	ok  bool
}

func (e *earliestDue) note(due int64) {
	if !e.ok || due < e.due {
		*e = earliestDue{due, true}
	}
}

// CountDelayed implements store.Delays.CountDelayed.
func (t *Tally) CountDelayed() (messages, bytes int64) {
	return t.Usage.Delayed.Total(), t.Usage.DelayedBytes.Total()
}

// TakeEarliest implements store.Delays.TakeEarliest.
func (t *Tally) TakeEarliest() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.earliest.ok {
		return math.MaxInt64
	}
	t.earliest.ok = false
	return t.earliest.due
}
