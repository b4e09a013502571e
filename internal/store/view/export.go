package view

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A snapshot copies parts of one view to another. Unlike Dump and Replace, which every node applies,
// the copy must behave exactly like the original, so it consists of the stored values themselves.

// ExportSession appends the stored values of a session. It appends nothing if there is none.
func ExportSession(dst []byte, it *pebble.Iterator, client string) ([]byte, error) {
	prefix := namePrefix(nil, keySession, client)
	it.SetBounds(prefix, kv.After(prefix))
	for ok := it.First(); ok; ok = it.Next() {
		value, err := it.ValueAndErr()
		if err != nil {
			return dst, err
		}
		dst = AppendBytes(AppendBytes(dst, it.Key()[len(prefix):]), value)
	}
	return dst, it.Error()
}

// ImportSession adds an exported session, which the view must not have. If b does not decode, it
// changes nothing and returns store.ErrCorrupt.
func (t *Txn) ImportSession(client string, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	w := &whole{session: store.Session{Client: client}}
	for d := (Decoder{B: b}); len(d.B) > 0; {
		if part, value := d.Bytes(), d.Bytes(); d.Err != nil || w.part(part, value) != nil || tooLong(client) {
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
	if new(checkpoint).read(&d); d.end() != nil {
		return fmt.Errorf("checkpoint: %w", store.ErrCorrupt)
	}
	return t.Set(NumberKey(keyCheckpoint, run, ""), b)
}

// EachExact calls f for the QoS 2 deliveries of all groups that have begun.
func EachExact(r pebble.Reader, f func(filter string, at store.Position)) error {
	return kv.Each(r, []byte{keyGroup}, func(key, _ []byte) error {
		if filter, rest := splitName(key); len(rest) > 0 && rest[0] == partExact {
			if at, ok := splitExact(rest[1:]); ok {
				f(string(filter), at)
			}
		}
		return nil
	})
}

// ImportExact notes that a QoS 2 delivery of a group has begun, if the group has members.
func (t *Txn) ImportExact(filter string, at store.Position) error {
	return t.begun("", &store.Inflight{Group: filter, At: at})
}
