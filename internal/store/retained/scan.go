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
