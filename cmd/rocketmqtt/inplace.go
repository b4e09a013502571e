package main

import (
	"errors"
	"io"
	"os"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

// Commands replace a file by renaming a new one. That is impossible for a single file that is
// mounted into a container, and in a directory that the user cannot write. Such a file is
// overwritten in place instead, which is not atomic.

// mustWriteInPlace reports whether the file at path exists, and err means that it cannot be
// replaced by another file.
func mustWriteInPlace(path string, err error) bool {
	_, missing := os.Stat(path)
	return missing == nil && (errno.IsHeld(err) || errno.IsReadOnly(err) || errno.IsNameTooLong(err))
}

// writeInPlace overwrites an existing file. It truncates the file last, so that a full disk cannot
// leave it empty.
func writeInPlace(path string, content io.Reader) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0) //nolint:gosec // the operator chose the path
	if err != nil {
		return err
	}
	if _, err := io.Copy(f, content); err != nil {
		return errors.Join(err, f.Close())
	}
	return finishInPlace(f)
}

// finishInPlace removes the old contents after the current position, and syncs and closes f.
func finishInPlace(f *os.File) error {
	size, err := f.Seek(0, io.SeekCurrent)
	if err == nil {
		err = f.Truncate(size)
	}
	return errors.Join(err, f.Sync(), f.Close())
}
