//go:build unix

package main

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// keepOwner gives f the owner and group of the file that it replaces, so that the broker can still
// read the file after root has changed it.
func keepOwner(f *os.File, old fs.FileInfo) error {
	was, ok := old.Sys().(*syscall.Stat_t)
	now, err := f.Stat()
	if err != nil || !ok {
		return err
	}
	if is, ok := now.Sys().(*syscall.Stat_t); ok && is.Uid == was.Uid && is.Gid == was.Gid {
		return nil
	}
	return f.Chown(int(was.Uid), int(was.Gid))
}

// shareWithService makes a new file readable by the service if root creates it. Files that other
// users create stay private.
func shareWithService(f *os.File) error {
	group, err := user.LookupGroup(serviceName)
	if os.Geteuid() != 0 || err != nil {
		return nil
	}
	gid, err := strconv.Atoi(group.Gid)
	if err != nil {
		return err
	}
	return errors.Join(f.Chown(0, gid), f.Chmod(0o640))
}

// lockForUpdate waits until no other process is updating the file. It locks the directory, because
// the file may not exist yet, and is replaced by the update.
func lockForUpdate(path string) (unlock func(), err error) {
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		err = syscall.Flock(int(dir.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return func() { _ = dir.Close() }, nil
}

func isOwnedByRoot(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Uid == 0
}

// createDirFor makes sure that dir exists and belongs to the named user, if root runs the command.
// It leaves a directory alone that has another owner than root, or that holds any data.
func createDirFor(name, dir string) error {
	if os.Geteuid() != 0 || name == "" {
		return nil
	}
	to, err := findAccount(name)
	if err != nil {
		return err
	}
	return to.createDir(dir)
}

func (a *account) createDir(dir string) error {
	info, err := os.Lstat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		if _, err := os.Stat(filepath.Dir(dir)); err != nil {
			if err := a.createDir(filepath.Dir(dir)); err != nil {
				return err
			}
		}
		if err := os.Mkdir(dir, 0o750); err != nil {
			return err
		}
	case err != nil:
		return err
	case !info.IsDir() || !isOwnedByRoot(info) || !isUnused(dir):
		return nil
	}
	return os.Lchown(dir, a.uid, a.gid)
}

// isUnused reports whether dir is empty, like the mount point of a new disk.
func isUnused(dir string) bool {
	entries, err := os.ReadDir(dir)
	return err == nil && (len(entries) == 0 || (len(entries) == 1 && entries[0].Name() == "lost+found"))
}

// groupOf returns the group that a service runs with, or -1 if it is unknown. group may be empty.
func groupOf(name, group string) (gid int) {
	if g, err := user.LookupGroup(group); err == nil {
		if gid, err := strconv.Atoi(g.Gid); err == nil {
			return gid
		}
	}
	if a, err := findAccount(name); err == nil {
		return a.gid
	}
	return -1
}

// groupOfOwner returns the group of a directory that another user than root owns, or else -1.
func groupOfOwner(dir string) (gid int) {
	if info, err := os.Stat(dir); err == nil {
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && stat.Uid != 0 {
			return int(stat.Gid)
		}
	}
	return -1
}
