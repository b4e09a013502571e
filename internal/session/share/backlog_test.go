package share

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const countedGroup = "$share/g/jobs/+"

// countedStore is a clustered store with two queues and one group.
type countedStore struct {
	Store
	queues    [2][]store.Record
	oldest    [2]int64
	whole     store.Share
	now       time.Time
	read      int // records
	failAfter int // reads; 0 means never
}

func newCountedStore() (*countedStore, *Groups) {
	s := &countedStore{now: time.UnixMilli(1_000_000)}
	return s, &Groups{clustered: true, opts: Options{Store: s, Now: func() time.Time { return s.now }}}
}

func (s *countedStore) WholeShare(string) (*store.Share, error) { return new(s.whole), nil }
func (s *countedStore) Queues(string) []store.Queue             { return []store.Queue{0, 1} }
func (s *countedStore) Unwatch(string)                          {}

// Watch omits the second queue, as if its end were unknown.
func (s *countedStore) Watch(string) ([]store.Position, error) {
	return []store.Position{{Offset: int64(len(s.queues[0]))}}, nil
}

func (s *countedStore) Read(from store.Position, q *store.Query, maxBytes int) (recs []store.Record, next, missed int64, err error) {
	s.failAfter--
	if s.failAfter == 0 {
		return nil, from.Offset, 0, store.ErrUnavailable
	}
	all := s.queues[from.Queue]
	for next = max(from.Offset, s.oldest[from.Queue]); next < int64(len(all)) && len(recs) < min(maxBytes, 100); next++ {
		if q.Match(all[next].Topic) {
			recs = append(recs, all[next])
		}
	}
	s.read += len(recs)
	return recs, next, 0, nil
}

func (s *countedStore) add(queue int, rec store.Record) {
	rec.Position = store.Position{Queue: store.Queue(queue), Offset: int64(len(s.queues[queue]))}
	s.queues[queue] = append(s.queues[queue], rec)
}

func (s *countedStore) moveAll(to ...store.Position) {
	for u := range s.whole.At {
		s.whole.At[u] = to
	}
}

// pending counts the backlog from scratch.
func (s *countedStore) pending() (n int64) {
	for queue, all := range s.queues {
		for i := range all {
			rec := &all[i]
			isSent := s.whole.HasDispatched(rec) || slices.Contains(s.whole.QoS2Started, rec.Position)
			isUnsent := rec.Topic != "other" && rec.QoS > 0 && !isSent
			isKept := rec.Offset >= s.oldest[queue] && (rec.Expires == 0 || rec.Expires >= s.now.UnixMilli())
			if (isUnsent && isKept) || slices.Contains(s.whole.Redo, rec.Position) {
				n++
			}
		}
	}
	return n
}

func (s *countedStore) changeAtRandom(r *rand.Rand) {
	anywhere := func() (all []store.Position) {
		for _, records := range s.queues {
			all = append(all, records[r.IntN(len(records))].Position)
		}
		return all
	}
	queue := r.IntN(2)
	switch r.IntN(9) {
	case 0, 1:
		payload := make([]byte, 100<<10) // makes the chunks short
		for range r.IntN(100) {
			name := []string{"other", fmt.Sprint("jobs/", r.IntN(50))}[r.IntN(2)]
			rec := store.Record{Topic: name, QoS: byte(r.IntN(3)), Payload: payload}
			if r.IntN(10) == 0 {
				rec.Expires = s.now.UnixMilli() + r.Int64N(200_000)
			}
			s.add(queue, rec)
		}
	case 2:
		s.whole.At[r.IntN(store.ShareUnits)] = anywhere()
	case 3:
		s.moveAll(anywhere()...)
	case 4:
		s.whole.Order.ByTopic = nil
		if r.IntN(2) == 0 {
			s.whole.Order.ByTopic = new(store.UnitCursors)
			for u := range store.ShareUnits {
				s.whole.Order.ByTopic[u] = anywhere()
			}
		}
	case 5:
		s.whole.Redo = anywhere()
		s.whole.Redo = append(s.whole.Redo, s.whole.Redo[0]) // two nodes may list it
	case 6:
		s.whole.QoS2Started = anywhere()
	case 7:
		s.now = s.now.Add(time.Duration(r.IntN(20)) * time.Second)
	case 8:
		s.oldest[queue] = min(s.oldest[queue]+r.Int64N(40), int64(len(s.queues[queue])))
		s.now = s.now.Add(deletionInterval)
	}
}

// A continued count equals a new one, whatever happens to the group, the log or earlier counts.
func TestCountFollowsEveryChange(t *testing.T) {
	for seed := range uint64(15) {
		s, gs := newCountedStore()
		r, b := rand.New(rand.NewPCG(seed, 0)), new(Backlog)
		s.add(0, store.Record{Topic: "other"})
		s.add(1, store.Record{Topic: "other"})
		for step := range 150 {
			s.changeAtRandom(r)
			s.failAfter = r.IntN(6) * r.IntN(2)
			lag, err := gs.Count(t.Context(), countedGroup, b)
			if want := s.pending(); !errors.Is(err, store.ErrUnavailable) && (err != nil || lag.Messages != want) {
				t.Fatalf("seed %d, step %d: got %d and %v, want %d", seed, step, lag.Messages, err, want)
			}
		}
	}
}

func TestCountReadsOnlyWhatHasChanged(t *testing.T) {
	const backlog = 50_000
	s, gs := newCountedStore()
	b := new(Backlog)
	expect := func(messages int64, maxRead int) {
		t.Helper()
		s.read = 0
		lag, err := gs.Count(t.Context(), countedGroup, b)
		testutil.Must(t, err)
		if lag.Messages != messages || s.read > maxRead {
			t.Errorf("counted %d by reading %d, want %d by reading at most %d", lag.Messages, s.read, messages, maxRead)
		}
	}
	for range backlog {
		s.add(0, store.Record{Topic: "jobs/1", QoS: 1})
	}
	expect(backlog, backlog)
	expect(backlog, 0)

	s.add(0, store.Record{Topic: "jobs/1", QoS: 1})
	expect(backlog+1, 1)
	s.now = s.now.Add(deletionInterval)
	expect(backlog+1, 1)
	s.moveAll(store.Position{Offset: 20_001})
	expect(backlog-20_000, 2*chunkWeight)
}

func TestChunksAreBounded(t *testing.T) {
	s, gs := newCountedStore()
	b, payload := new(Backlog), make([]byte, 1<<20)
	for range 10 * chunkPairs {
		s.add(0, store.Record{Topic: "jobs/1", QoS: 1, Payload: payload})
	}
	lag, err := gs.Count(t.Context(), countedGroup, b)
	if n := len(b.queues[0].chunks); err != nil || lag.Messages != 10*chunkPairs || n > 2*chunkPairs+1 {
		t.Errorf("got %+v in %d chunks, and %v", lag, n, err)
	}
}
