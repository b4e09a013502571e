package local

import (
	"errors"
	"io/fs"
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// maxTimeInversion is how far, in milliseconds, timestamps in the log may be out of order. A record
// is timestamped before it waits for an offset, so it can end up after a newer record.
const maxTimeInversion = 1000

// At implements store.Log. It does a binary search, which reads about 20 records.
func (s *Store) At(_ store.Queue, ms int64) (int64, error) {
	if !s.users.enter() {
		return 0, store.ErrClosed
	}
	defer s.users.leave()
	ms -= maxTimeInversion
	for {
		end, segs := s.next.Load(), *s.segs.Load()
		i := sort.Search(len(segs), func(i int) bool { return segs[i].created > ms }) - 1
		if i < 0 {
			return s.searchKept(segs[0].base, ms)
		}
		at, err := s.searchSegment(segs, i, end, ms)
		if err != nil && errors.Is(err, fs.ErrNotExist) && (*s.segs.Load())[0] != segs[0] {
			continue // retention deleted the segment in the meantime
		}
		return at, err
	}
}

// searchSegment returns the offset of the first record in segment i that is timestamped at or after
// the given time, or the end of the segment if there is no such record.
func (s *Store) searchSegment(segs segments, i int, end, ms int64) (int64, error) {
	r := s.newScanner(segs, end)
	defer r.release()
	low, high := segs[i].base, segs.end(i, end)
	for low < high {
		// If the middle is in a hole, the next intact record stands in for it.
		middle, older := low+(high-low)/2, false
		err := r.eachIntact(middle, func(h *header, _ []byte) error {
			older = h.time < ms
			return kv.Stop
		})
		switch {
		case ignore(err, kv.Stop) != nil:
			return low, ignoreCorruption(err)
		case older:
			low = middle + 1
		default:
			high = middle
		}
	}
	return low, nil
}

// searchKept returns the offset after the last kept message that is older than the given time, or
// the floor if there is none.
func (s *Store) searchKept(end, ms int64) (int64, error) {
	low, high := s.kept.Load().floor, end
	for low < high {
		middle, older := low+(high-low)/2, false
		err := s.kept.each(middle, high, func(h *header, _ []byte) error {
			older = h.time < ms
			if older {
				low = h.offset + 1
			}
			return kv.Stop
		}, s.kept.skipDamaged)
		if err != nil {
			return low, err
		}
		if !older {
			high = middle
		}
	}
	return low, nil
}

// ignoreCorruption turns store.ErrCorrupt into nil, because Read will report the damage. A binary
// search that stops at a corrupt record can still return its lower bound, because every record
// below that bound is older than the requested time.
func ignoreCorruption(err error) error {
	if errors.Is(err, store.ErrCorrupt) {
		return nil
	}
	return err
}
