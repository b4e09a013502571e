// Package view materializes the session log in Pebble. It applies changes (store.Change) in order,
// and assembles sessions and groups from the resulting keys. A view can be rebuilt from its session
// log at any time. The caller keeps track of how much of the log has been applied.
package view

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Record identifies the session log record that a change belongs to. The changes for one client are
// applied in offset order.
type Record struct {
	Offset int64
	Time   int64 // when it was stored, in Unix milliseconds
	Run    int64 // the run (one process lifetime of a node) that wrote it
}

// Entry is a raw record of a log from which a view is built.
type Entry struct {
	// Offset is higher than the previous entry's offset, or equal to it if one log message holds
	// both entries.
	Offset int64
	Time   int64 // when it was stored, in Unix milliseconds
	Born   int64 // when it was sent, by its writer's system clock; 0 if that is unknown
	Data   []byte
	// Annotation is optional data about the record, which version 0.3 neither reads nor
	// writes.
	Annotation []byte
}

// RefreshCutoff specifies which records of a queue must be rewritten because the log is about to
// delete them. Times are in Unix milliseconds.
type RefreshCutoff struct {
	// Records stored before this time are rewritten by the node that is responsible for them.
	Before int64
	// Records stored before this time have already been deleted from the log. The responsible node
	// may have started later and never seen them, so every node that has read such a record
	// rewrites it.
	Dropped int64
}

// Txn is a transaction on a view. Apply commits its writes atomically, and its reads see its own
// writes. A Txn is not safe for concurrent use.
//
// Several transactions may run concurrently if they concern different clients. They must then share
// a Groups lock, because a group can have members in more than one of them.
type Txn struct {
	// Groups is held from the first read of a group until the writes are committed. It may be nil
	// if there are no concurrent transactions.
	Groups sync.Locker
	locked bool // the Groups lock is held

	db       *pebble.DB
	b        *pebble.Batch // nil until the first write
	rec      *Record       // the record being applied
	lastStep step
	sessions int64
	tally    tallyDelta
	buf      []byte    // buffer for the result of Get
	lastHead headCache // see Head
}

// Begin starts a transaction. The caller must Close it.
func Begin(db *pebble.DB) *Txn { return &Txn{db: db, buf: make([]byte, 0, 64)} }

// Reset is Begin for a Txn that is zero or closed. It reuses a small buffer.
func (t *Txn) Reset(db *pebble.DB) {
	buf := t.buf
	if buf == nil || cap(buf) > 4096 {
		buf = make([]byte, 0, 64)
	}
	*t = Txn{db: db, buf: buf}
}

// Close releases the transaction and discards any writes that were not applied.
func (t *Txn) Close() {
	defer t.unlockGroups()
	if t.b != nil {
		t.b.Close() //nolint:errcheck // only frees memory
		t.b = nil
	}
}

// Empty reports whether there is nothing to apply.
func (t *Txn) Empty() bool { return t.b == nil }

// Sessions returns the net number of sessions that the transaction has added.
func (t *Txn) Sessions() int64 { return t.sessions }

func (t *Txn) lockGroups() {
	if t.Groups != nil && !t.locked {
		t.Groups.Lock()
		t.locked = true
	}
}

func (t *Txn) unlockGroups() {
	if t.locked {
		t.locked = false
		t.Groups.Unlock()
	}
}

// Apply commits the writes so far, without a sync. The transaction remains usable.
func (t *Txn) Apply() error {
	defer t.unlockGroups()
	if t.b == nil {
		return nil
	}
	if err := t.b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("commit to the view: %w", err)
	}
	t.b.Close() //nolint:errcheck // already committed
	t.b = nil
	return nil
}

// Batch returns the transaction's Pebble batch, creating it if necessary. After the call, Empty is
// false even if nothing has been written.
func (t *Txn) Batch() *pebble.Batch {
	if t.b == nil {
		t.b = t.db.NewIndexedBatch()
	}
	return t.b
}

// Set sets the value of a key. Callers may use any key prefix that this package does not (see
// keys.go).
func (t *Txn) Set(key, value []byte) error { return t.Batch().Set(key, value, nil) }

// Delete removes a key.
func (t *Txn) Delete(key []byte) error { return t.Batch().Delete(key, nil) }

// Get returns the value of key, which is valid until the next Get. It returns nil if the key does
// not exist, and a non-nil slice if the value is empty.
func (t *Txn) Get(key []byte) ([]byte, error) {
	value, err := kv.AppendValue(t.reader(), t.buf[:0], key)
	if value != nil {
		t.buf = value
	}
	return value, err
}

// reader returns the batch if there is one, and otherwise the database, so that reads do not create
// a batch.
func (t *Txn) reader() pebble.Reader {
	if t.b != nil {
		return t.b
	}
	return t.db
}

// Has reports whether key exists.
func (t *Txn) Has(key []byte) (bool, error) {
	value, err := t.Get(key)
	return value != nil, err
}

// Each calls f for every key with the given prefix, in order, until f returns an error. kv.Stop
// ends the iteration without an error. The slices are valid only during the call, and f must not
// write to the transaction.
func (t *Txn) Each(prefix []byte, f func(key, value []byte) error) error {
	return kv.Each(t.reader(), prefix, f)
}

// DeleteAll deletes every key with the given prefix. It deletes them individually, because there
// are few and range deletions slow down every reader.
func (t *Txn) DeleteAll(prefix []byte) error {
	var keys [][]byte
	err := t.Each(prefix, func(key, _ []byte) error {
		keys = append(keys, bytes.Clone(key))
		return nil
	})
	for _, key := range keys {
		if err == nil {
			err = t.Delete(key)
		}
	}
	return err
}

// Count adds n to the counter stored under key, and deletes the key when the counter drops to zero.
func (t *Txn) Count(key []byte, n int64) error {
	value, err := t.Get(key)
	if err != nil {
		return err
	}
	if value != nil {
		d := Decoder{B: value}
		n += d.Int()
	}
	if n <= 0 {
		return t.Delete(key)
	}
	return t.Set(key, binary.AppendVarint(nil, n))
}
