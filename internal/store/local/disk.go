package local

import (
	"errors"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// openLedger opens the account of the disk space, and routes the store's writes through it.
func (s *Store) openLedger() {
	fsys := s.opts.FS
	o := space.Options{
		FS: fsys, Dir: s.opts.Dir, Sizes: space.Sizes{Reserve: s.opts.DiskReserve, Segment: s.opts.SegmentSize},
		RetentionBytes: s.opts.RetentionBytes, Compacting: s.compactions.Written, Reclaim: s.trimSoon,
	}
	if _, inMemory := fsys.(*memoryFS); !inMemory {
		o.BallastDir = s.dir.path(ballastDir)
	}
	links := fsys.PathJoin(s.dir.path(snapshotDir), ViewDir)
	o.Used = func() int64 { return int64(bytesBelow(fsys, o.Dir, o.BallastDir, links)) }
	o.SizeOf = func(path string) int64 { return int64(bytesBelow(fsys, path)) }
	s.ledger = space.Open(o)
	s.plainFS, s.opts.FS = fsys, s.ledger.FS()
	s.dir.fs = s.opts.FS
	s.compactions.Write = func(n int64, write func() error) error { return s.ledger.Write(space.Compaction, n, write) }
}

// Writer returns the function through which files other than the log and the view are written to
// the store's directory. It returns store.ErrFull if the class has no room.
func (s *Store) Writer(class space.Class) func(bytes int64, write func() error) error {
	return func(bytes int64, write func() error) error {
		err := s.ledger.Write(class, bytes, write)
		if errors.Is(err, kv.ErrNoRoom) || errno.IsNoSpace(err) {
			return s.reclaimer.fullError()
		}
		return err
	}
}

// bytesBelow returns the size of a file or a directory tree. Files that are deleted in the meantime
// count as empty.
func bytesBelow(fsys vfs.FS, path string, skip ...string) (total uint64) {
	info, err := fsys.Stat(path)
	if err != nil || slices.Contains(skip, path) {
		return 0
	}
	if !info.IsDir() {
		return uint64(info.Size())
	}
	names, _ := fsys.List(path)
	for _, name := range names {
		total += bytesBelow(fsys, fsys.PathJoin(path, name), skip...)
	}
	return total
}
