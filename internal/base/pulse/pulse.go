// Package pulse detects that this process was paused, for example by SIGSTOP, a suspended machine
// or swapping. It provides a gate that blocks externally visible work until the process has caught
// up with what happened in the meantime.
//
// A paused process does not notice the pause. Its connections are still open, but another node may
// long since have taken over the state that it believes it owns. A timer cannot solve this, because
// any goroutine may be the first to run after the pause. Instead, each goroutine calls Alive or
// Wait before it acts, and these compare the clock with the time of the last Tick:
//
//	every 100 ms:       if p.Tick() > 0 { the process was paused }
//	                    if woke := p.Woke(); !woke.IsZero() && caught up to woke { p.Open() }
//	before each batch:  p.Wait()
//
// If the pause falls between the check and the action, the action still happens. So check before
// each batch, and as late as possible. A reader should check after the read, because the data may
// have arrived during the pause.
package pulse

import (
	"math"
	"sync"
	"sync/atomic"
	"time"
)

// Pulse is a single gate for the entire process. Tick, Woke, Open and Close must be called from one
// goroutine, whereas Alive, Wait and Stopped may be called from any. A nil Pulse is always open.
type Pulse struct {
	limit time.Duration
	now   func() time.Time
	began time.Time
	// until is when the gate closes unless there is another tick, in nanoseconds since Pulse.began.
	until atomic.Int64

	mu   sync.Mutex    // guards the following fields, and is held to increase Pulse.until
	open sync.Cond     // signaled when Pulse.until increases
	last time.Time     // time of the last tick, or of the last detected pause
	woke time.Time     // when the last pause was detected; zero while the gate is open
	gap  time.Duration // total duration of the pauses that Tick has not reported yet

	stopped atomic.Int64 // total duration of all detected pauses, in nanoseconds
}

// New returns a Pulse whose gate is open. If the gap between two ticks exceeds the given limit, it
// counts as a pause. The now function must return times with a monotonic clock reading, as time.Now
// does.
func New(limit time.Duration, now func() time.Time) *Pulse {
	p := &Pulse{limit: limit, now: now, began: now()}
	p.open.L = &p.mu
	p.last = p.began
	p.keepOpenLocked()
	return p
}

// Alive reports whether the gate is open. It reads the clock once and does not allocate.
func (p *Pulse) Alive() bool {
	if p == nil {
		return true
	}
	// Load this before reading the clock, because the process may be paused between the two.
	until := p.until.Load()
	return int64(p.now().Sub(p.began)) <= until
}

// Wait blocks until the gate is open.
func (p *Pulse) Wait() {
	if p.Alive() {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for !p.Alive() {
		p.open.Wait()
	}
}

// Stopped returns the total time for which this process has been paused since New. Subtracting it
// from an elapsed time keeps a pause from expiring deadlines. It includes a pause that Tick has not
// detected yet, so the first caller after a pause gets the same result as later ones.
func (p *Pulse) Stopped() time.Duration {
	if p == nil {
		return 0
	}
	if !p.Alive() {
		p.mu.Lock()
		p.detectPauseLocked(p.now())
		p.mu.Unlock()
	}
	return time.Duration(p.stopped.Load())
}

// Tick records that the process is running. It returns how long the process was paused since the
// previous Tick, or 0 if there was no pause. A pause closes the gate for every caller immediately,
// even before Tick detects it, and the gate stays closed until Open is called.
func (p *Pulse) Tick() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	p.detectPauseLocked(now)
	p.last = now
	if p.woke.IsZero() {
		p.keepOpenLocked()
	}
	gap := p.gap
	p.gap = 0
	return gap
}

// detectPauseLocked closes the gate if more than the limit has passed since the last tick.
func (p *Pulse) detectPauseLocked(now time.Time) {
	gap := now.Sub(p.last)
	if gap <= p.limit {
		return
	}
	p.last, p.woke = now, now
	p.gap += gap
	p.stopped.Add(int64(gap))
	p.until.Store(math.MinInt64)
}

// Woke returns the time at which the most recent pause was detected, which is no earlier than when
// the process resumed. It returns the zero time while the gate is open.
func (p *Pulse) Woke() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.woke
}

// Open reopens the gate as of the last Tick. If the process has been paused again since then, the
// gate stays closed.
func (p *Pulse) Open() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.gap > 0 {
		return
	}
	p.woke = time.Time{}
	p.keepOpenLocked()
}

// Close opens the gate permanently. It is called at shutdown, when there is nothing left to
// protect.
func (p *Pulse) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.until.Store(math.MaxInt64)
	p.open.Broadcast()
}

// keepOpenLocked keeps the gate open until the pause limit has elapsed since the last tick.
func (p *Pulse) keepOpenLocked() {
	p.until.Store(int64(p.last.Add(p.limit).Sub(p.began)))
	p.open.Broadcast()
}
