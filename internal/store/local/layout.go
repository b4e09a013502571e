package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// The entries of a store's directory.
const (
	LogDir   = "log"
	ViewDir  = "view"
	LockFile = "LOCK"

	ballastDir        = "ballast"
	probeFile         = "probe.tmp"
	snapshotDir       = "snapshot.tmp"
	damagedViewPrefix = "view.damaged-"
	damagedDir        = "damaged"
	newViewDir        = "view.new"
	oldViewDir        = "view.old"
)

// Owns reports whether the store manages the entry of its directory that has the given name. A
// Snapshot contains everything that is needed from those entries.
func Owns(name string) bool {
	switch name {
	case LogDir, ViewDir, LockFile, ballastDir, probeFile, snapshotDir, damagedDir, newViewDir, oldViewDir, "index", "index-kept":
		return true
	}
	return strings.HasPrefix(name, damagedViewPrefix)
}

func (s *Store) path(name string) string { return s.opts.FS.PathJoin(s.opts.Dir, name) }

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
	case errors.As(err, &open), errors.Is(err, syscall.ENOLCK):
		return nil, fmt.Errorf("lock the data directory: %w", err)
	}
	return nil, fmt.Errorf("lock %s: %w; %w: stop it or choose another directory", path, err, ErrInUse)
}
