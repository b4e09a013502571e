package local

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// logRepair is the part of a repair that concerns the segments. It writes only segment headers. A
// missing segment is replaced by a header alone, so that its records form a hole like any other.
type logRepair struct {
	repairEnv
	list     segments
	headless map[*segment]bool // the segments whose header is damaged or missing
	tail     logTail           // of the last segment
	lostEnd  bool              // an unknown number of records is missing after tail.offset
	next     *segment          // the segment to start, or nil if the last one can be continued
}

// readHeaders lists the segments that exist.
func (l *logRepair) readHeaders() error {
	bases, err := listSegments(l.dir.fs, l.dir.path(LogDir))
	if err != nil {
		return err
	}
	l.headless = map[*segment]bool{}
	var intact *segment
	for i, base := range bases {
		seg, err := l.dir.loadSegment(base, i == len(bases)-1)
		switch {
		case errors.Is(err, ErrNeedsRepair):
			seg = l.standIn(base)
		case err != nil || seg == nil:
			return err
		case intact != nil && seg.salt != intact.salt:
			return errForeignSegment(seg, intact)
		default:
			intact = seg
		}
		l.list = append(l.list, seg)
	}
	return nil
}

func (l *logRepair) standIn(base int64) *segment {
	seg := l.dir.newSegment(base, base)
	seg.size.Store(l.dir.fileSize(seg.path))
	l.headless[seg] = true
	return seg
}

// link fills the gaps in the list, and makes each segment refer to its predecessor.
func (l *logRepair) link(v *viewRepair) {
	if (len(l.list) == 0 && (v.state.next > 0 || v.defect != nil)) || (len(l.list) > 0 && v.isExact && v.first < l.list[0].base) {
		l.list = slices.Insert(l.list, 0, l.standIn(v.first))
	}
	for i := 1; i < len(l.list); i++ {
		prev := l.list[i-1]
		if base := l.list[i].prevBase; base > prev.base && base < l.list[i].base {
			l.list = slices.Insert(l.list, i, l.standIn(base))
		}
		if seg := l.list[i]; !seg.follows(prev) {
			seg.prevBase, seg.prevEnd, l.headless[seg] = prev.base, seg.base, true
		}
	}
}

// verify maps all segments, and adds their damage to the report.
func (l *logRepair) verify(v *viewRepair) error {
	l.link(v)
	if len(l.list) == 0 {
		return nil
	}
	salt, err := l.findSalt(v)
	if err != nil {
		return err
	}

	p := newProgress(l.opts, "verify the log", l.list.bytes())
	for i, seg := range l.list {
		seg.salt = salt
		m, err := mapSegment(l.dir.fs, seg, l.list.end(i, unknownEnd))
		err = cmp.Or(err, p.add(seg.size.Load()))
		if err != nil {
			return err
		}
		seg.created = cmp.Or(seg.created, m.firstTime)
		if i == len(l.list)-1 { // This comes first, so that a torn write is not reported as damage.
			l.findEnd(seg, m, v.state.durable)
		}
		l.noteDamage(seg, m)
	}

	// A segment of unknown age counts as young, so that retention deletes nothing early.
	created := cmp.Or(l.tail.time, l.wall().UnixMilli()-v.clockAhead)
	for _, seg := range slices.Backward(l.list) {
		seg.created = cmp.Or(seg.created, created)
		created = seg.created
	}
	return nil
}

// noteDamage makes readers go around the holes of a segment, and adds its damage to the report.
func (l *logRepair) noteDamage(seg *segment, m *segmentMap) {
	if len(m.holes) > 0 || m.unreadable != nil {
		l.damage.setMap(seg, m)
	}
	isReported := l.damage.noteHoles(seg, m)
	if !l.headless[seg] {
		return
	}

	if !isReported {
		l.damage.addFinding(finding{File: path.Join(LogDir, segmentName(seg.base)), What: "the header is damaged"}, 0)
	}
	l.damage.setAside(seg.path, 0, segmentHeader) // The repair is about to overwrite the header.
}

// findEnd decides where the last segment ends, and removes the holes from m that are torn writes.
func (l *logRepair) findEnd(last *segment, m *segmentMap, durable int64) {
	durable = max(durable, m.watermark)
	if l.headless[last] {
		// The header was synced, so whatever destroyed it is no torn write.
		durable = max(durable, last.base+1)
	}
	n := slices.IndexFunc(m.holes, func(h hole) bool { return h.from.offset >= durable || h.to.offset == unknownEnd })
	h := &m.holes[n]
	l.tail = logTail{offset: h.from.offset, pos: h.from.pos, synced: h.synced, size: h.from.pos, time: h.time}
	if n > 0 {
		l.tail.synced = max(l.tail.synced, m.holes[n-1].to.pos)
	}
	l.lostEnd = h.from.offset < durable
	if l.lostEnd {
		h.to.offset, l.tail.offset, l.tail.synced = durable, durable, h.from.pos
		n++
	}
	m.holes = m.holes[:n]
}

// planEnd decides where the log continues, and from where on the view lacks changes.
func (l *logRepair) planEnd(r *repairState, v *viewRepair) {
	if len(l.list) == 0 {
		return
	}
	last := l.list[len(l.list)-1]
	if h := l.list.nextHole(v.replayFrom); h != nil {
		r.ChangesFrom = min(r.ChangesFrom, h.from.offset)
	}
	base := max(l.tail.offset, v.state.next, last.base+1)
	switch {
	case l.lostEnd, v.remains != nil && v.mayLackState():
		// Nothing says how far the log went. Sessions, webhooks and the API may refer to the lost
		// offsets, so skip as many as a segment can hold.
		base += max(l.ledger.Sizes().Segment, last.size.Load()) / recordHeader
		r.ChangesFrom = min(r.ChangesFrom, l.tail.offset)
	case last.damage.Load() == nil && v.state.next <= l.tail.offset:
		return
	}
	l.next = l.dir.newSegment(base, l.tail.offset)
	l.next.salt, l.next.prevBase, l.next.created = last.salt, last.base, max(l.tail.time, last.created)
}

// write makes the segments acceptable to recovery. The new segment comes first, because a damaged
// header may be the only evidence that the end of the log is lost.
func (l *logRepair) write() error {
	if l.next != nil {
		if l.tail.synced < l.tail.pos {
			var w writer
			if err := errors.Join(w.repairTail(l.dir.fs, l.list[len(l.list)-1], l.tail), w.close()); err != nil {
				return err
			}
		}
		f, err := createSegment(l.dir.fs, l.dir.path(LogDir), l.next)
		if err != nil {
			return err
		}
		if err := f.Close(); err != nil {
			return err
		}
		l.list = append(l.list, l.next)
	}
	for _, seg := range l.list {
		if !l.headless[seg] {
			continue
		}
		if err := l.rewriteHeader(seg); err != nil {
			return fmt.Errorf("write header of segment %s: %w", seg.path, err)
		}
	}
	return kv.SyncDir(l.dir.fs, l.dir.path(LogDir))
}

// rewriteHeader writes the whole first block, because a part of an unreadable block cannot be
// written.
func (l *logRepair) rewriteHeader(seg *segment) error {
	old := kv.OpenWindow(l.dir.fs, seg.path)
	block := append(seg.appendHeader(nil), old.At(segmentHeader, kv.DiskBlock-segmentHeader)...)
	if err := old.Close(); err != nil {
		return err
	}
	f, err := l.dir.fs.OpenReadWrite(seg.path, writeCategory)
	if err != nil {
		return err
	}
	seg.size.Store(max(seg.size.Load(), segmentHeader))
	_, err = f.WriteAt(block, 0)
	return errors.Join(err, f.Sync(), f.Close())
}

// findSalt returns the salt of the log. A small log has a single header, and without the salt, its
// loss would cost every record.
func (l *logRepair) findSalt(v *viewRepair) (uint32, error) {
	if i := slices.IndexFunc(l.list, func(seg *segment) bool { return !l.headless[seg] }); i >= 0 {
		return l.list[i].salt, nil
	}
	if v.sample != nil {
		return saltOf(v.sample), nil
	}
	for _, seg := range l.list {
		file := kv.OpenWindow(l.dir.fs, seg.path)
		salt, found := searchSalt(file, seg.base)
		if err := file.Close(); err != nil || found {
			return salt, err
		}
	}
	return newSalt(), nil
}

// searchSalt returns the salt of the last record in a file whose two checksums agree on one. The
// first such record could be inside the payload of a damaged record.
func searchSalt(file *kv.Window, base int64) (salt uint32, found bool) {
	var h header
	budget := 16 * file.Size // keeps payloads that resemble headers from taking quadratic time
	for pos := int64(segmentHeader); pos+recordHeader <= file.Size && budget > 0; pos++ {
		b := file.At(pos, recordHeader)
		h.decode(b)
		if h.offset < base || h.offset-base > math.MaxUint32 || h.kind == 0 || h.kind > kindRetainedExpired {
			continue
		}
		if candidate := saltOf(b); (found && candidate == salt) || bodyVerifies(file, pos, &h, candidate) {
			salt, found, pos = candidate, true, pos+h.size()-1
		} else if pos+h.size() <= file.Size {
			budget -= h.size()
		}
	}
	return salt, found
}

// saltOf returns the only salt with which a record header verifies, by running the CRC backward.
func saltOf(rec []byte) uint32 {
	const polynomial = 0x05EC76F1 // crc32.Castagnoli, rotated left by one bit
	crc := ^binary.LittleEndian.Uint32(rec)
	for _, b := range slices.Backward(rec[4:recordHeader]) {
		for range 8 {
			crc = crc<<1 ^ crc>>31*polynomial
		}
		crc ^= uint32(b)
	}
	return ^crc
}
