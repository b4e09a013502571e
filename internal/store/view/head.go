package view

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Head holds the scalar fields of a session, that is, everything but its subscriptions, cursor and
// messages.
type Head struct {
	Principal string
	Expiry    uint32 // session expiry interval in seconds
	// ExpiresAt is when the session expires, in Unix milliseconds. It is 0 if the session never
	// expires or its connection is not known to have ended.
	ExpiresAt int64
	// WillDue is when the will is due, in Unix milliseconds. It is 0 if there is no will or the
	// connection is not known to have ended.
	WillDue   int64
	Connected bool  // no Detach has followed the last Connect
	Stopped   bool  // the last Detach had store.Change.Stops set
	Run       int64 // the run in which the client last connected
	Created   int64 // Unix milliseconds
}

func (h *Head) encode(b []byte) []byte {
	b = binary.AppendUvarint(b, bit(h.Connected, 1)|bit(h.Stopped, 2))
	b = binary.AppendUvarint(b, uint64(h.Expiry))
	b = binary.AppendVarint(b, h.ExpiresAt)
	b = binary.AppendVarint(b, h.WillDue)
	b = binary.AppendVarint(b, h.Run)
	b = binary.AppendVarint(b, h.Created)
	return AppendString(b, h.Principal)
}

func (h *Head) read(d *Decoder) {
	f := d.Uint()
	h.Connected, h.Stopped = f&1 != 0, f&2 != 0
	h.Expiry = d.uint32()
	h.ExpiresAt, h.WillDue, h.Run, h.Created = d.Int(), d.Int(), d.Int(), d.Int()
	h.Principal = d.String()
}

// headCache caches the last Head that a transaction used. One entry is enough, because a change
// looks up its session several times and lookups of the same session are usually consecutive.
type headCache struct {
	valid  bool
	client string
	exists bool // the session exists
	head   Head
}

// Head returns a copy of a session's Head, or nil if the session does not exist.
func (t *Txn) Head(client string) (*Head, error) {
	l := &t.lastHead
	if !l.valid || l.client != client {
		value, err := t.Get(sessionKey(client, partHead))
		if err != nil {
			return nil, err
		}
		*l = headCache{client: client, exists: value != nil}
		if l.exists {
			d := Decoder{B: value}
			l.head.read(&d)
			if err := d.end(); err != nil {
				return nil, err
			}
		}
		l.valid = true
	}
	if !l.exists {
		return nil, nil
	}
	h := l.head
	return &h, nil
}

// MarkAbsent tells the transaction that the client has no session. This saves a lookup, and lookups
// of missing keys are the most expensive ones.
func (t *Txn) MarkAbsent(client string) { t.lastHead = headCache{valid: true, client: client} }

// putHead writes a session's Head and adds the session to the indexes. unindex removes it from
// them.
func (t *Txn) putHead(client string, h *Head) error {
	old, err := t.Head(client) // cached, because the caller has just read or removed the session
	if err != nil {
		return err
	}
	t.tally.add(client, old, -1)
	t.tally.add(client, h, 1)
	for _, e := range h.indexEntries() {
		if store.IsDelayedKey(client) { // it has no connection that a restart could end
			break
		}
		if err := t.Set(NumberKey(e.letter, e.n, client), nil); err != nil {
			return err
		}
	}
	t.lastHead = headCache{valid: true, client: client, exists: true, head: *h}
	return t.Set(sessionKey(client, partHead), h.encode(nil))
}

// unindex removes a session from the indexes, and clears the connection state and the deadlines in
// h.
func (t *Txn) unindex(client string, h *Head) error {
	for _, e := range h.indexEntries() {
		if err := t.Delete(NumberKey(e.letter, e.n, client)); err != nil {
			return err
		}
	}
	h.Connected, h.ExpiresAt, h.WillDue = false, 0, 0
	return nil
}

// indexEntry is a session's entry in one of the indexes.
type indexEntry struct {
	letter byte
	n      int64
}

// indexEntries lists the session's entries in the connection, expiry and will indexes.
func (h *Head) indexEntries() (list []indexEntry) {
	if h.Connected {
		list = append(list, indexEntry{keyConnected, h.Run})
	}
	if h.ExpiresAt != 0 {
		list = append(list, indexEntry{keyExpiry, h.ExpiresAt})
	}
	if h.WillDue != 0 {
		list = append(list, indexEntry{keyWill, h.WillDue})
	}
	return list
}
