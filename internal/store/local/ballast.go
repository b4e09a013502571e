package local

import (
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// The reserve binds only the store, so another program can still fill the disk to the last byte.
// The store could then neither start nor record that a client has read its backlog. It therefore
// holds part of the reserve in files without meaningful content, and removes one whenever a write
// finds the disk full. The pieces are small, because the other program may take what is left of
// each.
const (
	ballastPiece = 256 << 10
	maxBallast   = 8 << 20
	// With more free space than this, the ballast grows only as the store is used.
	ballastFrom = 512 << 20
)

// ballast holds the files in ballastDir, which are numbered from 0.
type ballast struct {
	fs     vfs.FS // nil if the store has no ballast
	dir    string
	mu     sync.Mutex // held during file operations
	pieces atomic.Int64
	stuck  atomic.Bool // the last piece could not be written, so the next attempt can wait
}

func (b *ballast) size() int64 { return b.pieces.Load() * ballastPiece }

func (b *ballast) path(piece int64) string { return b.fs.PathJoin(b.dir, strconv.FormatInt(piece, 10)) }

// open finds the pieces of an earlier run.
func (b *ballast) open(fsys vfs.FS, dir string) {
	b.fs, b.dir = fsys, dir
	for {
		info, err := fsys.Stat(b.path(b.pieces.Load()))
		if err != nil || info.Size() != ballastPiece {
			return
		}
		b.pieces.Add(1)
	}
}

// shed removes one piece, and reports whether there was one.
func (b *ballast) shed() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.pieces.Load() == 0 {
		return false
	}
	_ = b.fs.Remove(b.path(b.pieces.Add(-1))) // the caller's retry shows whether it helped
	return true
}

// grow adds one piece, and reports whether it succeeded.
func (b *ballast) grow() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	path := b.path(b.pieces.Load())
	if kv.MakeDir(b.fs, b.dir) != nil {
		return false
	}
	f, err := b.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return false
	}
	// A file system that compresses data would not store zeros.
	content := make([]byte, ballastPiece)
	_, _ = rand.NewChaCha8([32]byte{byte(b.pieces.Load())}).Read(content) // never fails
	if _, err = f.Write(content); errors.Join(err, f.Sync(), f.Close(), kv.SyncDir(b.fs, b.dir)) != nil {
		_ = b.fs.Remove(path) // open ignores an incomplete piece
		return false
	}
	b.pieces.Add(1)
	return true
}

// ballastTarget returns the size that the ballast should have. One piece is enough for a startup.
// The view must also be able to flush what it has accepted, however much space was free then, so
// the ballast stays ahead of the first few megabytes that are written.
func (d *disk) ballastTarget() int64 {
	most := min(d.reserve/4, maxBallast)
	if d.free.Load() < ballastFrom {
		return most
	}
	return max(min(ballastPiece+2*d.askedEarlier.Load(), most), ballastPiece)
}

// lacksBallast reports whether a piece is missing that would leave the disk some free space.
func (d *disk) lacksBallast() bool {
	b := &d.ballast
	return b.fs != nil && d.isMeasured() && b.size()+ballastPiece <= d.ballastTarget() && d.spare()-b.size() > 4*ballastPiece
}

func (d *disk) refillBallast() {
	for d.lacksBallast() {
		grown := d.ballast.grow()
		if d.ballast.stuck.Store(!grown); !grown {
			return
		}
		d.measure()
	}
}

// retry repeats op for as long as it finds the disk full and there is ballast to remove. A write
// that fails for that reason has no effect beyond the bytes that it reports, unlike a failed sync.
func (b *ballast) retry(op func() error) error {
	for {
		if err := op(); !kv.IsNoSpace(err) || !b.shed() {
			return err
		}
	}
}

// ballastFS is the file system as the store's writers see it.
type ballastFS struct {
	vfs.FS
	ballast *ballast
}

func (f ballastFS) open(open func() (vfs.File, error)) (file vfs.File, err error) {
	if err := f.ballast.retry(func() error { file, err = open(); return err }); err != nil {
		return nil, err
	}
	return ballastFile{file, f.ballast}, nil
}

// Create implements vfs.FS.
func (f ballastFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.FS.Create(name, c) })
}

// OpenReadWrite implements vfs.FS.
func (f ballastFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.FS.OpenReadWrite(name, c, opts...) })
}

// Rename implements vfs.FS.
func (f ballastFS) Rename(oldname, newname string) error {
	return f.ballast.retry(func() error { return f.FS.Rename(oldname, newname) })
}

type ballastFile struct {
	vfs.File
	ballast *ballast
}

// Write implements vfs.File.
func (f ballastFile) Write(p []byte) (done int, err error) {
	err = f.ballast.retry(func() error {
		n, err := f.File.Write(p[done:])
		done += n
		return err
	})
	return done, err
}

// WriteAt implements vfs.File.
func (f ballastFile) WriteAt(p []byte, at int64) (n int, err error) {
	err = f.ballast.retry(func() error { n, err = f.File.WriteAt(p, at); return err })
	return n, err
}
