package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A view can be rebuilt from its log, so an operator never has to delete a corrupt one by hand.
// OpenOrRebuild starts from an empty database if the files cannot be opened, or if MarkDamaged has
// flagged their contents as unreadable.

// damagedMark is the name of a marker file in the directory of a view that must be rebuilt.
const damagedMark = "damaged"

// IsDamage reports whether err was caused by corrupt or missing files of a view. A full or failing
// disk is not a reason to rebuild the view.
func IsDamage(err error) bool {
	var disk syscall.Errno
	return err != nil && !errors.Is(err, store.ErrClosed) && (!errors.As(err, &disk) || errors.Is(err, fs.ErrNotExist))
}

// MarkDamaged makes the next OpenOrRebuild of dir start from an empty database.
func MarkDamaged(fsys vfs.FS, dir string) error {
	f, err := fsys.Create(fsys.PathJoin(dir, damagedMark), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("mark the view in %s for rebuilding: %w", dir, err)
	}
	return f.Close()
}

// OpenOrRebuild opens a view that its owner can rebuild. If the view is corrupt, it is replaced
// with an empty one, and the rebuilt result describes the corruption. The load callback receives
// the database and reads the owner's initial state from it. The callback may be called twice.
func OpenOrRebuild(o *OpenOptions, load func(db *pebble.DB) error) (rebuilt, err error) {
	if err := MakeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	// Lock the directory before deleting anything, because another process may be using it.
	lock, err := pebble.LockDirectory(o.Dir, o.FS)
	if err != nil {
		return nil, fmt.Errorf("open the view in %s: another process is using it: %w", o.Dir, err)
	}
	if _, err := o.FS.Stat(o.FS.PathJoin(o.Dir, damagedMark)); err == nil {
		rebuilt = errors.New("the view was marked as damaged in a previous run")
	} else {
		rebuilt = openAndLoad(o, lock, load)
	}
	err = lock.Close()
	if !IsDamage(rebuilt) || o.Failed() != nil {
		return nil, errors.Join(rebuilt, err)
	}
	err = errors.Join(err, o.FS.RemoveAll(o.Dir))
	if err != nil {
		return nil, fmt.Errorf("remove the damaged view in %s: %w", o.Dir, err)
	}
	if err := MakeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	return rebuilt, openAndLoad(o, nil, load)
}

// openAndLoad opens the database and calls load. It closes the database if load fails.
func openAndLoad(o *OpenOptions, lock *pebble.Lock, load func(db *pebble.DB) error) error {
	db, err := openLocked(o, lock)
	if err != nil {
		return err
	}
	if err := load(db); err != nil {
		return errors.Join(fmt.Errorf("read the view in %s: %w", o.Dir, err), db.Close())
	}
	return nil
}
