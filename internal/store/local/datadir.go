package local

import (
	"errors"
	"fmt"
	"log/slog"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// dataDir names the files of a store's directory, and has the operations on them that need no open
// store. Recovery and repair share them.
type dataDir struct {
	fs   vfs.FS
	root string
	log  *slog.Logger
}

func newDataDir(o *Options) dataDir { return dataDir{fs: o.FS, root: o.Dir, log: o.Logger} }

func (d dataDir) path(name string) string { return d.fs.PathJoin(d.root, name) }

func (d dataDir) segmentPath(base int64) string {
	return d.fs.PathJoin(d.root, LogDir, segmentName(base))
}

// newSegment returns a segment without a predecessor, a salt, a creation time or a file.
func (d dataDir) newSegment(base, prevEnd int64) *segment {
	return &segment{path: d.segmentPath(base), base: base, prevBase: -1, prevEnd: prevEnd, version: segmentVersion}
}

// loadSegments reads and cross-checks the segment headers. It removes the last segment if a crash
// interrupted its creation.
func (d dataDir) loadSegments() (segments, error) {
	bases, err := listSegments(d.fs, d.path(LogDir))
	if err != nil {
		return nil, err
	}
	var list segments
	for i, base := range bases {
		seg, err := d.loadSegment(base, i == len(bases)-1)
		switch {
		case err != nil || seg == nil:
			return list, err
		case i > 0 && seg.salt != list[i-1].salt:
			return nil, errForeignSegment(seg, list[i-1])
		case i > 0 && !seg.follows(list[i-1]):
			return nil, needsRepair(fmt.Errorf("segment %s is missing between %s and %s; put it back if you have it",
				d.segmentPath(seg.prevBase), list[i-1].path, seg.path))
		}
		list = append(list, seg)
	}
	return list, nil
}

// loadSegment reads one header. It returns nil if it has removed the segment.
func (d dataDir) loadSegment(base int64, isLast bool) (*segment, error) {
	path := d.segmentPath(base)
	seg, err := readSegment(d.fs, path, base)
	switch {
	// A header is synced before the file grows, so a longer file has had a valid one.
	case errors.Is(err, errSegmentHeader) && isLast && seg.size.Load() <= segmentHeader:
		d.log.Info("removed an incomplete segment left by a crash", "segment", path)
		return nil, d.removeSegment(path)
	case errors.Is(err, errSegmentHeader), kv.IsUnreadable(err):
		return nil, needsRepair(err)
	}
	return seg, err
}

func errForeignSegment(a, b *segment) error {
	return fmt.Errorf("segments %s and %s belong to different logs; move the files of the other log elsewhere: %w",
		a.path, b.path, store.ErrCorrupt)
}

func (d dataDir) removeSegment(path string) error {
	if err := d.fs.Remove(path); err != nil {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return kv.SyncDir(d.fs, d.path(LogDir))
}

// inspectView reads the extent of the view without changing the view. The result has no database.
// The damage result says why the view cannot be used with the given log.
func (d dataDir) inspectView(list segments, load func(pebble.Reader) error) (v *sessionView, damage, err error) {
	dir := d.path(ViewDir)
	v = new(sessionView)
	err = kv.Inspect(d.fs, dir, func(db pebble.Reader) error { return errors.Join(v.readExtent(db), load(db)) })
	switch {
	case kv.IsDamage(err), kv.IsUnreadable(err):
		return v, err, nil
	case err != nil:
		return nil, nil, fmt.Errorf("read the view in %s: %w", dir, err)
	case len(list) > 0 && v.state.next == 0 && list[0].base > 0:
		damage = errors.New("it is missing or empty")
	case len(list) > 0 && v.state.next < list[0].base:
		damage = fmt.Errorf("it ends at offset %d, before the start of the log", v.state.next)
	}
	return v, damage, nil
}

func (d dataDir) renameEntry(from, to string) error {
	if err := d.fs.Rename(d.path(from), d.path(to)); err != nil {
		return err
	}
	return kv.SyncDir(d.fs, d.root)
}

// tableBytes estimates the size of the tables in dir, for showing progress.
func (d dataDir) tableBytes(dir string) (total int64) {
	names, _ := kv.ListTables(d.fs, dir)
	for _, name := range names {
		total += d.fileSize(d.fs.PathJoin(dir, name))
	}
	return total
}

// fileSize returns 0 for a file that is missing.
func (d dataDir) fileSize(path string) int64 {
	if info, err := d.fs.Stat(path); err == nil {
		return info.Size()
	}
	return 0
}
