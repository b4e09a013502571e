package kv

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// AnchorInterval is how often a store checks its anchors.
const AnchorInterval = time.Second

// ErrFileGone means that a file in use is no longer at its path.
var ErrFileGone = errors.New("was deleted, moved or replaced while the broker was running")

// Anchor detects when a path no longer refers to the same file. The process must hold the file or
// directory open, so that the file system cannot reuse its inode. A nil Anchor detects nothing.
type Anchor struct {
	path string
	file os.FileInfo
}

// NewAnchor records the identity of the file at path. It returns nil unless fsys is the operating
// system's file system.
func NewAnchor(fsys vfs.FS, path string) *Anchor {
	if fsys != vfs.Default {
		return nil
	}
	file, _ := os.Stat(path) // if the file is already gone, Check reports that
	return &Anchor{path: path, file: file}
}

// Check returns ErrFileGone if the file is gone. It ignores other errors, which may be temporary.
func (a *Anchor) Check() error {
	if a == nil {
		return nil
	}
	now, err := os.Stat(a.path)
	missing := errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ESTALE)
	if missing || (err == nil && a.file != nil && !os.SameFile(a.file, now)) {
		return fmt.Errorf("%s %w", a.path, ErrFileGone)
	}
	return nil
}
