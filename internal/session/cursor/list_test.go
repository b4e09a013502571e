package cursor

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// In each queue, the subscription with the earliest start decides, in whichever order they come.
func TestResumeBeginsAtEarliestStart(t *testing.T) {
	type subscription struct {
		start []store.Position
		since int64
	}
	at := func(offset int64) subscription {
		return subscription{[]store.Position{{Queue: 1, Offset: offset}}, 999}
	}
	for name, tt := range map[string]struct {
		a, b subscription
		want Cursor
	}{
		"two offsets": {at(5), at(9), Cursor{Queue: 1, Next: 5}},
		"two times":   {subscription{since: 100}, subscription{since: 200}, Cursor{Queue: 1, Since: 100}},
		// A subscription has no offset in a queue that is younger than it.
		"an offset and a time": {at(5), subscription{since: 100}, Cursor{Queue: 1, Since: 100}},
	} {
		for _, order := range [][]subscription{{tt.a, tt.b}, {tt.b, tt.a}} {
			var l List
			for _, s := range order {
				l.Resume(s.start, s.since, []store.Queue{1})
			}
			if !slices.Equal(l, List{tt.want}) {
				t.Errorf("%s: %v gives the cursors %+v, want %+v", name, order, l, tt.want)
			}
		}
	}
}

// Queues that share topics become live together. They give up on that only after many pages that
// found nothing more to read, and not because their backlog is long.
func TestJoinTogether(t *testing.T) {
	var l List
	var tries uint8
	join := func(second int64, ended bool) (live int) {
		l = List{{Queue: 1, Next: 10}, {Queue: 2, Next: second}}
		l.Join(&Page{Next: l.Positions(nil), Ended: ended}, func(store.Queue) int64 { return 10 }, &tries)
		return len(l) - l.CountBehind()
	}
	for range 2 * joinTries {
		if join(5, false) != 0 {
			t.Fatal("a queue became live during the backlog of the other one")
		}
	}
	for range 2 {
		for range joinTries - 1 {
			if join(9, true) != 0 {
				t.Fatal("a queue became live without waiting for the other one")
			}
		}
		if join(9, true) != 1 || !l[0].Live {
			t.Fatalf("the cursors are %+v, want the first one to give up waiting", l)
		}
	}
	if join(10, false) != 2 {
		t.Errorf("the cursors are %+v at the ends of both queues", l)
	}
}

// revealingLog has one message, and learns that its queue shares topics only when it is read.
type revealingLog struct {
	store.Log
	spread []store.Queue
}

// Spread implements store.Log.
func (l *revealingLog) Spread(store.Queue) []store.Queue { return l.spread }

// Read implements store.Log.
func (l *revealingLog) Read(from store.Position, _ *store.Query, _ int) (recs []store.Record, next, missed int64, err error) {
	l.spread = []store.Queue{0, 1}
	return []store.Record{{Position: from}}, from.Offset + 1, 0, nil
}

// The caller repeats a read that reveals other queues. If those are unavailable, it reads the one
// queue alone again, and must then get a page.
func TestReadThatRevealsOtherQueues(t *testing.T) {
	log := &revealingLog{}
	for _, wantPage := range []bool{false, true} {
		if p, _, err := ReadPage(log, []Cursor{{}}, nil, PageBytes); (p != nil) != wantPage || err != nil {
			t.Fatalf("got the page %+v (%v), want one: %t", p, err, wantPage)
		}
	}
}

// A live cursor is as far as the router, and a cursor that has only a time is nowhere yet. Stopping
// live delivery changes neither.
func TestPositionsAndLag(t *testing.T) {
	l := List{{Queue: 0, Live: true, Next: 3}, {Queue: 1, Live: true, Next: 30}, {Queue: 2, Next: 15}, {Queue: 3, Since: 100}}
	routed := func(store.Queue) int64 { return 20 }
	if behind, offsets := l.Lag(routed); !behind || offsets != 5 {
		t.Errorf("behind: %t, by %d offsets; want 5", behind, offsets)
	}

	want := []store.Position{{Queue: 0, Offset: 20}, {Queue: 1, Offset: 30}, {Queue: 2, Offset: 15}}
	live := l.Positions(routed)
	l.Freeze(routed)
	frozen := l.Positions(func(store.Queue) int64 { return 99 })
	if !slices.Equal(live, want) || !slices.Equal(frozen, want) {
		t.Errorf("the positions are %v, and %v once frozen; want %v", live, frozen, want)
	}
}

// failingLog fails its lookups by time, or else the reads of single records.
type failingLog struct {
	store.Log
	at, get error
}

// At implements store.Log.
func (l failingLog) At(store.Queue, int64) (int64, error) { return 0, l.at }

// Get implements store.Log.
func (l failingLog) Get(store.Position) (store.Record, error) { return store.Record{}, l.get }

// A queue without a known end may have messages, unless the store says that they are gone.
func TestAnyUnavailable(t *testing.T) {
	queues, ends := []store.Queue{1, 2}, []store.Position{{Queue: 1}, {Queue: 2}}
	for log, want := range map[failingLog]bool{
		{}: true, {get: store.ErrUnavailable}: true, {get: store.ErrExpired}: false,
		{at: store.ErrUnavailable, get: store.ErrExpired}: true,
	} {
		if AnyUnavailable(log, queues, ends) || AnyUnavailable(log, queues, ends[:1]) != want {
			t.Errorf("with the errors %v and %v, a queue without an end must be unavailable: %t", log.at, log.get, want)
		}
	}
}
