package kv

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
)

const (
	// WindowSize is the size of one read of a Window.
	WindowSize = 128 << 10
	// DiskBlock is the unit in which a disk loses data.
	DiskBlock = 4096
)

// AdviseFsck is the remedy for an error that errno.IsCorrupt recognizes.
const AdviseFsck = "the file system is damaged, so unmount it and run fsck (xfs_repair for XFS, chkdsk on Windows)"

// IsUnreadable reports whether a read failed because the medium or the file system is damaged.
func IsUnreadable(err error) bool {
	return errno.IsIOFailure(err) || errno.IsCorrupt(err)
}

// Window reads a file that may be damaged. Unreadable blocks appear as zeros, so that checksums
// decide what is lost. A missing file is empty.
type Window struct {
	Size int64
	// Unreadable is the error of the last unreadable block, or that of the missing file.
	Unreadable error

	path string
	file vfs.File
	buf  []byte
	pos  int64 // file position of buf
	err  error
}

// OpenWindow opens a file. Nothing that it returns may be trusted unless Close succeeds.
func OpenWindow(fsys vfs.FS, path string) *Window {
	w := &Window{path: path}
	info, err := fsys.Stat(path)
	if err == nil {
		w.file, err = fsys.Open(path)
	}
	w.note(err)
	if err == nil {
		w.Size = info.Size()
	} else {
		w.file = nil
	}
	return w
}

func (w *Window) note(err error) {
	switch {
	case err == nil, errors.Is(err, io.EOF):
	case IsUnreadable(err), errors.Is(err, fs.ErrNotExist):
		w.Unreadable = fmt.Errorf("read %s: %w", w.path, err)
	default:
		w.err = fmt.Errorf("read %s: %w", w.path, err)
	}
}

// At returns n bytes from the position pos, or fewer at the end of the file. They are valid until
// the next call.
func (w *Window) At(pos, n int64) []byte {
	n = min(n, w.Size-pos)
	if n <= 0 {
		return nil
	}
	if pos < w.pos || pos+n > w.pos+int64(len(w.buf)) {
		w.fill(pos, min(max(n, WindowSize), w.Size-pos))
	}
	return w.buf[pos-w.pos:][:n]
}

func (w *Window) fill(pos, n int64) {
	if int64(cap(w.buf)) < n {
		w.buf = make([]byte, n)
	}
	w.buf, w.pos = w.buf[:n], pos
	got, _ := w.file.ReadAt(w.buf, pos) // the loop repeats a read that has failed
	for at := int64(got); at < n; {
		block := w.buf[at:min(n, at+DiskBlock-(pos+at)%DiskBlock)]
		got, err := w.file.ReadAt(block, pos+at)
		clear(block[got:])
		w.note(err)
		at += int64(len(block))
	}
}

// Each passes the bytes in [from, to) to f in pieces.
func (w *Window) Each(from, to int64, f func([]byte)) {
	for ; from < min(to, w.Size); from += WindowSize {
		f(w.At(from, min(WindowSize, to-from)))
	}
}

// Close returns any error that says nothing about the file's contents, such as a lack of
// permissions or of file descriptors.
func (w *Window) Close() error {
	if w.file != nil {
		w.file.Close() //nolint:errcheck,gosec // read-only
	}
	return w.err
}
