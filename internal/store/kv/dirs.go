package kv

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// SyncDir makes the entries of a directory durable.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := fs.OpenDir(dir)
	if err != nil {
		return fmt.Errorf("open directory %s: %w", dir, err)
	}
	if err := d.Sync(); err != nil {
		return errors.Join(fmt.Errorf("sync directory %s: %w", dir, err), d.Close())
	}
	return d.Close()
}

// MakeDir creates dir and its missing parents one level at a time, and syncs each new entry before
// it creates the next. If an earlier call crashed, only the entry of the deepest existing directory
// can be unsynced, so MakeDir starts by syncing that entry.
func MakeDir(fs vfs.FS, dir string) error {
	var missing []string
	for {
		if _, err := fs.Stat(dir); err == nil {
			break
		}
		missing = append(missing, dir)
		if fs.PathDir(dir) == dir {
			break
		}
		dir = fs.PathDir(dir)
	}
	if err := SyncDir(fs, fs.PathDir(dir)); err != nil && !errors.Is(err, os.ErrPermission) {
		// A permission error is ignored, because a long-standing parent directory that belongs to
		// another user may not be readable.
		return err
	}
	for _, d := range slices.Backward(missing) {
		if err := fs.MkdirAll(d, 0o700); err != nil {
			return fmt.Errorf("create directory %s: %w", d, err)
		}
		if err := SyncDir(fs, fs.PathDir(d)); err != nil {
			return err
		}
	}
	return nil
}
