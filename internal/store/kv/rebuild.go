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

// A view can be built again from its log. So nobody has to remove a directory by hand: OpenOrRebuild begins anew where the files of a view cannot be read, and where
// MarkDamaged said that what they contain cannot.

// damagedMark is a file in the directory of a view that is to be built again.
const damagedMark = "damaged"

// IsDamage says whether a view failed with err because of what is in its files. A disk that is full, or fails, is no reason to build it again.
func IsDamage(err error) bool {
	var disk syscall.Errno
	return err != nil && !errors.Is(err, store.ErrClosed) && (!errors.As(err, &disk) || errors.Is(err, fs.ErrNotExist))
}

// MarkDamaged has the next OpenOrRebuild of dir begin anew.
func MarkDamaged(fsys vfs.FS, dir string) error {
	f, err := fsys.Create(fsys.PathJoin(dir, damagedMark), vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("have the view in %s built again: %w", dir, err)
	}
	return f.Close()
}

// OpenOrRebuild is Open for a view whose keeper builds it again: a damaged one is removed, and begins with nothing. load reads what the keeper needs of it, and may be called
// twice. rebuilt says what was damaged; nil: nothing was.
func OpenOrRebuild(o *OpenOptions, load func(db *pebble.DB) error) (rebuilt, err error) {
	if err := MakeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	lock, err := pebble.LockDirectory(o.Dir, o.FS) // before anything is removed: another process may use it
	if err != nil {
		return nil, fmt.Errorf("open the view in %s: another process uses it: %w", o.Dir, err)
	}
	if _, err := o.FS.Stat(o.FS.PathJoin(o.Dir, damagedMark)); err == nil {
		rebuilt = errors.New("it was damaged when it was used last")
	} else {
		rebuilt = openAndLoad(o, lock, load)
	}
	err = lock.Close()
	if !IsDamage(rebuilt) || o.Failed() != nil {
		return nil, errors.Join(rebuilt, err)
	}
	if err = errors.Join(err, o.FS.RemoveAll(o.Dir)); err != nil {
		return nil, fmt.Errorf("remove the damaged view in %s: %w", o.Dir, err)
	}
	if err := MakeDir(o.FS, o.Dir); err != nil {
		return nil, err
	}
	return rebuilt, openAndLoad(o, nil, load)
}

// openAndLoad closes the database again when load fails.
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
