package throttle

import (
	"sync/atomic"
	"time"
)

// Gate is a semaphore with a bounded queue. It limits how many callers run concurrently. A limited
// number of additional callers wait in order of arrival, up to a timeout.
type Gate struct {
	slots      chan struct{}
	maxWaiting int64
	timeout    time.Duration
	waiting    atomic.Int64
}

// NewGate returns a Gate with the given number of slots. Up to maxWaiting additional callers may
// wait for a slot, each until the timeout expires.
func NewGate(slots, maxWaiting int, timeout time.Duration) *Gate {
	return &Gate{slots: make(chan struct{}, slots), maxWaiting: int64(maxWaiting), timeout: timeout}
}

// Waiting returns the number of callers that are waiting for a slot.
func (g *Gate) Waiting() int { return int(g.waiting.Load()) }

// Full reports whether the queue of waiting callers is full.
func (g *Gate) Full() bool { return g.waiting.Load() >= g.maxWaiting }

// Enter waits for a slot. If it returns true, the caller must call Leave.
func (g *Gate) Enter() bool {
	select {
	case g.slots <- struct{}{}:
		return true
	default:
	}
	defer g.waiting.Add(-1)
	if g.waiting.Add(1) > g.maxWaiting {
		return false
	}
	timeout := time.NewTimer(g.timeout)
	defer timeout.Stop()
	select {
	case g.slots <- struct{}{}:
		return true
	case <-timeout.C:
		return false
	}
}

// Leave frees the caller's slot.
func (g *Gate) Leave() { <-g.slots }
