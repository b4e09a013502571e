package local

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"math"
	"sort"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// A damaged segment is never rewritten. Instead, mapSegment works out which of its offsets cannot
// be read, and readers go around those holes. That needs no disk space and no crash recovery.

// location is the offset of a record and its position in the segment file.
type location struct{ offset, pos int64 }

// hole is a range of consecutive records that do not verify.
type hole struct {
	from, to location
	// These describe the log if it ends at the hole; see logTail.
	time, synced int64
}

func (h *hole) describe(seg *segment, reason string) *corruption {
	return &corruption{path: seg.path, pos: h.from.pos, offset: h.from.offset, next: h.to.offset, reason: reason}
}

// segmentMap is the result of verifying a whole segment. It is immutable.
type segmentMap struct {
	holes []hole
	// starts has the record after each hole, and one record per kv.WindowSize bytes. It replaces
	// the positions in the view, which are incomplete around a hole.
	starts     []location
	firstTime  int64 // of the first intact record, or 0
	watermark  int64 // the highest sync watermark
	unreadable error // see kv.Window
}

// unknownEnd is the end of the last segment during recovery. The map of that segment ends with a
// hole that reaches up to this offset.
const unknownEnd = math.MaxInt64

// nextHole returns the hole that contains offset or else the first one after it. m may be nil.
func (m *segmentMap) nextHole(offset int64) *hole {
	if m == nil {
		return nil
	}
	if i := sort.Search(len(m.holes), func(i int) bool { return m.holes[i].to.offset > offset }); i < len(m.holes) {
		return &m.holes[i]
	}
	return nil
}

// nextHole is segmentMap.nextHole for the whole log.
func (l segments) nextHole(offset int64) *hole {
	for _, seg := range l[max(l.find(offset), 0):] {
		if h := seg.damage.Load().nextHole(offset); h != nil {
			return h
		}
	}
	return nil
}

// lostAt returns the error for an offset that is in a known hole, or else nil.
func (s *segment) lostAt(offset int64) *corruption {
	if h := s.damage.Load().nextHole(offset); h != nil && h.from.offset <= offset {
		lost := h.describe(s, "the record is damaged or missing")
		lost.offset = offset
		return lost
	}
	return nil
}

func countLost(holes []hole) (records int64) {
	for _, h := range holes {
		records += h.to.offset - h.from.offset
	}
	return records
}

// nearest returns the last known location at or before offset.
func (m *segmentMap) nearest(offset int64) location {
	return m.starts[max(sort.Search(len(m.starts), func(i int) bool { return m.starts[i].offset > offset })-1, 0)]
}

// mapper holds the state of one call to mapSegment.
type mapper struct {
	segmentMap
	file         *kv.Window
	salt         uint32
	end          int64
	time, synced int64
	// guessed is the state at the last hole whose end was found by a search, or nil.
	guessed *mapper
}

// mapSegment verifies the records of seg up to the offset end. It reads the file about once, with a
// buffer of fixed size.
func mapSegment(fsys vfs.FS, seg *segment, end int64) (*segmentMap, error) {
	m := mapper{file: kv.OpenWindow(fsys, seg.path), salt: seg.salt, end: end, time: seg.created}
	size := max(seg.size.Load(), segmentHeader)
	m.file.Size = min(m.file.Size, size)
	at := location{seg.base, segmentHeader}
	for m.starts = []location{at}; at.offset < end || (m.guessed != nil && at.pos < size); {
		h, ok := m.headerAt(at.pos)
		next := location{at.offset + 1, at.pos + h.size()}
		switch {
		case !ok || h.offset != at.offset || at.offset == end: // the rest may contradict a guess
			next = m.resume(at, location{end, size})
		case !bodyVerifies(m.file, at.pos, &h, m.salt):
			m.addHole(at, next)
		default:
			m.addRecord(at, &h)
		}
		at = next
	}
	m.unreadable = m.file.Unreadable
	return new(m.segmentMap), m.file.Close()
}

func (m *mapper) headerAt(pos int64) (header, bool) {
	h, ok := parseHeader(m.file.At(pos, recordHeader), m.salt)
	return h, ok && h.size() <= maxRecordLimit
}

func bodyVerifies(file *kv.Window, pos int64, h *header, salt uint32) bool {
	if pos+h.size() > file.Size {
		return false
	}
	file.Each(pos+recordHeader, pos+h.size(), func(b []byte) { salt = crc32.Update(salt, castagnoli, b) })
	return salt == h.bodyCRC
}

func (m *mapper) addRecord(at location, h *header) {
	m.time = h.time
	if h.lag == 0 {
		m.synced = at.pos
	}
	m.firstTime, m.watermark = cmp.Or(m.firstTime, h.time), max(m.watermark, h.offset-int64(h.lag))
	if at.pos-m.starts[len(m.starts)-1].pos >= kv.WindowSize {
		m.starts = append(m.starts, at)
	}
}

func (m *mapper) addHole(from, to location) {
	m.starts = append(m.starts, to)
	if n := len(m.holes); n > 0 && m.holes[n-1].to.offset >= from.offset {
		m.holes[n-1].to = to
		return
	}
	m.holes = append(m.holes, hole{from: from, to: to, time: m.time, synced: m.synced})
}

// resume adds the hole that begins with a damaged header, and returns its end, which is last if no
// record follows.
//
// The search passes through payloads. Clients do not know the salt, but a payload can be a copy of
// this log, whose offsets are too low, or of a log that was restored from the same backup. In the
// second case, the real records follow the payload and contradict it, which withdraws the guess.
func (m *mapper) resume(bad, last location) location {
	for pos := bad.pos; pos+recordHeader <= m.file.Size; pos++ {
		offset := int64(binary.LittleEndian.Uint64(m.file.At(pos, recordHeader)[offOffset:]))
		if offset <= m.starts[0].offset || offset > m.end || offset-bad.offset > math.MaxUint32 {
			continue
		}
		h, ok := m.headerAt(pos)
		if !ok {
			continue
		}
		if offset < bad.offset && m.contradictsGuess(&h) {
			bad, *m = m.guessedHole().from, *m.guessed
		}
		if offset > bad.offset {
			last = location{offset, pos}
			break
		}
	}
	if bad.offset == m.end {
		return last
	}
	m.addHole(bad, last)
	m.guessed = nil
	m.guessed = new(*m)
	m.guessed.starts = m.starts[:len(m.starts)-1]
	return last
}

func (m *mapper) guessedHole() *hole { return &m.holes[len(m.guessed.holes)-1] }

// contradictsGuess reports whether h belongs after the start of the guessed hole, and is not a copy
// of a record that was found there.
func (m *mapper) contradictsGuess(h *header) bool {
	if m.guessed == nil || h.offset <= m.guessed.starts[len(m.guessed.starts)-1].offset || h.offset <= m.guessedHole().from.offset {
		return false
	}
	for at := m.nearest(h.offset); ; {
		found, ok := m.headerAt(at.pos)
		switch {
		case !ok:
			return h.offset < m.guessedHole().to.offset
		case found == *h:
			m.guessed = nil
			return false
		case found.offset >= h.offset:
			return true
		}
		at.pos += found.size()
	}
}
