package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// unreadableGrace is how long a segment has to be unreadable or missing before its records are
// given up. Unlike a checksum mismatch, an I/O error can be temporary.
const unreadableGrace = 10 * time.Second

// examine maps and reports the holes of a segment in which a scanner has failed. seen is the map
// that the scanner knew.
func (s *Store) examine(seg *segment, seen *segmentMap, cause error) error {
	defer s.damage.acquire()()
	end, segs := s.next.Load(), *s.segs.Load()
	switch {
	case seg.base < segs[0].base:
		return fmt.Errorf("retention has deleted %s: %w", seg.path, fs.ErrNotExist)
	case seg.damage.Load() != seen:
		return nil
	case time.Since(seg.unreadableSince) < unreadableGrace:
		return errReadAgain(cause)
	}
	m, err := mapSegment(s.opts.FS, seg, segs.end(segs.find(seg.base), end))
	switch {
	case err != nil:
		return err
	case m.unreadable == nil:
		seg.unreadableSince = time.Time{}
	case seg.unreadableSince.IsZero():
		seg.unreadableSince = time.Now()
		return errReadAgain(m.unreadable)
	}
	// The report comes first. With the map, other readers skip the holes and store their progress,
	// so a crash in between would leave a loss that nobody finds again.
	if s.noteHoles(seg, m) {
		s.publishDamage()
	}
	s.setMap(seg, m)
	if len(m.holes) == 0 {
		return nil
	}
	// Startup verifies the last segment and replays what the view has not flushed. It should not
	// refuse damage whose loss has already been reported.
	s.flushSoon()
	if seg == segs[len(segs)-1] {
		s.request(requestRoll)
	}
	return nil
}

// errReadAgain is the error of a read that may succeed later. It must not match corruption, because
// callers skip those records.
func errReadAgain(cause error) error {
	if errors.Is(cause, store.ErrCorrupt) {
		cause = errors.New(cause.Error())
	}
	return fmt.Errorf("the disk returned an error or inconsistent data: %w", cause)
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

// nextHole is segments.nextHole, without the cost of looking at each segment of an intact log.
func (s *Store) nextHole(segs segments, offset int64) *hole {
	if offset >= s.damage.holesBelow.Load() {
		return nil
	}
	return segs.nextHole(offset)
}

// setMap makes readers use the map of a segment.
func (s *Store) setMap(seg *segment, m *segmentMap) {
	if n := len(m.holes); n > 0 {
		s.damage.holesBelow.Store(max(s.damage.holesBelow.Load(), m.holes[n-1].to.offset))
	}
	seg.damage.Store(m)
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

// eachIntact calls visit for the records from an offset up to the end of r, except for those in
// holes. Any error from visit ends the iteration and is returned.
func (s *Store) eachIntact(r *scanner, from int64, visit func(h *header, body []byte) error) error {
	var h header
	var body []byte
	for from < r.end {
		err := s.seek(r, from)
		for err == nil {
			h, body, err = r.next()
			if err == nil {
				if err := visit(&h, body); err != nil {
					return err
				}
			}
		}
		bad, ok := err.(*corruption) //nolint:errorlint // a refusal wraps the corruption that it is about
		if !ok {
			return ignore(err, io.EOF)
		}
		from = bad.next
	}
	return nil
}

// ignore returns err, unless it is the expected error.
func ignore(err, expected error) error {
	if errors.Is(err, expected) {
		return nil
	}
	return err
}
