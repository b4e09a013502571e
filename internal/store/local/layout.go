package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// The entries of a store's directory.
const (
	LogDir   = "log"
	ViewDir  = "view"
	LockFile = "LOCK"

	indexDir          = "index"
	keptIndexDir      = "index-kept"
	ballastDir        = "ballast"
	probeFile         = "probe.tmp"
	snapshotDir       = "snapshot.tmp"
	damagedViewPrefix = "view.damaged-"
	damagedDir        = "damaged"
	unreadableDir     = "unreadable"
	newViewDir        = "view.new"
	oldViewDir        = "view.old"
)

// asideTimeFormat is the time in the name of a directory that has been set aside.
const asideTimeFormat = "20060102T150405.000Z"

// Owns reports whether the store manages the entry of its directory that has the given name. A
// Snapshot contains everything that is needed from those entries.
func Owns(name string) bool {
	switch name {
	case LogDir, ViewDir, LockFile, ballastDir, probeFile, snapshotDir, damagedDir, unreadableDir, newViewDir, oldViewDir,
		indexDir, keptIndexDir:
		return true
	}
	return strings.HasPrefix(name, damagedViewPrefix)
}

// removeLeftover removes a directory that only takes up space. A file in it that is in use or
// damaged stays behind, because it must not keep the store from starting.
func removeLeftover(fsys vfs.FS, dir string) error {
	if err := fsys.RemoveAll(dir); !errno.IsHeld(err) && !errno.IsCorrupt(err) {
		return err
	}
	return nil
}

// ErrInUse means that a directory is locked.
var ErrInUse = errors.New("another process is using this directory")

// LockDir keeps other processes from using a data directory until the result is closed.
func LockDir(dir string) (io.Closer, error) { return lockDir(vfs.Default, dir) }

func lockDir(fsys vfs.FS, dir string) (io.Closer, error) {
	path := fsys.PathJoin(dir, LockFile)
	lock, err := fsys.Lock(path)
	var open *fs.PathError
	switch {
	case err == nil:
		return lock, nil
	// On Windows, opening and locking are one call, whose errors are bare numbers.
	case errors.As(err, &open), errors.As(err, new(syscall.Errno)) && !errno.IsLocked(err):
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	return nil, fmt.Errorf("lock %s: %w; %w: stop it or choose another directory", path, err, ErrInUse)
}
