// Package kv opens, protects and reads the Pebble databases that hold state derived from a log.
// They have no write-ahead log, because any updates that a crash loses are replayed from that log.
package kv

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// AppendValue appends the value of key to b. It returns nil if the key does not exist.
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

// Each calls f for every key with the given prefix, in order, until f returns an error. Stop ends
// the iteration without an error. The slices are valid only during the call.
func Each(r pebble.Reader, prefix []byte, f func(key, value []byte) error) error {
	return Range(r, prefix, PrefixEnd(prefix), f)
}

// Range is like Each, for the keys in [first, last).
func Range(r pebble.Reader, first, last []byte, f func(key, value []byte) error) error {
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: first, UpperBound: last})
	if err != nil {
		return fmt.Errorf("read the view: %w", err)
	}
	return Scan(it, f)
}

// Scan is like Each, for the keys of an iterator. It closes the iterator.
func Scan(it *pebble.Iterator, f func(key, value []byte) error) error {
	var err error
	var pacer memory.Pacer // Pebble allocates each block that it reads
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		value, err = it.ValueAndErr()
		if err == nil {
			pacer.Add(len(it.Key()) + len(value))
			err = f(it.Key(), value)
		}
	}
	if errors.Is(err, Stop) {
		err = nil
	}
	return errors.Join(err, it.Close())
}

// Stop can be returned by the callback of Each, Range or Scan to end the iteration without an
// error.
var Stop = errors.New("stop") //nolint:errname,revive,staticcheck // a sentinel, not a real error

// PrefixEnd returns the smallest key that sorts after all keys with the given prefix, or nil if
// there is none.
func PrefixEnd(prefix []byte) []byte {
	end := bytes.Clone(prefix)
	for i := len(end) - 1; i >= 0; i-- {
		end[i]++
		if end[i] != 0 {
			return end[:i+1]
		}
	}
	return nil
}

// Get returns a copy of the value of key. It returns nil if the key does not exist, and a non-nil
// slice if the value is empty.
func Get(r pebble.Reader, key []byte) ([]byte, error) { return AppendValue(r, []byte{}, key) }

// ReadCounter returns the signed varint that is stored under key, or 0 if the key does not exist.
func ReadCounter(r pebble.Reader, key []byte) (int64, error) {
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
