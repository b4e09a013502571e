package local

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// Recovery has four steps:
//
//  1. Read the header of every segment. All must have the same salt, and each must refer to its
//     predecessor.
//  2. Read the last segment in full. The log ends at the first invalid record, which is normally
//     a torn write. If that record is known to have been synced, it is corrupt, and Open fails. The
//     evidence is either the sync watermark of a later record (record.go) or the view's state.
//  3. Rewrite the end of the log and zero the rest of the file. Records after the last known sync
//     may exist only in the page cache, which can even hold data that a failed sync has lost.
//  4. Replay the records that the view does not reflect yet. Corruption among them also makes Open
//     fail. Corruption in earlier records is detected by Read (damage.go).

const adviseRestore = "restore a backup with rocketmqtt restore"

// recover opens the view and the log. lossy reports that the view was rebuilt from an incomplete
// log (rebuild.go).
func (s *Store) recover() (lossy bool, err error) {
	list, err := s.dir.loadSegments()
	if err != nil {
		return false, err
	}
	return s.recoverFrom(list)
}

func (s *Store) recoverFrom(list segments) (lossy bool, err error) {
	lossy, err = s.prepareView(list)
	if err != nil {
		return false, err
	}
	s.view, err = openView(s)
	if err != nil {
		return false, err
	}
	if len(list) == 0 {
		return false, s.create()
	}
	if list[0].base > s.view.first { // prepareView allows this only with Options.RebuildView
		if err := s.acceptLogStart(list[0].base); err != nil {
			return false, err
		}
	}
	return lossy, s.recoverLog(list)
}

// abandonRecovery closes what a failed recovery has opened, so that another one can begin.
func (s *Store) abandonRecovery() error {
	err := s.writer.close()
	if s.view != nil {
		err = errors.Join(err, s.view.db.Close())
		s.view = nil
	}
	return err
}

// recoverLog brings the view up to date with the log, and makes the log ready for writing.
func (s *Store) recoverLog(list segments) error {
	// A crash may have left a segment whose directory entry is not yet durable.
	if err := kv.SyncDir(s.opts.FS, s.dir.path(LogDir)); err != nil {
		return err
	}

	s.salt = list[0].salt
	s.segs.Store(&list)
	last := list[len(list)-1]
	t, err := s.readTail(last)
	if err != nil {
		return err
	}
	if err := checkLogEnd(s.view, last, t); err != nil {
		return err
	}
	if t.torn > 0 {
		s.log.Warn("discarding an incomplete, unacknowledged write at the end of the log",
			"segment", last.path, "byte", t.pos, "offset", t.offset, "bytes", t.torn)
	}

	if err := s.writer.repairTail(s.opts.FS, last, t); err != nil {
		return err
	}
	if err := s.resumeClock(t.time); err != nil {
		return err
	}

	// The start record takes its watermark from durable. Without a view, only that watermark shows
	// that the last batch of the previous run was synced.
	s.writer.durable.Store(t.offset)
	s.writer.end = t.offset
	if err := s.view.removeStrayFragments(); err != nil {
		return err
	}
	if err := s.replay(list, t.offset); err != nil {
		return err
	}

	// With Options.NoSync, the view can reflect records that the log has lost. Sessions may have
	// read past those offsets, and would skip new messages that got them again.
	end := t.offset
	if ahead := s.view.state.next; ahead > end {
		s.log.Warn("acknowledged records are missing from the end of the log", "lost", ahead-end, "from_offset", end,
			"hint", "they had not been synced; flushDiskType=SYNC_FLUSH protects against a power loss")
		if err := s.writer.close(); err != nil {
			return err
		}
		if err := s.beginSegment(ahead, end); err != nil {
			return err
		}
		end = ahead
		s.writer.durable.Store(end)
		s.writer.end = end
	}

	s.tail.Store(end)
	s.next.Store(end) // the topic index is verified against it before the first batch sets it
	return nil
}

// create starts an empty log.
func (s *Store) create() error {
	if n := s.view.state.next; n > 0 {
		return needsRepair(fmt.Errorf("%s has no segments, but its view reflects %d records; put them back if you have them",
			s.dir.path(LogDir), n))
	}
	s.salt = newSalt()
	if err := s.beginClock(); err != nil {
		return err
	}
	return s.beginSegment(0, 0)
}

func newSalt() uint32 {
	var salt [4]byte
	_, _ = rand.Read(salt[:]) // never fails
	return binary.LittleEndian.Uint32(salt[:])
}

// logTail describes the end of the log.
type logTail struct {
	offset int64 // offset of the next record
	pos    int64 // file position of the next record
	synced int64 // the file is known to be synced up to this position; may be 0
	size   int64 // size of the file
	time   int64 // time of the last record, or the segment's creation time if it is empty
	torn   int64 // approximate size of the invalid data at pos
}

// readTail reads the entire last segment to find the end of the log. It returns an error if invalid
// data had been synced, because that means corruption rather than a torn write.
func (s *Store) readTail(last *segment) (t logTail, err error) {
	m, err := mapSegment(s.opts.FS, last, unknownEnd)
	if err != nil {
		return t, err
	}
	h := m.holes[0]
	t = logTail{offset: h.from.offset, pos: h.from.pos, synced: h.synced, size: last.size.Load(), time: h.time}
	switch {
	case m.unreadable != nil:
		return t, needsRepair(m.unreadable)
	case m.watermark > t.offset:
		return t, needsRepair(h.describe(last, "the record is damaged, and a later one shows that it had been synced"))
	}
	file := kv.OpenWindow(s.opts.FS, last.path)
	file.Each(t.pos, t.size, func(b []byte) { t.torn += int64(len(bytes.TrimRight(b, "\x00"))) })
	return t, file.Close()
}

// checkLogEnd verifies that the log has every record that the view knows to be synced.
func checkLogEnd(v *sessionView, last *segment, t logTail) error {
	if t.offset < v.state.durable {
		return needsRepair(fmt.Errorf(
			"segment %s ends at byte %d, offset %d, but the log was synced up to offset %d, so its end or a later segment is missing",
			last.path, t.pos, t.offset, v.state.durable))
	}
	return nil
}

// checkLogStart verifies that no segment is missing before the first one.
func (s *Store) checkLogStart(v *sessionView, first *segment) error {
	if first.base > v.first {
		return needsRepair(fmt.Errorf(
			"segment %s is missing: the log starts with %s at offset %d, but according to the view, "+
				"retention has not deleted anything from offset %d on; put the file back if you have it",
			s.dir.segmentPath(v.first), first.path, first.base, v.first))
	}
	return nil
}

// repairTail rewrites and syncs the end of the last segment, so that the disk holds exactly the
// valid records followed by zeros. It leaves the segment open for writing.
func (w *writer) repairTail(fsys vfs.FS, last *segment, t logTail) error {
	f, err := fsys.OpenReadWrite(last.path, writeCategory)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", last.path, err)
	}
	w.segment, w.file = last, f
	buf := make([]byte, scanChunk)
	for pos := t.synced; pos < t.size; {
		b := buf[:min(int64(len(buf)), t.size-pos)]
		if _, err := f.ReadAt(b, pos); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("read segment %s at byte %d: %w", last.path, pos, err)
		}
		if wipe := max(t.pos-pos, 0); wipe < int64(len(b)) {
			clear(b[wipe:])
		}
		if _, err := f.WriteAt(b, pos); err != nil {
			return fmt.Errorf("write segment %s at byte %d: %w", last.path, pos, err)
		}
		pos += int64(len(b))
	}
	if err := f.Sync(); err != nil {
		return fmt.Errorf("sync segment %s: %w", last.path, err)
	}
	last.size.Store(t.pos)
	w.filled = t.size
	return nil
}
