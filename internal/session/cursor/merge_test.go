package cursor

import (
	"errors"
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// scriptedLog answers each read with the result of a function. Its queues share no topics that the
// caller does not know of.
type scriptedLog struct {
	store.Log
	read func(from store.Position) (recs []store.Record, next, missed int64, err error)
}

// Spread implements store.Log.
func (scriptedLog) Spread(store.Queue) []store.Queue { return nil }

// Read implements store.Log.
func (l scriptedLog) Read(from store.Position, _ *store.Query, _ int) (recs []store.Record, next, missed int64, err error) {
	return l.read(from)
}

// messageAt returns a message of 100 bytes. age is its place in the order of all queues.
func messageAt(at store.Position, age int64) []store.Record {
	return []store.Record{{Position: at, Topic: "t", Payload: make([]byte, 99), Order: store.Order{LogOffset: age}}}
}

// A page reports the expired offsets of all of its queues, and ends near its size limit although
// the queues have more.
func TestPageOfExpiredQueues(t *testing.T) {
	const expired, pageBytes = 7, 400
	log := scriptedLog{read: func(from store.Position) ([]store.Record, int64, int64, error) {
		at := store.Position{Queue: from.Queue, Offset: max(from.Offset, expired)}
		return messageAt(at, at.Offset), at.Offset + 1, at.Offset - from.Offset, nil
	}}
	for _, from := range [][]Cursor{{{Queue: 0}}, {{Queue: 0}, {Queue: 1}}} {
		p, _, err := ReadPage(log, from, nil, pageBytes)
		if err != nil || p == nil {
			t.Fatalf("%d queues: got the page %v (%v)", len(from), p, err)
		}
		if n := len(p.Records); n == 0 || n > pageBytes/100 || p.Missed != int64(expired*len(from)) {
			t.Errorf("%d queues: %d messages and %d expired offsets", len(from), n, p.Missed)
		}

		passed := int64(0)
		for _, at := range p.Next {
			passed += at.Offset - expired
		}
		if passed != int64(len(p.Records)) {
			t.Errorf("%d queues: the next page begins at %v after %d messages", len(from), p.Next, len(p.Records))
		}
	}
}

// A queue that returns no records may still have the oldest message. It may have stopped after the
// messages of other topics, or have been read just before the message was stored.
func TestEmptyReadIsNotOvertaken(t *testing.T) {
	for name, skipped := range map[string][]int64{"other topics": {1, 1, 1}, "stored during the reads": {0}} {
		reads, stored := 0, false
		log := scriptedLog{read: func(from store.Position) ([]store.Record, int64, int64, error) {
			switch {
			case from.Queue == 1 && from.Offset == 0:
				return messageAt(from, 2), 1, 0, nil
			case from.Queue == 1 || stored:
				return nil, from.Offset, 0, nil
			case reads < len(skipped):
				reads++
				return nil, from.Offset + skipped[reads-1], 0, nil
			}
			stored = true
			return messageAt(from, 1), from.Offset + 1, 0, nil
		}}
		p, _, err := ReadPage(log, []Cursor{{Queue: 0}, {Queue: 1}}, nil, PageBytes)
		if err != nil || len(p.Records) != 2 || p.Records[0].Queue != 0 {
			t.Errorf("%s: got the page %+v (%v), want the message of queue 0 first", name, p, err)
		}
	}
}

// The caller learns which queue has failed, whatever the others do. A wait for the index is
// reported only if no queue has failed or advanced.
func TestErrorsOfMergedQueues(t *testing.T) {
	down, pending := store.ErrUnavailable, store.ErrPending
	for name, tt := range map[string]struct {
		errs   []error // by queue
		skips  int64   // the offsets that a successful read passes
		failed store.Queue
		want   error
	}{
		"failure before a success": {errs: []error{down, nil}, want: down},
		"failure beside progress":  {errs: []error{nil, down}, skips: 1, failed: 1, want: down},
		"failure before a wait":    {errs: []error{down, pending}, want: down},
		"failure after a wait":     {errs: []error{pending, down}, failed: 1, want: down},
		"wait before a success":    {errs: []error{pending, nil}, want: pending},
		"wait beside progress":     {errs: []error{pending, nil}, skips: 1},
	} {
		log := scriptedLog{read: func(from store.Position) ([]store.Record, int64, int64, error) {
			return nil, from.Offset + tt.skips, 0, tt.errs[from.Queue]
		}}
		p, at, err := ReadPage(log, []Cursor{{Queue: 0}, {Queue: 1}}, nil, PageBytes)
		if !errors.Is(err, tt.want) || at.Queue != tt.failed {
			t.Errorf("%s: got %v in queue %d, want %v in queue %d", name, err, at.Queue, tt.want, tt.failed)
		}
		if want := []store.Position{{Queue: 0}, {Queue: 1, Offset: 1}}; err == nil && !slices.Equal(p.Next, want) {
			t.Errorf("%s: the next page begins at %v, want %v", name, p.Next, want)
		}
	}
}

// A reader may have no cursor for some of the queues that share a topic, and may be live in others.
// A page that included a live queue would repeat its messages.
func TestSpreadWithMissingAndLiveCursors(t *testing.T) {
	spread := func(store.Queue) []store.Queue { return []store.Queue{1, 2, 3, 4} }
	l := List{{Queue: 1}, {Queue: 3, Live: true}, {Queue: 4}}
	if got := l.Together(&l[0], spread); !slices.Equal(got, []Cursor{l[0], l[2]}) {
		t.Errorf("the page has the cursors %+v, want those of queues 1 and 4", got)
	}

	l.FallBack(spread(1), func(store.Queue) int64 { return 7 })
	if want := (List{{Queue: 1}, {Queue: 3, Next: 7}, {Queue: 4}}); !slices.Equal(l, want) {
		t.Errorf("cursors %+v, want %+v", l, want)
	}
}

// A new subscription must not move an existing cursor past the messages of the older ones.
func TestAddLiveKeepsExistingCursors(t *testing.T) {
	l := List{{Queue: 1, Live: true, Next: 3}, {Queue: 2}, {Queue: 3, Since: 100}}
	want := append(slices.Clone(l), Cursor{Queue: 4, Live: true, Next: 9})
	l.AddLive([]store.Position{{Queue: 1, Offset: 9}, {Queue: 2, Offset: 9}, {Queue: 3, Offset: 9}, {Queue: 4, Offset: 9}})
	if !slices.Equal(l, want) {
		t.Errorf("cursors %+v, want %+v", l, want)
	}
}

// A queue that waits for the index does not keep the reader from the other queues.
func TestPendingQueueIsSkipped(t *testing.T) {
	l := List{{Queue: 1}, {Queue: 2}}
	for _, pending := range []bool{true, false} {
		l.SetPending([]Cursor{{Queue: 1}}, pending)
		if next := l.Behind(2); (next.Queue == 2) != pending {
			t.Errorf("queue %d is next, and queue 1 is pending: %t", next.Queue, pending)
		}
	}
}
