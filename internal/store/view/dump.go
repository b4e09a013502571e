package view

import (
	"encoding/binary"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Dump encodes a whole session for Replace, or returns nil if the session does not exist. If the
// session is connected, its cursor includes the last checkpoint of its run. r must be a snapshot or
// have no concurrent writers.
func Dump(r pebble.Reader, client string) ([]byte, error) {
	w, err := read(r, client)
	if err != nil || w == nil {
		return nil, err
	}
	return w.encode(nil), nil
}

// Replace overwrites the stored session with the output of Dump. An empty dump deletes the session.
// A group keeps its progress if both the old and the new session are members of it. If the dump
// cannot be decoded or is invalid, Replace changes nothing and returns store.ErrCorrupt.
func (t *Txn) Replace(r *Record, client string, dump []byte) error {
	t.rec = r
	if len(dump) == 0 {
		return t.removeSession(client, nil)
	}
	w, err := parseDump(client, dump)
	if err != nil {
		return fmt.Errorf("dump of session %.200q: %w: %w", client, err, store.ErrCorrupt)
	}
	groups := map[string]bool{}
	for i := range w.session.Subscriptions {
		if filter := w.session.Subscriptions[i].Filter; isShared(filter) {
			groups[filter] = true
		}
	}
	if err := t.removeSession(client, groups); err != nil {
		return err
	}
	return t.restore(w)
}

// encode appends the dump of the session to b. It omits the offsets of the session's changes,
// because Replace assigns the offset of its own record.
func (w *sessionState) encode(b []byte) []byte {
	s, p := &w.session, w.progress
	p.at = 0
	b = p.encode(w.head.encode(b))
	b = appendList(b, s.Subscriptions, appendSubscription)
	b = appendList(b, s.Received, appendID)
	b = appendList(b, s.Pending, appendIntent)
	b = AppendPositions(b, s.Sent2)
	b = appendList(b, w.qos2, func(b []byte, e *outgoingQoS2) []byte { return appendMessage(b, &e.Inflight) })
	return AppendWill(b, s.Will)
}

// parseDump is the inverse of encode.
func parseDump(client string, dump []byte) (*sessionState, error) {
	d, w := Decoder{B: dump}, &sessionState{session: store.Session{Client: client}}
	s := &w.session
	w.head.read(&d)
	w.progress.read(&d)
	s.Subscriptions = list(&d, 5, (*Decoder).subscription)
	s.Received = list(&d, 1, (*Decoder).uint16)
	s.Pending = list(&d, 5, (*Decoder).intent)
	s.Sent2 = d.Positions()
	w.qos2 = list(&d, 5, func(d *Decoder) outgoingQoS2 { return outgoingQoS2{Inflight: d.message()} })
	s.Will = d.Will()
	if err := d.end(); err != nil {
		return nil, err
	}
	return w, w.validate()
}

// restore writes a session, with its index entries and group memberships. The previous session must
// already have been removed.
func (t *Txn) restore(w *sessionState) error {
	w.progress.at = t.rec.Offset // only later checkpoints apply
	for i := range w.qos2 {
		w.qos2[i].step = t.step() // keep their order, after all earlier changes
	}
	var err error
	w.keys(func(key, value []byte) {
		if err == nil {
			err = t.Set(key, value)
		}
	})
	if err == nil {
		err = t.putHead(w.session.Client, &w.head)
	}
	if err == nil {
		err = t.joinAll(w)
	}
	t.sessions++
	return err
}

// keys passes every key and value of the session, except for the head, to the set callback. It is
// the inverse of decodePart.
func (w *sessionState) keys(set func(key, value []byte)) {
	client, s := w.session.Client, &w.session
	set(sessionKey(client, partProgress), w.progress.encode(nil))
	for i := range s.Subscriptions {
		set(filterKey(client, s.Subscriptions[i].Filter), appendSubscription(nil, &s.Subscriptions[i]))
	}
	for _, id := range s.Received {
		set(idKey(client, partReceived, id), nil)
	}
	for i := range s.Pending {
		set(idKey(client, partPending, s.Pending[i].PacketID), appendIntent(nil, &s.Pending[i]))
	}
	for _, p := range s.Sent2 {
		set(sent2Key(client, p.Queue), binary.AppendVarint(nil, p.Offset))
	}
	for i := range w.qos2 {
		set(idKey(client, partQoS2, w.qos2[i].PacketID), w.qos2[i].encode(nil))
	}
	if s.Will != nil {
		set(sessionKey(client, partWill), AppendWill(nil, s.Will))
	}
}

// joinAll adds a session to its groups, and records in each group the QoS 2 deliveries that the
// session has in flight.
func (t *Txn) joinAll(w *sessionState) error {
	for i := range w.session.Subscriptions {
		if sub := &w.session.Subscriptions[i]; isShared(sub.Filter) {
			if err := t.join(w.session.Client, sub); err != nil {
				return err
			}
		}
	}
	for i := range w.qos2 {
		in := &w.qos2[i].Inflight
		if in.Group == "" {
			continue
		}
		g, err := t.group(in.Group)
		if err == nil && g != nil && !g.isDone(in.At) {
			err = t.Set(startedKey(in.Group, in.At), nil)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
