package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// The functions in this file copy parts of one view to another for a snapshot. They copy the stored
// values verbatim, because a view that is loaded from a snapshot must behave exactly like the
// original. In contrast, Dump and Replace may normalize a session, because every node applies the
// same dump.

// ExportSession appends the stored values of a session to dst. It appends nothing if the session
// does not exist.
func ExportSession(dst []byte, it *pebble.Iterator, client string) ([]byte, error) {
	prefix := namePrefix(nil, keySession, client)
	it.SetBounds(prefix, kv.PrefixEnd(prefix))
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return dst, err
		}
		dst = AppendBytes(AppendBytes(dst, it.Key()[len(prefix):]), value)
	}
	return dst, it.Error()
}

// ImportSession adds an exported session, which must not exist in the view yet. If b cannot be
// decoded, it changes nothing and returns store.ErrCorrupt.
func (t *Txn) ImportSession(client string, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	w := &sessionState{session: store.Session{Client: client}}
	for d := (Decoder{B: b}); len(d.B) > 0; {
		if part, value := d.Bytes(), d.Bytes(); d.Err != nil || w.decodePart(part, value) != nil || tooLong(client) {
			return fmt.Errorf("session %.200q: %w", client, store.ErrCorrupt)
		}
	}
	prefix := namePrefix(nil, keySession, client)
	for d := (Decoder{B: b}); len(d.B) > 0; {
		if part, value := d.Bytes(), d.Bytes(); part[0] != partHead {
			if err := t.Set(append(prefix, part...), value); err != nil {
				return err
			}
		}
	}
	t.sessions++
	t.MarkAbsent(client)
	if err := t.putHead(client, &w.head); err != nil {
		return err
	}
	return t.joinAll(w)
}

// ExportCheckpoint returns the stored checkpoint of a run, or nil.
func ExportCheckpoint(r pebble.Reader, run int64) ([]byte, error) {
	return kv.Get(r, NumberKey(keyCheckpoint, run, ""))
}

// ImportCheckpoint is the inverse of ExportCheckpoint.
func (t *Txn) ImportCheckpoint(run int64, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	d := Decoder{B: b}
	new(checkpoint).read(&d)
	if d.end() != nil {
		return fmt.Errorf("checkpoint: %w", store.ErrCorrupt)
	}
	return t.Set(NumberKey(keyCheckpoint, run, ""), b)
}

// EachQoS2Started calls f for every started QoS 2 delivery of every group.
func EachQoS2Started(r pebble.Reader, f func(filter string, at store.Position)) error {
	return kv.Each(r, []byte{keyGroup}, func(key, _ []byte) error {
		if filter, rest := splitName(key); len(rest) > 0 && rest[0] == partStarted {
			if at, ok := parseStartedPosition(rest[1:]); ok {
				f(string(filter), at)
			}
		}
		return nil
	})
}

// ImportQoS2Started records that a group's QoS 2 delivery has started. It does nothing if the group
// has no members.
func (t *Txn) ImportQoS2Started(filter string, at store.Position) error {
	return t.markStarted("", &store.Inflight{Group: filter, At: at})
}
