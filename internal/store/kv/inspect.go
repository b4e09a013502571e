package kv

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// ErrDamaged means that Pebble found a corrupt or missing file in an open database.
var ErrDamaged = errors.New("the view is damaged")

// Inspect verifies the checksums of all files of the database in dir, and then passes the database
// to load. If there is no database, it returns nil without calling load. Use IsDamage to classify
// an error. The caller must ensure that nothing writes to dir.
//
// Inspect changes nothing. Open, in contrast, deletes the files that the manifest does not list,
// which are all of them if the manifest has been truncated.
func Inspect(fsys vfs.FS, dir string, load func(db pebble.Reader) error) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	keeper := Keeper{OnFailure: func(error) {}}
	opts := readOnlyOptions(fsys, &keeper)
	db, err := pebble.Open(dir, opts)
	if errors.Is(err, pebble.ErrDBDoesNotExist) && !slices.ContainsFunc(names, isTable) {
		return nil // a crash interrupted its creation
	}
	if err != nil {
		return err
	}
	err = verifyTables(fsys, dir, db, opts.MakeReaderOptions())
	if err == nil {
		err = load(db)
	}
	return errors.Join(err, db.Close(), keeper.Failed())
}

func readOnlyOptions(fsys vfs.FS, keeper *Keeper) *pebble.Options {
	o := &OpenOptions{FS: withoutOptions{fsys}, Locked: true, Files: 100, Failed: keeper.Failed, Fail: keeper.Fail, Warn: func(string) {}}
	opts := o.pebbleOptions()
	opts.ReadOnly, opts.CacheSize = true, 1<<20
	opts.EnsureDefaults()
	return opts
}

func isTable(name string) bool { return strings.HasSuffix(name, ".sst") }

func verifyTables(fsys vfs.FS, dir string, db *pebble.DB, o sstable.ReaderOptions) error {
	levels, err := db.SSTables()
	if err != nil {
		return err
	}
	snap := db.NewSnapshot()
	defer snap.Close() //nolint:errcheck // read-only
	visible := db.Metrics().Snapshots.EarliestSeqNum
	for _, table := range slices.Concat(levels...) {
		// The first entry of a manifest lists the tables, and only the second makes them visible.
		if table.LargestSeqNum >= visible {
			return errors.New("the manifest is incomplete")
		}
		path := fsys.PathJoin(dir, table.BackingSSTNum.String()+".sst")
		if err := withTable(fsys, path, o, (*sstable.Reader).ValidateBlockChecksums); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

func withTable(fsys vfs.FS, path string, o sstable.ReaderOptions, use func(*sstable.Reader) error) error {
	f, err := fsys.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(f)
	if err != nil {
		return errors.Join(err, f.Close())
	}
	r, err := sstable.NewReader(context.Background(), readable, o)
	if err != nil {
		return errors.Join(err, readable.Close())
	}
	return errors.Join(use(r), r.Close())
}

// isOptionsFile reports whether name is the file in which Pebble records its options. Pebble
// rewrites it at every Open and does not need it, but refuses a database if it is corrupt. No data
// should be given up for that reason.
func isOptionsFile(name string) bool { return strings.HasPrefix(name, "OPTIONS-") }

// withoutOptions hides Pebble's options files.
type withoutOptions struct{ vfs.FS }

// List implements vfs.FS.
func (f withoutOptions) List(dir string) ([]string, error) {
	names, err := f.FS.List(dir)
	return slices.DeleteFunc(names, isOptionsFile), err
}

// RemoveOptionsFiles removes the files that Inspect ignores, so that Open accepts every database
// that Inspect does.
func RemoveOptionsFiles(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, name := range names {
		if !isOptionsFile(name) {
			continue
		}
		// A file that is in use can stay, because it is almost certainly intact.
		if err := fsys.Remove(fsys.PathJoin(dir, name)); err != nil && !errno.IsHeld(err) {
			return err
		}
	}
	return err
}
