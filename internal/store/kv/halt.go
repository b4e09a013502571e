package kv

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"runtime"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// haltingFS is a file system wrapper that hides write errors from Pebble. Depending on where a
// write fails, Pebble retries forever, panics or calls Fatalf, and each of those would keep the
// broker from reporting why it stops.
//
// Instead, the first error goes to OpenOptions.Fail. From then on, all writes are discarded and
// reported to Pebble as successful, so the disk looks as if the process had exited at that point.
// If Pebble later reads data that was discarded, the reader gets an error.
//
// A rejected alternative is to pass the errors on after a delay. A flush would then never finish,
// and Open would never return.
type haltingFS struct {
	vfs.FS
	o *OpenOptions
}

// do runs a mutating operation, unless the store has failed. It passes fs.ErrNotExist and
// fs.ErrExist on to Pebble, because they are ordinary results rather than disk failures.
func (f *haltingFS) do(op func() error) error {
	if f.o.Failed() != nil {
		return nil
	}
	err := op()
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist) {
		return err
	}
	f.o.Fail(err)
	return nil
}

// inCheckpoint reports whether path belongs to a checkpoint. Pebble handles errors there properly.
// For example, it copies a file if the file system has no hard links.
func (f *haltingFS) inCheckpoint(path string) bool {
	return f.o.Checkpoints != "" && strings.HasPrefix(path, f.o.Checkpoints)
}

// change is the variant of the do method for operations that create or remove path.
func (f *haltingFS) change(path string, op func() error) error {
	if f.inCheckpoint(path) {
		return op()
	}
	return f.do(op)
}

// file is the variant of the do method for operations that open path for writing.
func (f *haltingFS) file(path string, open func() (vfs.File, error)) (vfs.File, error) {
	if f.inCheckpoint(path) {
		file, err := open()
		if err != nil {
			return nil, err
		}
		return unsyncedFile{file}, nil
	}
	file := vfs.File(discardFile{})
	err := f.do(func() error {
		opened, err := open()
		if err == nil {
			file = opened
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &haltingFile{File: file, fs: f}, nil
}

// Create implements vfs.FS.
func (f *haltingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	// A marker file refers to another new file, and Pebble makes both directory entries durable
	// with a single sync. A crash before that sync could persist the marker alone, so sync the
	// other file's entry first.
	if strings.HasPrefix(f.PathBase(name), "marker.") && !f.inCheckpoint(name) {
		if err := f.do(func() error { return SyncDir(f.FS, f.PathDir(name)) }); err != nil {
			return nil, err
		}
	}
	file, err := f.file(name, func() (vfs.File, error) { return f.FS.Create(name, c) })
	if output, ok := file.(*haltingFile); ok && c == compactionCategory && f.o.Compactions != nil {
		return &compactionFile{haltingFile: output, compactions: f.o.Compactions}, nil
	}
	return file, err
}

// Open implements vfs.FS.
func (f *haltingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || !isTable(name) {
		return file, err
	}
	return &tableFile{File: file, name: name, o: f.o}, nil
}

// tableFile is a table that is open for reading. If it is truncated while it is open, Pebble
// returns io.EOF to the reader and does not report any corruption.
type tableFile struct {
	vfs.File
	name string
	o    *OpenOptions
}

// ReadAt implements vfs.File.
func (f *tableFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	if n < len(p) && errors.Is(err, io.EOF) {
		err = fmt.Errorf("%w: %s is truncated", ErrDamaged, f.name)
		f.o.Fail(err)
	}
	if f.o.Bulk != 0 && IsUnreadable(err) { // the readers of bulk data would retry forever
		f.o.Fail(fmt.Errorf("%w: %w", ErrDamaged, err))
	}
	return n, err
}

// OpenReadWrite implements vfs.FS.
func (f *haltingFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.file(name, func() (vfs.File, error) { return f.FS.OpenReadWrite(name, c, opts...) })
}

// ReuseForWrite implements vfs.FS.
func (f *haltingFS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.file(newname, func() (vfs.File, error) { return f.FS.ReuseForWrite(oldname, newname, c) })
}

// OpenDir implements vfs.FS.
func (f *haltingFS) OpenDir(name string) (vfs.File, error) {
	return f.file(name, func() (vfs.File, error) { return openDir(f.FS, name) })
}

// MayLink reports whether checkpoints may consist of hard links. Windows may refuse to delete any
// link to a file that is open, so one checkpoint would be in the way of the next.
const MayLink = runtime.GOOS != "windows"

// Link implements vfs.FS.
func (f *haltingFS) Link(oldname, newname string) error {
	// Pebble adopts a new table by linking it and removing the original. A rename has the same
	// effect, and needs no copy on a file system without hard links.
	if f.PathBase(oldname) == newTableName {
		return f.Rename(oldname, newname)
	}
	if !MayLink {
		return errors.ErrUnsupported // Pebble copies the file
	}
	err := f.change(newname, func() error { return f.FS.Link(oldname, newname) })
	if errors.Is(err, fs.ErrPermission) {
		// That is how FAT reports its lack of hard links, but Pebble would not fall back to a copy.
		return errors.ErrUnsupported
	}
	return err
}

// Remove implements vfs.FS.
func (f *haltingFS) Remove(name string) error {
	if f.PathBase(name) == newTableName { // see Link
		return nil
	}
	if f.inCheckpoint(name) {
		return f.FS.Remove(name)
	}
	return f.do(func() error { return f.o.held.remove(f.FS, name) })
}

// RemoveAll implements vfs.FS.
func (f *haltingFS) RemoveAll(name string) error {
	return f.change(name, func() error { return f.FS.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (f *haltingFS) Rename(oldname, newname string) error {
	return f.change(newname, func() error { return f.FS.Rename(oldname, newname) })
}

// MkdirAll implements vfs.FS.
func (f *haltingFS) MkdirAll(dir string, perm os.FileMode) error {
	return f.change(dir, func() error { return f.FS.MkdirAll(dir, perm) })
}

// Lock implements vfs.FS.
func (f *haltingFS) Lock(name string) (io.Closer, error) {
	if f.o.Locked {
		return discardFile{}, nil
	}
	return f.FS.Lock(name)
}

// GetDiskUsage implements vfs.FS. Pebble uses the result only to size its compactions, but treats
// any error except vfs.ErrUnsupported as a failure.
func (f *haltingFS) GetDiskUsage(path string) (vfs.DiskUsage, error) {
	u, err := f.FS.GetDiskUsage(path)
	if err != nil || u.TotalBytes == 0 {
		return u, vfs.ErrUnsupported
	}
	return u, nil
}

// Unwrap implements vfs.FS.
func (f *haltingFS) Unwrap() vfs.FS { return f.FS }

// unsyncedFile is a file or a directory of a checkpoint. It is never synced, because a checkpoint
// does not outlive the process, and Pebble panics if syncing a directory fails.
type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error     { return nil }
func (unsyncedFile) SyncData() error { return nil }

// haltingFile is a writable file or a directory of a haltingFS.
type haltingFile struct {
	vfs.File
	fs *haltingFS
}

// Write implements vfs.File.
func (f *haltingFile) Write(p []byte) (int, error) {
	return len(p), f.fs.do(func() error { _, err := f.File.Write(p); return err })
}

// WriteAt implements vfs.File.
func (f *haltingFile) WriteAt(p []byte, at int64) (int, error) {
	return len(p), f.fs.do(func() error { _, err := f.File.WriteAt(p, at); return err })
}

// Preallocate implements vfs.File.
func (f *haltingFile) Preallocate(offset, length int64) error {
	return f.fs.do(func() error { return f.File.Preallocate(offset, length) })
}

// Sync implements vfs.File.
func (f *haltingFile) Sync() error { return f.fs.do(f.File.Sync) }

// SyncData implements vfs.File.
func (f *haltingFile) SyncData() error { return f.fs.do(f.File.SyncData) }

// SyncTo implements vfs.File.
func (f *haltingFile) SyncTo(length int64) (full bool, err error) {
	err = f.fs.do(func() (err error) { full, err = f.File.SyncTo(length); return err })
	return full, err
}

// Close implements vfs.File. It closes the file even if the store has failed.
func (f *haltingFile) Close() error {
	err := f.File.Close()
	return f.fs.do(func() error { return err })
}

// discardFile stands in for a file that is opened for writing after the failure. It discards all
// writes, and Pebble never reads from it.
type discardFile struct{}

func (discardFile) Close() error                           { return nil }
func (discardFile) Read([]byte) (int, error)               { return 0, io.EOF }
func (discardFile) ReadAt([]byte, int64) (int, error)      { return 0, io.EOF }
func (discardFile) Write(p []byte) (int, error)            { return len(p), nil }
func (discardFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
func (discardFile) Preallocate(int64, int64) error         { return nil }
func (discardFile) Stat() (vfs.FileInfo, error)            { return nil, fs.ErrNotExist }
func (discardFile) Sync() error                            { return nil }
func (discardFile) SyncTo(int64) (bool, error)             { return false, nil }
func (discardFile) SyncData() error                        { return nil }
func (discardFile) Prefetch(int64, int64) error            { return nil }
func (discardFile) Fd() uintptr                            { return vfs.InvalidFd }

var _ vfs.FS = (*haltingFS)(nil)
