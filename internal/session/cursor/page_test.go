package cursor

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// spreadLog is a store whose messages are spread over several queues. New messages arrive while it
// is being read.
type spreadLog struct {
	store.Log

	mu     sync.Mutex
	random *rand.Rand
	queues [][]store.Record // offsets have gaps, which stand for messages on other topics
	place  int64
	more   int // the number of messages still to be appended
}

// appendLocked appends up to n messages, each to a random queue.
func (s *spreadLog) appendLocked(n int) {
	for range min(n, s.more) {
		s.more--
		s.place++
		q := s.random.IntN(len(s.queues))
		at := store.Position{Queue: store.Queue(q), Offset: int64(s.random.IntN(3))}
		if n := len(s.queues[q]); n > 0 {
			at.Offset += s.queues[q][n-1].Offset + 1
		}
		s.queues[q] = append(s.queues[q], store.Record{Position: at, Topic: "t", Order: store.Order{LogOffset: s.place}})
	}
}

// Spread implements store.Log.
func (s *spreadLog) Spread(store.Queue) (all []store.Queue) {
	for q := range s.queues {
		all = append(all, store.Queue(q))
	}
	return all
}

// Read implements store.Log. It stops at random points, as a real store may.
func (s *spreadLog) Read(from store.Position, _ *store.Query, _ int) (recs []store.Record, next, missed int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.appendLocked(s.random.IntN(4))
	defer s.appendLocked(s.random.IntN(4))
	next = from.Offset
	limit := 1 + s.random.IntN(5)
	for _, r := range s.queues[from.Queue] {
		if r.Offset < from.Offset {
			continue
		}
		if len(recs) == limit {
			return recs, next, 0, nil
		}
		// stop after skipping messages on other topics
		if s.random.IntN(8) == 0 && next < r.Offset {
			return recs, r.Offset, 0, nil
		}
		recs, next = append(recs, r), r.Offset+1
	}
	return recs, next, 0, nil
}

// Pages contain every message exactly once and in stored order, regardless of where reads stop and
// which messages arrive in the meantime.
func TestPagesOfSeveralQueuesAreInOrder(t *testing.T) {
	for seed := range uint64(500) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			const all = 200
			s := &spreadLog{random: rand.New(rand.NewPCG(seed, 0)), more: all}
			s.queues = make([][]store.Record, 2+s.random.IntN(7))
			s.appendLocked(s.random.IntN(all))
			ps := make(List, len(s.queues))
			for q := range ps {
				ps[q].Queue = store.Queue(q)
			}
			place, ended := int64(0), 0
			for ended < 2 { // a second page picks up messages that arrived during the first
				pg, _, err := ReadPage(s, ps.Together(&ps[0], s.Spread), &store.Query{}, 1+s.random.IntN(50))
				if err != nil {
					t.Fatal(err)
				}
				for _, r := range pg.Records {
					place++
					if r.Order.LogOffset != place {
						t.Fatalf("got message %d, want %d", r.Order.LogOffset, place)
					}
				}
				for i, at := range pg.Next {
					ps[i].Next = at.Offset
				}
				if pg.Ended && s.more == 0 {
					ended++
				}
			}
			if place != all {
				t.Errorf("got %d of %d messages", place, all)
			}
		})
	}
}

// unindexedLog has an index for the start of each queue, and cannot read the rest. As with the real
// index, a read at the gap first waits, and only the next one gets the error.
type unindexedLog struct {
	store.Log
	gaps   [2]int64
	waited [2]bool
}

// Read implements store.Log.
func (l *unindexedLog) Read(from store.Position, _ *store.Query, _ int) (recs []store.Record, next, missed int64, err error) {
	gap, waited := l.gaps[from.Queue], l.waited[from.Queue]
	l.waited[from.Queue] = false
	switch {
	case from.Offset < gap:
		return nil, gap, 0, nil
	case waited:
		return nil, gap, 0, store.ErrUnavailable
	}
	l.waited[from.Queue] = true
	return nil, gap, 0, store.ErrPending
}

// A reader retries at once after ErrPending, so it would spin if it never got the error.
func TestFailureBehindGapInIndexIsReported(t *testing.T) {
	log := &unindexedLog{gaps: [2]int64{3, 7}}
	from := []Cursor{{Queue: 0}, {Queue: 1}}
	for range 5 {
		p, _, err := ReadPage(log, from, nil, PageBytes)
		if errors.Is(err, store.ErrUnavailable) {
			return
		}
		if p != nil {
			from[0].Next, from[1].Next = p.Next[0].Offset, p.Next[1].Offset
		}
	}
	t.Error("the reader keeps waiting for the index")
}
