package local

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// ErrNewDamage is part of the error of a snapshot whose log has damage that no repair has accepted.
// An earlier backup may still have those records, so this one must not take its place.
var ErrNewDamage = fmt.Errorf("keep the last good backup, and either restore it, or give up the damaged records "+
	"by starting once with rocketmqtt serve --repair: %w", store.ErrCorrupt)

// verifySegment checks segment i after it has been copied, because a check before a slow copy could
// miss damage. unreadable has the positions of the blocks that were copied as zeros.
func (snap *Snapshot) verifySegment(i int, unreadable []int64) error {
	seg, name := snap.segs[i], snap.Files[i].Name
	fsys := asCopied{snap.s.opts.FS, unreadable}
	holes, err := snap.findHoles(fsys, i, seg.path)
	if errors.Is(err, fs.ErrNotExist) {
		holes, err = snap.findHoles(fsys, i, snap.adoptedPath(seg.path))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("segment %s is missing; %w", seg.path, ErrNewDamage)
	case errors.Is(err, errSegmentHeader), kv.IsUnreadable(err):
		return fmt.Errorf("%w; %w", err, ErrNewDamage)
	case err != nil:
		return err
	case countLost(holes) > snap.accepted[name], snap.needsRecordsIn(holes):
		damage := holes[len(holes)-1].describe(seg, "the record is damaged or missing")
		if s := snap.s; s.snapshots.current.Load() == snap {
			// A running store reports the damage like any other. The backup fails either way.
			_ = s.withView(func() error { return s.damage.examine(seg, seg.damage.Load(), damage) })
		}
		return fmt.Errorf("%w; %w", damage, ErrNewDamage)
	}
	return nil
}

// asCopied shows a segment with zeros in the blocks at the given positions, even if the disk can
// read them by now.
type asCopied struct {
	vfs.FS
	zeroed []int64
}

// Open implements vfs.FS.
func (c asCopied) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	return copiedFile{f, c.zeroed}, err
}

type copiedFile struct {
	vfs.File
	zeroed []int64
}

// ReadAt implements vfs.File.
func (f copiedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	for _, pos := range f.zeroed {
		if from, to := max(pos-at, 0), min(pos+kv.DiskBlock-at, int64(n)); from < to {
			clear(p[from:to])
		}
	}
	return n, err
}

// findHoles verifies the header and the records of segment i, which is in the given file.
func (snap *Snapshot) findHoles(fsys vfs.FS, i int, file string) ([]hole, error) {
	seg, err := readSegment(fsys, file, snap.segs[i].base)
	if err != nil {
		return nil, err
	}
	seg.size.Store(snap.Files[i].Size)
	m, err := mapSegment(fsys, seg, snap.segs.end(i, unknownEnd))
	switch {
	case err != nil:
		return nil, err
	case errors.Is(m.unreadable, fs.ErrNotExist):
		return nil, m.unreadable
	case i < len(snap.segs)-1:
		return m.holes, nil
	case m.holes[0].from.pos < snap.tailPos: // startup would take this for the end of the log
		return []hole{{from: m.holes[0].from, to: location{unknownEnd, snap.tailPos}}}, nil
	}
	return nil, nil
}

// needsRecordsIn reports whether startup would have to replay a record in one of the holes.
func (snap *Snapshot) needsRecordsIn(holes []hole) bool {
	return len(holes) > 0 && holes[len(holes)-1].to.offset > snap.replayFrom
}

// Unpacked checks that Open accepts the files of a snapshot, which are being written to a
// directory. Version 0.5 and earlier did not verify the segments of their snapshots.
type Unpacked struct {
	fs    vfs.FS
	dir   string
	holes map[int64][]hole // of the segments that have been discarded, by base
}

// NewUnpacked returns the check for a directory.
func NewUnpacked(fsys vfs.FS, dir string) *Unpacked {
	return &Unpacked{fs: fsys, dir: dir, holes: map[int64][]hole{}}
}

// DiscardBefore frees space in a directory that exists only to be checked. If name is a segment, it
// verifies the previous one, and cuts that down to its header.
func (u *Unpacked) DiscardBefore(name string) error {
	base, isSegment := parseSegmentName(path.Base(name))
	if !isSegment || name != path.Join(LogDir, segmentName(base)) {
		return nil
	}
	logDir := u.fs.PathJoin(u.dir, LogDir)
	seg, err := readSegment(u.fs, u.fs.PathJoin(logDir, segmentName(base)), base)
	if err != nil {
		return nil // Check explains what is wrong with the headers
	}
	prev, err := readSegment(u.fs, u.fs.PathJoin(logDir, segmentName(seg.prevBase)), seg.prevBase)
	if err != nil || !seg.follows(prev) {
		return nil
	}
	m, err := mapSegment(u.fs, prev, seg.prevEnd)
	if err != nil {
		return err
	}
	u.holes[prev.base] = m.holes
	return createSynced(u.fs, logDir, segmentName(prev.base), func(w io.Writer) error {
		_, err := w.Write(prev.appendHeader(nil))
		return err
	})
}

// Check returns an error if Open would refuse the directory. Otherwise it returns the number of
// records in holes, and accepts their loss in HolesFile, because the backup did not have them.
func (u *Unpacked) Check() (lost int64, err error) {
	snap, err := SnapshotOfStopped(u.fs, u.dir)
	if err != nil {
		return 0, err
	}
	accepted := acceptedHoles{}
	for i, seg := range snap.segs[:len(snap.segs)-1] { // the last one has just been verified
		holes, known := u.holes[seg.base]
		if !known {
			holes, err = snap.findHoles(u.fs, i, seg.path)
		}
		if err != nil || snap.needsRecordsIn(holes) {
			return 0, cmp.Or(err, needsRepair(fmt.Errorf("segment %s lacks records that the view needs", seg.path)))
		}
		accepted.add(snap.Files[i].Name, countLost(holes))
		lost += countLost(holes)
	}
	return lost, accepted.save(u.fs, u.dir)
}
