package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// Bulk data bypasses Pebble's memtables and compactions. Its keys start with OpenOptions.Bulk, and
// it is written as whole tables, each of which atomically replaces a range of keys. No other table
// spans those keys, so Pebble never rewrites bulk data, and replacing a table frees its space at
// once.

// newTableName is the file in a database's directory that holds the table being written.
const newTableName = "table.tmp"

// spanPolicy is the pebble.SpanPolicyFunc. It ends every table at the edges of the bulk data.
func (o *OpenOptions) spanPolicy(start []byte) (policy pebble.SpanPolicy, end []byte, _ error) {
	// While a snapshot is open, Pebble would put the older values of keys into separate blocks. It
	// holds each 4 KB block in a 32 KB buffer until the table is complete.
	policy.DisableValueSeparationBySuffix = true
	for _, edge := range [][]byte{{o.Bulk}, {o.Bulk + 1}} {
		if o.Bulk != 0 && bytes.Compare(start, edge) < 0 {
			return policy, edge, nil
		}
	}
	return policy, nil, nil
}

// Table collects the new contents of a range of bulk keys. A database can have one at a time.
type Table struct {
	db   *pebble.DB
	o    *OpenOptions
	lock sync.Locker
	w    *sstable.Writer // nil while the table is empty
	Size int64           // the total size of the values
}

// NewTable returns an empty table for db, which was opened with o. The caller must call Discard.
//
// Pebble removes the old keys a moment before the new ones become visible, so a read that begins in
// between finds neither. Replace holds lock during that time, and readers must exclude it while
// they get a key or create an iterator.
func NewTable(db *pebble.DB, o *OpenOptions, lock sync.Locker) *Table {
	return &Table{db: db, o: o, lock: lock}
}

func (o *OpenOptions) newTablePath() string { return o.FS.PathJoin(o.Dir, newTableName) }

// Set adds a key, which must be above the previous one. It may return ErrNoRoom.
func (t *Table) Set(key, value []byte) error {
	if t.w == nil {
		f, err := t.o.FS.Create(t.o.newTablePath(), vfs.WriteCategoryUnspecified)
		if err != nil {
			return tableError(err)
		}
		t.w = sstable.NewWriter(objstorageprovider.NewFileWritable(f), sstable.WriterOptions{TableFormat: t.db.TableFormat()})
	}
	t.Size += int64(len(value))
	return tableError(t.w.Set(key, value))
}

// Replace durably replaces the keys in [start, end) with the contents of t, and empties t. It may
// return ErrNoRoom.
func (t *Table) Replace(start, end []byte) error {
	var paths []string
	if w := t.w; w != nil {
		t.w, t.Size, paths = nil, 0, []string{t.o.newTablePath()}
		if err := w.Close(); err != nil {
			return tableError(err)
		}
	}
	t.lock.Lock()
	_, err := t.db.IngestAndExcise(context.Background(), paths, nil, nil, pebble.KeyRange{Start: start, End: end})
	t.lock.Unlock()
	AwaitRemovals(t.db)
	return errors.Join(tableError(err), t.o.Failed())
}

// Discard removes whatever Replace has not passed to the database.
func (t *Table) Discard() {
	if t.w != nil {
		_ = t.w.Close() // the contents do not matter
	}
	t.w, t.Size = nil, 0
	_ = t.o.FS.Remove(t.o.newTablePath()) // it rarely exists, and the next table overwrites it
}

func tableError(err error) error {
	switch {
	case err == nil:
		return nil
	case errno.IsNoSpace(err):
		return ErrNoRoom
	}
	return fmt.Errorf("write a table: %w", err)
}
