package throttle

import (
	"sync/atomic"
	"time"
)

// Semaphore is a semaphore with a bounded queue. It limits how many callers run concurrently. A
// limited number of additional callers wait in order of arrival, each up to its deadline.
type Semaphore struct {
	slots      chan struct{}
	maxWaiting int64
	waiting    atomic.Int64
}

// NewSemaphore returns a Semaphore with the given number of slots. Up to maxWaiting additional
// callers may wait for a slot.
func NewSemaphore(slots, maxWaiting int) *Semaphore {
	return &Semaphore{slots: make(chan struct{}, slots), maxWaiting: int64(maxWaiting)}
}

// Waiting returns the number of callers that are waiting for a slot.
func (sem *Semaphore) Waiting() int { return int(sem.waiting.Load()) }

// Full reports whether the queue of waiting callers is full.
func (sem *Semaphore) Full() bool { return sem.waiting.Load() >= sem.maxWaiting }

// Enter takes a free slot, or waits for one until the deadline. The zero time means no deadline. If
// Enter returns true, the caller must call Leave.
func (sem *Semaphore) Enter(deadline time.Time) bool {
	select {
	case sem.slots <- struct{}{}:
		return true
	default:
	}
	defer sem.waiting.Add(-1)
	if sem.waiting.Add(1) > sem.maxWaiting {
		return false
	}
	var timeout <-chan time.Time
	if !deadline.IsZero() {
		timeout = time.After(time.Until(deadline))
	}
	select {
	case sem.slots <- struct{}{}:
		return true
	case <-timeout:
		return false
	}
}

// Leave frees the caller's slot.
func (sem *Semaphore) Leave() { <-sem.slots }
