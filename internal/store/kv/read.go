// Package kv opens, guards and reads the Pebble databases that hold state derived from a log. They
// have no write-ahead log, because whatever a crash loses is replayed from that log.
package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// AppendValue appends the value of key to b; nil when there is none.
func AppendValue(r pebble.Reader, b, key []byte) ([]byte, error) {
	value, done, err := r.Get(key)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the view: %w", err)
	}
	defer done.Close() //nolint:errcheck // cannot fail
	return append(b, value...), nil
}

// Each is Txn.Each for what is visible to r.
func Each(r pebble.Reader, prefix []byte, f func(key, value []byte) error) error {
	return Range(r, prefix, After(prefix), f)
}

// Range is Each for the keys from the first to before the last.
func Range(r pebble.Reader, first, last []byte, f func(key, value []byte) error) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: first, UpperBound: last})
	if err != nil {
		return fmt.Errorf("read the view: %w", err)
	}
	return Scan(it, f)
}

// Scan calls f for every key of it, as Each does, and closes it.
func Scan(it *pebble.Iterator, f func(key, value []byte) error) error {
	var err error
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = f(it.Key(), value)
		}
	}
	if errors.Is(err, Stop) {
		err = nil
	}
	return errors.Join(err, it.Close())
}

// Stop ends an Each early, without error.
var Stop = errors.New("stop") //nolint:errname,revive,staticcheck // it is no error but to Each

// After is the first key behind all that have this prefix; nil: there is none.
func After(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		if end[i]++; end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}

// Get returns a copy of what r has under key; nil when there is nothing, not nil when it is empty.
func Get(r pebble.Reader, key []byte) ([]byte, error) { return AppendValue(r, []byte{}, key) }

// Counted returns the signed varint that is stored under key, or 0 if there is none.
func Counted(r pebble.Reader, key []byte) (int64, error) {
	value, err := Get(r, key)
	if err != nil || value == nil {
		return 0, err
	}
	n, size := binary.Varint(value)
	if size <= 0 {
		return 0, fmt.Errorf("malformed counter: %w", store.ErrCorrupt)
	}
	return n, nil
}
