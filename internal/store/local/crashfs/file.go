package crashfs

import (
	"bytes"
	"errors"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// span is a byte range of a file that a failed sync has lost. Reads still return the new data, but
// the disk holds the bytes in the old field.
type span struct {
	at   int64
	size int64 // length of the range, which may exceed len(old)
	old  []byte
}

// restore overwrites the range in a crash image with the data that the disk really holds.
func (s span) restore(image *vfs.MemFS, name string) {
	b, err := image.UnsafeGetFileDataBuffer(name)
	if err != nil || s.at >= int64(len(b)) {
		return
	}
	part := b[s.at:min(s.at+s.size, int64(len(b)))]
	clear(part)
	copy(part, s.old)
}

// crashFile is an open file.
type crashFile struct {
	vfs.File
	fs   *FS
	name string
	pos  int64
}

// Write implements vfs.File.
func (f *crashFile) Write(p []byte) (int, error) {
	done := 0
	err := f.fs.do(OpWrite, f.name, len(p), func(n int) (err error) {
		f.fs.markRewritten(f.name, f.pos, int64(n))
		done, err = f.File.Write(bytes.Clone(p[:n]))
		f.pos += int64(done)
		f.fs.recordSize(f.name, f.pos)
		return err
	})
	return done, err
}

// WriteAt implements vfs.File.
func (f *crashFile) WriteAt(p []byte, at int64) (int, error) {
	done := 0
	err := f.fs.do(OpWrite, f.name, len(p), func(n int) (err error) {
		f.fs.markRewritten(f.name, at, int64(n))
		done, err = f.File.WriteAt(p[:n], at)
		f.fs.recordSize(f.name, at+int64(done))
		return err
	})
	return done, err
}

// Preallocate implements vfs.File. It only checks that the space is there.
func (f *crashFile) Preallocate(_, length int64) error {
	return f.fs.checkSpace(f.name, int(length), OpWrite)
}

// Read implements vfs.File.
func (f *crashFile) Read(p []byte) (int, error) {
	if f.fs.Crashed() {
		return 0, ErrCrashed
	}
	return f.File.Read(p)
}

// ReadAt implements vfs.File.
func (f *crashFile) ReadAt(p []byte, at int64) (int, error) {
	if f.fs.Crashed() {
		return 0, ErrCrashed
	}
	return f.File.ReadAt(p, at)
}

// Sync implements vfs.File.
func (f *crashFile) Sync() error {
	synced := false
	err := f.fs.do(OpSync, f.name, 0, func(int) error {
		synced = true
		return f.File.Sync()
	})
	switch {
	case synced:
		f.fs.noteSync(f.name)
	case err != nil && !errors.Is(err, ErrCrashed):
		f.fs.loseUnsynced(f.name)
	}
	return err
}

// SyncData implements vfs.File.
func (f *crashFile) SyncData() error { return f.Sync() }

// SyncTo implements vfs.File. It makes nothing durable.
func (f *crashFile) SyncTo(int64) (bool, error) { return false, nil }

// noteSync is called after a successful sync. It adds the file to FS.retried if the file still has
// data that an earlier failed sync lost.
func (f *FS) noteSync(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.lost[name]) > 0 {
		f.retried = append(f.retried, name)
	}
}

// markRewritten records a write of n bytes at the given file position. Those bytes are no longer
// lost, because the next sync will write them.
func (f *FS) markRewritten(name string, at, n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var rest []span
	for _, s := range f.lost[name] {
		if before := s.slice(s.at, at); before.size > 0 {
			rest = append(rest, before)
		}
		if after := s.slice(at+n, s.at+s.size); after.size > 0 {
			rest = append(rest, after)
		}
	}
	if rest == nil {
		delete(f.lost, name)
		return
	}
	f.lost[name] = rest
}

// slice returns the part of s between two file positions.
func (s span) slice(from, to int64) span {
	from, to = max(from, s.at), min(to, s.at+s.size)
	if to <= from {
		return span{}
	}
	skip := min(from-s.at, int64(len(s.old)))
	return span{at: from, size: to - from, old: s.old[skip:min(to-s.at, int64(len(s.old)))]}
}

// loseUnsynced marks a file's unsynced data as lost after a failed sync.
func (f *FS) loseUnsynced(name string) {
	durable := f.mem.CrashClone(vfs.CrashCloneCfg{})
	old, _ := contents(durable, name) // empty if the file's directory entry is not durable either
	now, err := contents(f.mem, name)
	if err != nil {
		return // name is a directory
	}
	same := 0
	for same < len(old) && same < len(now) && old[same] == now[same] {
		same++
	}
	if same == len(now) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lost[name] = append(f.lost[name], span{at: int64(same), size: int64(len(now) - same), old: old[same:]})
}

// contents reads a file.
func contents(fs *vfs.MemFS, name string) ([]byte, error) {
	file, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // read-only
	return io.ReadAll(file)
}
