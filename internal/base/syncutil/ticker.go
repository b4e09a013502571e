package syncutil

import (
	"sync"
	"time"
)

// BaseInterval is how often an idle broker wakes up. A periodic task causes no wake-ups of its own
// if it uses a Ticker whose interval is a multiple of BaseInterval.
const BaseInterval = 250 * time.Millisecond

// UntilTick returns the time until the first tick of a Ticker with this interval, which must be
// positive. The result is positive, and at most the interval.
//
// A long interval is aligned only to a whole second, so that the nodes of a cluster do not all run
// their expensive tasks at once.
func UntilTick(interval time.Duration) time.Duration { return untilTick(time.Now(), interval) }

func untilTick(now time.Time, interval time.Duration) time.Duration {
	return now.Add(interval).Truncate(min(interval, time.Second)).Sub(now)
}

// Ticker is like time.Ticker, but Tickers fire at the same instants, regardless of when they
// were created. That matters because each timer that fires in an idle process wakes several
// threads. Only the first tick depends on the wall clock.
type Ticker struct {
	C <-chan time.Time // keeps one tick for a slow receiver, and drops the others

	mu    sync.Mutex
	timer *time.Timer // nil after Stop
}

// NewTicker starts a Ticker. The interval must be positive, and the caller must call Stop.
func NewTicker(interval time.Duration) *Ticker {
	ticks := make(chan time.Time, 1)
	t := &Ticker{C: ticks}
	t.mu.Lock()
	defer t.mu.Unlock()

	created := time.Now()
	first := created.Add(untilTick(created, interval))
	t.timer = time.AfterFunc(time.Until(first), func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.timer == nil {
			return
		}
		t.timer.Reset(interval - time.Since(first)%interval)
		select {
		case ticks <- time.Now():
		default:
		}
	})
	return t
}

// Stop ends the ticks.
func (t *Ticker) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
		t.timer = nil
	}
}
