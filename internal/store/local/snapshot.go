package local

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/space"
)

// A snapshot of a running store is a Pebble checkpoint of the view, which consists of hard links,
// and the length that each segment had just after the checkpoint. Segments are append-only, so they
// are read in place. If retention deletes a segment before it has been read, the file is moved to
// snapshotDir instead. The snapshot is canceled if publishers need that space.

// Errors of snapshots.
var (
	ErrSnapshotBusy  = errors.New("another backup is in progress")
	ErrSnapshotSpace = errors.New("the disk is nearly full, and publishers need the space that the backup holds")
)

// Snapshot is a set of files that Open accepts as a store. It has every record that was
// acknowledged before the snapshot was taken, unless retention had deleted it.
type Snapshot struct {
	// Files lists the segments, oldest first, and then the files of the view.
	Files []SnapshotFile
	// The number of persistent sessions and of retained messages in the view.
	Sessions, Retained int64

	s       *Store
	viewDir string

	segs       segments
	tailPos    int64 // where the records of the last segment end
	tailTime   int64 // of the last record; only set for a stopped store
	replayFrom int64 // the first offset that the view does not reflect
	accepted   acceptedHoles

	// size of each segment that is still needed, by path; guarded by snapshots.mu
	unread   map[string]int64
	adopted  atomic.Int64          // total size of the segments in snapshotDir
	canceled atomic.Pointer[error] // once set, the files may be gone
}

// SnapshotFile is one file of a Snapshot.
type SnapshotFile struct {
	Name string // relative to the store's directory, with slashes
	Size int64

	path    string
	segment *segment // nil for a file of the view
}

// snapshots holds the one snapshot that a store may have at a time.
type snapshots struct {
	// mu is held during file operations. Only the trim goroutine and the reader of the snapshot
	// take it.
	mu      sync.Mutex
	current atomic.Pointer[Snapshot] // written with mu held
}

// Snapshot takes a snapshot without blocking appends. The caller must close it. Closing the store
// cancels it.
func (s *Store) Snapshot() (*Snapshot, error) {
	snap := &Snapshot{s: s, viewDir: s.opts.FS.PathJoin(s.dir.path(snapshotDir), ViewDir)}
	err := s.withView(func() (err error) {
		snap.accepted, _, err = s.damage.loadAcceptedHoles()
		if err != nil {
			return err
		}
		if err := s.snapshots.begin(snap); err != nil {
			return err
		}
		return snap.addView(nil)
	})
	if err != nil {
		snap.Close()
		return nil, snap.explain(err)
	}
	return snap, nil
}

func (all *snapshots) begin(snap *Snapshot) error {
	all.mu.Lock()
	defer all.mu.Unlock()
	if !all.current.CompareAndSwap(nil, snap) {
		return ErrSnapshotBusy
	}
	s := snap.s
	if err := s.view.flush(); err != nil { // a checkpoint holds only flushed data
		return err
	}
	if err := s.checkpointView(snap.viewDir); err != nil {
		return fmt.Errorf("take a checkpoint of the view: %w", err)
	}
	// The log is measured after the checkpoint, so that it has every record that the view reflects.
	snap.addSegments(*s.segs.Load())
	return s.failure.get()
}

// checkpointView empties snapshotDir, and takes a checkpoint in it. On a file system without hard
// links, a checkpoint is a copy, which needs space.
func (s *Store) checkpointView(to string) error {
	fsys, dir := s.opts.FS, s.dir.path(snapshotDir)
	if err := errors.Join(fsys.RemoveAll(dir), fsys.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	canLink, err := supportsLinks(fsys, dir)
	if err != nil {
		return err
	}
	if canLink && kv.MayLink {
		return s.view.db.Checkpoint(to)
	}
	err = s.ledger.Write(space.Optional, int64(s.view.db.Metrics().DiskSpaceUsage()), func() error { return s.view.db.Checkpoint(to) })
	if errors.Is(err, kv.ErrNoRoom) {
		return ErrSnapshotSpace
	}
	return err
}

// supportsLinks reports whether dir can hold hard links. It tries that with a file of its own,
// because Windows may refuse to delete any link to an open file, such as LockFile.
func supportsLinks(fsys vfs.FS, dir string) (bool, error) {
	probe, link := fsys.PathJoin(dir, "probe"), fsys.PathJoin(dir, "link")
	f, err := fsys.Create(probe, vfs.WriteCategoryUnspecified)
	if err != nil {
		return false, err
	}
	if err := f.Close(); err != nil {
		return false, err
	}
	if fsys.Link(probe, link) != nil {
		return false, fsys.Remove(probe)
	}
	return true, errors.Join(fsys.Remove(link), fsys.Remove(probe))
}

func (snap *Snapshot) addSegments(list segments) {
	snap.segs, snap.unread = list, map[string]int64{}
	for _, seg := range list {
		name, size := path.Join(LogDir, segmentName(seg.base)), seg.size.Load()
		snap.Files = append(snap.Files, SnapshotFile{Name: name, Size: size, path: seg.path, segment: seg})
		snap.unread[seg.path], snap.tailPos = size, size
	}
}

// verifyView checks the files of the view, and that it fits the start of the log.
func (snap *Snapshot) verifyView() (*sessionView, error) {
	v := new(sessionView)
	err := kv.Inspect(snap.s.opts.FS, snap.viewDir, func(db pebble.Reader) error { return errors.Join(v.readExtent(db), v.tally.Load(db)) })
	switch {
	case kv.IsDamage(err):
		return nil, fmt.Errorf("%w (%w); the next startup rebuilds it from the log, or says why it cannot", kv.ErrDamaged, err)
	case err != nil:
		return nil, err
	case v.state.next < snap.segs[0].base:
		return nil, refuseRebuild(snap.viewDir, errors.New("it ends before the start of the log"), snap.segs)
	}
	return v, snap.s.checkLogStart(v, snap.segs[0])
}

// addView verifies the view and adds its files, so that a backup is never made of a view that Open
// would reject. If check is not nil, it must accept the view too.
func (snap *Snapshot) addView(check func(v *sessionView) error) error {
	fsys := snap.s.opts.FS
	v, err := snap.verifyView()
	if err == nil && check != nil {
		err = check(v)
	}
	if err != nil {
		return err
	}
	snap.Sessions, snap.Retained = v.tally.Persistent(), v.state.retained
	snap.replayFrom = v.state.next
	names, err := fsys.List(snap.viewDir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	slices.Sort(names)
	for _, name := range names {
		file := fsys.PathJoin(snap.viewDir, name)
		info, err := fsys.Stat(file)
		if err != nil {
			return err
		}
		if info.Mode().IsRegular() {
			snap.Files = append(snap.Files, SnapshotFile{Name: path.Join(ViewDir, name), Size: info.Size(), path: file})
		}
	}
	return nil
}

// SnapshotOfStopped checks that the store in dir can be opened, and returns its files. It does not
// change them. The caller must hold the directory's lock until it has read the snapshot.
func SnapshotOfStopped(fsys vfs.FS, dir string) (*Snapshot, error) {
	o, err := Options{Dir: dir, FS: readOnlyFS{fsys}}.withDefaults()
	if err != nil {
		return nil, err
	}
	s := &Store{opts: o, log: o.Logger, dir: newDataDir(&o)}
	s.damage, err = openDamageTracker(damageEnv{dir: s.dir})
	if err != nil {
		return nil, err
	}
	if s.damage.isRepairUnfinished() {
		return nil, needsRepair(errors.New("a repair was interrupted"))
	}
	list, err := s.dir.loadSegments()
	if err != nil {
		return nil, err
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("%s has no segments: %w", s.dir.path(LogDir), store.ErrCorrupt)
	}
	s.salt = list[0].salt
	last := list[len(list)-1]
	tail, err := s.readTail(last)
	if err != nil {
		return nil, err
	}
	snap := &Snapshot{s: s, viewDir: s.dir.path(ViewDir)}
	snap.accepted, _, err = s.damage.loadAcceptedHoles()
	if err != nil {
		return nil, err
	}
	snap.addSegments(list)
	snap.tailPos, snap.tailTime = tail.pos, tail.time
	return snap, snap.addView(func(v *sessionView) error { return checkLogEnd(v, last, tail) })
}

// readOnlyFS keeps loadSegments from removing an incomplete segment.
type readOnlyFS struct{ vfs.FS }

// Remove implements vfs.FS.
func (readOnlyFS) Remove(string) error { return nil }

// snapshotChunk is the size of one read from a file of a snapshot.
const snapshotChunk = 256 << 10

// Copy writes one of the snapshot's files to w. Each file can be copied only once. No file is open
// while w blocks, so canceling the snapshot frees its space immediately.
//
// Copy fails if a segment has new damage. The view is verified again with its last file.
func (snap *Snapshot) Copy(w io.Writer, f SnapshotFile) error {
	var unreadable []int64
	var err error
	buf := make([]byte, min(snapshotChunk, f.Size))
	for pos := int64(0); pos < f.Size; pos += int64(len(buf)) {
		buf = buf[:min(int64(cap(buf)), f.Size-pos)]
		err = snap.read(f, buf, pos)
		if kv.IsUnreadable(err) { // the hole of a repair may still have a bad block
			buf = buf[:min(len(buf), kv.DiskBlock)]
			err = snap.read(f, buf, pos)
		}
		if kv.IsUnreadable(err) && f.segment != nil {
			clear(buf)
			unreadable, err = append(unreadable, pos), nil
		}
		if err != nil {
			err = fmt.Errorf("read %s at byte %d: %w", f.path, pos, err)
			break
		}
		if _, err := w.Write(buf); err != nil {
			return err
		}
	}

	var damage error
	switch {
	case f.segment != nil:
		damage = snap.verifySegment(snap.segs.find(f.segment.base), unreadable)
		snap.releaseSegment(f)
	case f == snap.Files[len(snap.Files)-1]:
		_, damage = snap.verifyView()
	}
	return snap.explain(cmp.Or(damage, err))
}

func (snap *Snapshot) read(f SnapshotFile, buf []byte, pos int64) error {
	err := snap.readAt(f.path, buf, pos)
	if errors.Is(err, fs.ErrNotExist) {
		err = snap.readAt(snap.adoptedPath(f.path), buf, pos)
	}
	return err
}

func (snap *Snapshot) readAt(path string, buf []byte, pos int64) error {
	if err := snap.explain(nil); err != nil {
		return err
	}
	f, err := snap.s.opts.FS.Open(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read-only
	if n, err := f.ReadAt(buf, pos); n < len(buf) {
		return err
	}
	return nil
}

// explain returns the reason why the snapshot was canceled, or else err.
func (snap *Snapshot) explain(err error) error {
	if reason := snap.canceled.Load(); reason != nil && *reason != nil {
		return *reason
	}
	return err
}

func (snap *Snapshot) adoptedPath(segment string) string {
	fsys := snap.s.opts.FS
	return fsys.PathJoin(snap.s.dir.path(snapshotDir), fsys.PathBase(segment))
}

// releaseSegment frees the space of a file that has been read, if retention has deleted it.
func (snap *Snapshot) releaseSegment(f SnapshotFile) {
	all := &snap.s.snapshots
	all.mu.Lock()
	defer all.mu.Unlock()
	size, isSegment := snap.unread[f.path]
	delete(snap.unread, f.path)
	if isSegment && all.current.Load() == snap && snap.s.opts.FS.Remove(snap.adoptedPath(f.path)) == nil {
		snap.adopted.Add(-size)
	}
}

// Close releases the snapshot's files. It is idempotent.
func (snap *Snapshot) Close() { snap.end(nil) }

func (snap *Snapshot) end(reason error) {
	snap.s.snapshots.mu.Lock()
	defer snap.s.snapshots.mu.Unlock()
	snap.endLocked(reason)
}

func (snap *Snapshot) endLocked(reason error) {
	if snap.s.snapshots.current.CompareAndSwap(snap, nil) {
		snap.canceled.Store(&reason)
		snap.s.opts.FS.RemoveAll(snap.s.dir.path(snapshotDir)) //nolint:errcheck // retried by the next snapshot and by Open
	}
}

// cancel ends the current snapshot, if there is one. Its reader gets the given error.
func (all *snapshots) cancel(reason error) {
	if snap := all.current.Load(); snap != nil {
		snap.end(reason)
	}
}

// adoptLocked moves a segment out of the log if the current snapshot still needs it, and reports
// whether it did.
func (all *snapshots) adoptLocked(seg *segment) bool {
	snap := all.current.Load()
	if snap == nil || snap.unread[seg.path] == 0 {
		return false
	}
	if err := snap.s.opts.FS.Rename(seg.path, snap.adoptedPath(seg.path)); err != nil {
		snap.endLocked(fmt.Errorf("retention deleted a segment before the backup had read it: %w", err))
		return false
	}
	snap.unread[seg.path] = seg.size.Load() // the last segment has grown since the snapshot
	snap.adopted.Add(snap.unread[seg.path])
	return true
}

// heldBytes returns the disk space that ending the snapshot would free: that of the adopted
// segments, and of the files that the view has replaced since the checkpoint.
func (snap *Snapshot) heldBytes() int64 {
	fsys, held := snap.s.opts.FS, snap.adopted.Load()
	names, _ := fsys.List(snap.viewDir) // the directory is gone if the snapshot has just ended
	for _, name := range names {
		if _, err := fsys.Stat(fsys.PathJoin(snap.s.dir.path(ViewDir), name)); err == nil {
			continue
		}
		if info, err := fsys.Stat(fsys.PathJoin(snap.viewDir, name)); err == nil {
			held += info.Size()
		}
	}
	return held
}
