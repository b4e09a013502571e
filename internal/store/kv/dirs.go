package kv

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// directory is an open directory. Some file systems have no operation for syncing one, such as
// squashfs and the shared folders of some virtual machines. Their refusal is no failed write.
type directory struct{ vfs.File }

func openDir(fs vfs.FS, path string) (vfs.File, error) {
	d, err := fs.OpenDir(path)
	if err != nil {
		return nil, err
	}
	return directory{d}, nil
}

// Sync implements vfs.File.
func (d directory) Sync() error {
	err := d.File.Sync()
	if errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// SyncDir makes the entries of a directory durable, if the file system has a way to do so.
func SyncDir(fs vfs.FS, dir string) error {
	d, err := openDir(fs, dir)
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
	// A long-standing parent may belong to another user, or to a read-only file system on which dir
	// is mounted. No earlier call can have added an entry to it.
	if err := SyncDir(fs, fs.PathDir(dir)); err != nil && !errors.Is(err, os.ErrPermission) && !errno.IsReadOnly(err) {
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
