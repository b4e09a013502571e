package cursor

import (
	"slices"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func TestRetryEndsLiveDeliveryOfTheTopic(t *testing.T) {
	l := List{{Queue: 1, Unavailable: true}, {Queue: 2, Live: true}, {Queue: 3, Live: true}}
	l.Retry(func(store.Queue) []store.Queue { return []store.Queue{1, 2} }, func(store.Queue) int64 { return 7 })
	if want := (List{{Queue: 1}, {Queue: 2, Next: 7}, {Queue: 3, Live: true}}); !slices.Equal(l, want) {
		t.Errorf("cursors %+v, want %+v", l, want)
	}
}

// A queue waits for an unavailable queue of the same topic, but not forever, and not while the
// store knows that the other queue is out of service.
func TestTogetherWaitsForUnavailableQueue(t *testing.T) {
	down := true
	spread := func(q store.Queue) []store.Queue {
		if q == 1 && down {
			return nil
		}
		return []store.Queue{1, 2, 3}
	}
	l := List{{Queue: 1}, {Queue: 2}, {Queue: 3}}
	readAfterFailure := func() int {
		l.Retry(spread, func(store.Queue) int64 { return 0 })
		l[0].Unavailable = true
		return len(l.Together(&l[1], spread))
	}
	if n := readAfterFailure(); n != 2 {
		t.Errorf("read %d queues beside one that is down, want 2", n)
	}
	down = false
	for range 2 {
		for range maxAwaited {
			if n := readAfterFailure(); n != 0 || !l.Behind(0).IsBlocked() {
				t.Fatalf("read %d queues, and left the cursors %+v; want all to wait", n, l)
			}
		}
		if n := readAfterFailure(); n != 2 {
			t.Fatalf("read %d queues beside one that keeps failing, want 2", n)
		}
		l.Begin(&Page{From: []store.Position{{Queue: 1}}}) // a successful read ends the failure
	}
}
