//go:build !unix

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"
)

// keepOwner does nothing on systems where files inherit their permissions from the directory.
func keepOwner(*os.File, fs.FileInfo) error { return nil }

func shareWithService(*os.File) error { return nil }

// lockForUpdate waits until no other process is updating the file. It uses a separate lock file.
func lockForUpdate(path string) (unlock func(), err error) {
	lock := path + ".lock"
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		var f *os.File
		f, err = os.OpenFile(lock, os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			_ = f.Close()
			return func() { _ = os.Remove(lock) }, nil
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("%w; if no other passwd command is running, delete that file", err)
}

func isOwnedByRoot(fs.FileInfo) bool { return false }

func createDirFor(_, _ string) error { return nil }

func groupOf(_, _ string) (gid int) { return -1 }

func groupOfOwner(string) (gid int) { return -1 }
