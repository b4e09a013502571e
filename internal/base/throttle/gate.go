package throttle

import (
	"sync/atomic"
	"time"
)

// Gate limits how many callers do something at a time. A bounded number of further callers wait in
// order of arrival, for a bounded time.
type Gate struct {
	slots      chan struct{}
	maxWaiting int64
	timeout    time.Duration
	waiting    atomic.Int64
}

// NewGate returns a Gate with that many slots.
func NewGate(slots, maxWaiting int, timeout time.Duration) *Gate {
	return &Gate{slots: make(chan struct{}, slots), maxWaiting: int64(maxWaiting), timeout: timeout}
}

// Waiting returns the number of callers that wait for a slot.
func (g *Gate) Waiting() int { return int(g.waiting.Load()) }

// Full reports whether no more callers may wait.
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
