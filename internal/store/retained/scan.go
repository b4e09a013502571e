package retained

import (
	"bytes"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Limits for one call to scanEntries: the number and total size of the entries that it returns, and
// the number of entries that it examines for a background task.
const (
	maxScanEntries = 1000
	maxScanBytes   = 4 << 20
	maxScanSteps   = 100_000
)

// scanEntries returns a batch of entries of one kind for which the want callback returns true. It
// starts at the given key and examines at most limit entries. next is the key at which to continue,
// or nil at the end.
func scanEntries(r pebble.Reader, from []byte, kind byte, limit int, want func(e *entry) bool) (batch []*entry, next []byte, err error) {
	steps, size := 0, 0
	err = kv.Range(r, from, []byte{kind + 1}, func(key, value []byte) error {
		steps++
		if steps > limit || len(batch) == maxScanEntries || size >= maxScanBytes {
			next = bytes.Clone(key)
			return kv.Stop
		}
		var e entry
		if err := e.decode(value); err != nil {
			return err
		}
		if !want(&e) {
			return nil
		}
		kept := new(entry)
		size += len(value)
		batch = append(batch, kept)
		return kept.decode(bytes.Clone(value))
	})
	return batch, next, err
}

// visit calls f for every entry and its queue. The entry is valid only during the call. Entries
// that change in the meantime may be missed.
func (v *View) visit(f func(q int, e *entry)) error {
	done, err := v.keeper.Use()
	if err != nil {
		return err
	}
	defer done()

	for _, kind := range []byte{keyRetained, keyTombstone} {
		for from := []byte{kind}; from != nil && err == nil; {
			_, from, err = scanEntries(v.db, from, kind, maxScanSteps, func(e *entry) bool {
				f(v.QueueOf(e.rec.Topic), e)
				return false
			})
		}
	}
	return err
}
