package local

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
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
//     fail. Corruption in earlier records is detected by Read.

const adviseRestore = "restore a backup with rocketmqtt restore"

// recover opens the view and the log. lossy reports that the view was rebuilt from an incomplete
// log (rebuild.go).
func (s *Store) recover() (lossy bool, err error) {
	list, err := s.loadSegments()
	if err != nil {
		return false, err
	}
	if lossy, err = s.prepareView(list); err != nil {
		return false, err
	}
	if s.view, err = openView(s); err != nil {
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

// recoverLog brings the view up to date with the log, and makes the log ready for writing.
func (s *Store) recoverLog(list segments) error {
	// A crash may have left a segment whose directory entry is not yet durable.
	if err := kv.SyncDir(s.opts.FS, s.logDir); err != nil {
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
	if err := s.repairTail(last, t); err != nil {
		return err
	}
	if err := s.resumeClock(t.time); err != nil {
		return err
	}
	s.writer.durable.Store(t.offset)
	s.writer.end = t.offset
	if err := s.replay(list, t.offset); err != nil {
		return fmt.Errorf("%w; %s, or discard the newest part of the log by moving this segment and all later ones elsewhere",
			err, adviseRestore)
	}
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
	s.next.Store(end)
	return nil
}

// create starts an empty log.
func (s *Store) create() error {
	if n := s.view.state.next; n > 0 {
		return fmt.Errorf(
			"%s has no segments, but its view reflects %d records; put the segments back, %s, "+
				"or remove the whole directory to start over: %w",
			s.logDir, n, adviseRestore, store.ErrCorrupt)
	}
	var salt [4]byte
	if _, err := rand.Read(salt[:]); err != nil {
		return fmt.Errorf("generate a salt: %w", err)
	}
	s.salt = binary.LittleEndian.Uint32(salt[:])
	s.clock.beginLog()
	return s.beginSegment(0, 0)
}

// loadSegments reads and cross-checks the segment headers. It removes the last segment if a crash
// interrupted its creation.
func (s *Store) loadSegments() (segments, error) {
	bases, err := listSegments(s.opts.FS, s.logDir)
	if err != nil {
		return nil, err
	}
	var list segments
	for i, base := range bases {
		path := s.opts.FS.PathJoin(s.logDir, segmentName(base))
		seg, err := readSegment(s.opts.FS, path, base)
		if errors.Is(err, errSegmentHeader) && i == len(bases)-1 {
			empty, emptyErr := s.neverWritten(path)
			if emptyErr != nil {
				return nil, emptyErr
			}
			if empty {
				s.log.Info("removed an incomplete segment left by a crash", "segment", path)
				return list, s.removeSegment(path)
			}
		}
		if errors.Is(err, errSegmentHeader) {
			err = fmt.Errorf("%w: %w; %s", err, store.ErrCorrupt, adviseRestore)
		}
		if err != nil {
			return nil, err
		}
		if i > 0 {
			prev := list[i-1]
			if seg.salt != prev.salt {
				return nil, fmt.Errorf("segments %s and %s belong to different logs: %w", path, prev.path, store.ErrCorrupt)
			}
			if seg.prevBase != prev.base || seg.prevEnd < prev.base || seg.prevEnd > base {
				return nil, fmt.Errorf("segment %s is missing: it should precede %s, but the preceding file is %s; put it back or %s: %w",
					s.opts.FS.PathJoin(s.logDir, segmentName(seg.prevBase)), path, prev.path, adviseRestore, store.ErrCorrupt)
			}
		}
		list = append(list, seg)
	}
	return list, nil
}

// neverWritten reports whether no record was ever written to a segment file, which means that only
// zeros follow its header.
func (s *Store) neverWritten(path string) (bool, error) {
	f, err := s.opts.FS.Open(path)
	if err != nil {
		return false, fmt.Errorf("open segment %s: %w", path, err)
	}
	defer f.Close() //nolint:errcheck // read-only
	buf := make([]byte, scanChunk)
	for pos := int64(segmentHeader); ; pos += int64(len(buf)) {
		n, err := f.ReadAt(buf, pos)
		if !isZero(buf[:n]) {
			return false, nil
		}
		if errors.Is(err, io.EOF) {
			return true, nil
		}
		if err != nil {
			return false, fmt.Errorf("read segment %s at byte %d: %w", path, pos, err)
		}
	}
}

func (s *Store) removeSegment(path string) error {
	if err := s.opts.FS.Remove(path); err != nil {
		return fmt.Errorf("remove %s: %w", path, err)
	}
	return kv.SyncDir(s.opts.FS, s.logDir)
}

// logTail describes the end of the log.
type logTail struct {
	offset  int64 // offset of the next record
	pos     int64 // file position of the next record
	synced  int64 // the file is known to be synced up to this position; may be 0
	size    int64 // size of the file
	time    int64 // time of the last record, or the segment's creation time if it is empty
	invalid error // why the data at pos is invalid, or nil if there is no data
}

// readTail reads the entire last segment to find the end of the log.
func (s *Store) readTail(last *segment) (t logTail, err error) {
	r := scanner{fs: s.opts.FS, salt: s.salt, limit: maxRecordLimit, segs: segments{last}, end: math.MaxInt64}
	defer r.close()
	if err := r.open(0); err != nil {
		return t, err
	}
	t = logTail{size: r.size, time: last.created}
	for r.pos < r.size {
		at := r.pos
		h, _, err := r.next()
		if bad := (*corruption)(nil); errors.As(err, &bad) {
			t.invalid = err
			break
		}
		if err != nil {
			return t, err
		}
		t.time = h.time
		if h.lag == 0 {
			t.synced = at
		}
	}
	t.offset, t.pos = r.offset, r.pos
	if t.invalid == nil {
		return t, nil
	}
	return t, s.validateTail(last, &r, &t)
}

// validateTail checks that the log may be truncated at the end that t describes. It returns an
// error if the invalid data after that point had been synced, because that means corruption rather
// than a torn write.
func (s *Store) validateTail(last *segment, r *scanner, t *logTail) error {
	rest := make([]byte, t.size-t.pos)
	n, err := r.file.ReadAt(rest, t.pos)
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read segment %s at byte %d: %w", last.path, t.pos, err)
	}
	rest = rest[:n]
	if isZero(rest) {
		t.invalid = nil
		return nil
	}
	if at := findWatermarkAbove(rest, t.offset, s.salt); at >= 0 {
		return fmt.Errorf("%w; the record at byte %d was written after this one was synced, so this is corruption and not a torn write; "+
			"%s, or discard the records from offset %d on by moving the file elsewhere",
			t.invalid, t.pos+int64(at), adviseRestore, last.base)
	}
	s.log.Warn("discarding an incomplete, unacknowledged write at the end of the log",
		"segment", last.path, "byte", t.pos, "offset", t.offset, "bytes", len(bytes.TrimRight(rest, "\x00")), "why", t.invalid)
	return nil
}

// findWatermarkAbove searches b for a valid record whose sync watermark proves that the given
// offset had been synced. It returns the byte position of that record in b, or -1.
func findWatermarkAbove(b []byte, offset int64, salt uint32) int {
	le := binary.LittleEndian
	for i := 1; i+recordHeader <= len(b); i++ {
		if o := int64(le.Uint64(b[i+offOffset:])); o <= offset || o > offset+math.MaxUint32 {
			continue
		}
		h, ok := parseHeader(b[i:], salt)
		if !ok || h.offset-int64(h.lag) <= offset || h.size() > int64(len(b)-i) {
			continue
		}
		if h.bodyOK(b[i+recordHeader:i+int(h.size())], salt) {
			return i
		}
	}
	return -1
}

// checkLogEnd verifies that the log has every record that the view knows to be synced.
func checkLogEnd(v *sessionView, last *segment, t logTail) error {
	if t.offset < v.state.durable {
		return fmt.Errorf(
			"segment %s ends at byte %d, offset %d, but the log was synced up to offset %d, "+
				"so its end or a later segment is missing; %s: %w",
			last.path, t.pos, t.offset, v.state.durable, adviseRestore, store.ErrCorrupt)
	}
	return nil
}

// checkLogStart verifies that no segment is missing before the first one.
func (s *Store) checkLogStart(v *sessionView, first *segment) error {
	if first.base > v.first {
		return fmt.Errorf(
			"segment %s is missing: the log starts with %s at offset %d, but according to the view, "+
				"retention has not deleted anything from offset %d on; put the file back, %s, "+
				"or give up the pending messages in between with rocketmqtt serve --rebuild-view: %w",
			s.opts.FS.PathJoin(s.logDir, segmentName(v.first)), first.path, first.base, v.first, adviseRestore, store.ErrCorrupt)
	}
	return nil
}

// repairTail rewrites and syncs the end of the last segment, so that the disk holds exactly the
// valid records followed by zeros. It leaves the segment open for writing.
func (s *Store) repairTail(last *segment, t logTail) error {
	f, err := s.opts.FS.OpenReadWrite(last.path, writeCategory)
	if err != nil {
		return fmt.Errorf("open segment %s: %w", last.path, err)
	}
	s.writer.segment, s.writer.file = last, f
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
	s.writer.filled = t.size
	return nil
}

// replayChunk is the number of records that a replay applies per transaction.
const replayChunk = 4096

// replay applies the log to the view, up to the offset end. It starts at the beginning of an index
// block, slightly earlier than the view needs, in order to collect the file positions of that
// block.
func (s *Store) replay(list segments, end int64) error {
	v := s.view
	from := max(min(v.state.next, end)&^blockMask, list[0].base)
	if from >= end {
		return nil
	}
	r := scanner{fs: s.opts.FS, salt: s.salt, limit: maxRecordLimit, segs: list, end: end}
	defer r.close()
	if err := s.seek(&r, from); err != nil {
		return err
	}
	t := v.txn()
	defer func() { t.Close() }()
	for n := 0; ; n++ {
		h, body, err := r.next()
		if errors.Is(err, io.EOF) {
			return t.commit(max(end, v.state.next), max(end, v.state.durable))
		}
		if err != nil {
			return err
		}
		// A start record may be committed in several steps, so commit the earlier records first.
		if n == replayChunk || h.kind == kindStart {
			if err := t.commit(max(h.offset, v.state.next), v.state.durable); err != nil {
				return err
			}
			t.Close()
			t, n = v.txn(), 0
		}
		pos := r.pos - h.size()
		if h.offset < v.state.next {
			err = t.mark(&h, pos)
		} else {
			err = t.record(&h, body, pos)
		}
		if err != nil {
			return err
		}
	}
}
