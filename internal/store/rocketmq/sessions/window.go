package sessions

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxLag leaves a CONNECT enough time for its three round trips if it has to publish a will.
	maxLag = 750 * time.Millisecond
	// minConnects keeps clients connecting while other records cause the lag.
	minConnects = 8
)

// connectWindow limits the CONNECTs that use one queue of the session log while that queue lags.
//
// A CONNECT that times out leaves its record in the log, and needs more records to undo it. If
// another CONNECT simply took its place, an overloaded node would fall further and further behind,
// and no client would get in. Instead, a CONNECT that ends while the queue lags is not replaced,
// and any other is replaced by two. The newest waiter goes first, because it has the most time
// left. maxPendingConnects bounds the number of waiters. The zero value has no limit.
type connectWindow struct {
	mu      sync.Mutex
	active  int
	limit   int // 0 means no limit
	waiting []chan struct{}
}

// enter waits for a turn until the time that it gets from until, which it calls only if it has to
// wait. If it returns true, the caller must call leave.
func (w *connectWindow) enter(lag time.Duration, until func() time.Time) bool {
	w.mu.Lock()
	if lag > maxLag {
		w.limit = max(w.active, minConnects)
	} else if w.active == 0 {
		w.limit = 0
	}
	if w.limit == 0 || w.active < w.limit {
		w.active++
		w.mu.Unlock()
		return true
	}
	admitted := make(chan struct{})
	w.waiting = append(w.waiting, admitted)
	w.mu.Unlock()
	select {
	case <-admitted:
		return true
	case <-time.After(time.Until(until())):
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.Index(w.waiting, admitted); i >= 0 {
		w.waiting = slices.Delete(w.waiting, i, i+1)
	} else { // The turn came too late.
		w.active--
		w.admitLocked()
	}
	return false
}

func (w *connectWindow) leave(lag time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active--
	if lag > maxLag {
		w.limit = max(w.active, minConnects)
	} else if len(w.waiting) > 0 {
		w.limit++
	}
	w.admitLocked()
}

func (w *connectWindow) admitLocked() {
	for n := len(w.waiting); n > 0 && w.active < w.limit; n-- {
		close(w.waiting[n-1])
		w.waiting = slices.Delete(w.waiting, n-1, n)
		w.active++
	}
}
