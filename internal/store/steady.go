package store

import (
	"sync/atomic"
	"time"
)

// SteadyClock is the source of store time on a node of a cluster. It normally shows the system
// clock. When that clock steps, it continues the earlier time on the monotonic clock until Set is
// called, so nothing expires by a time that the cluster has not confirmed. It is safe for
// concurrent use.
type SteadyClock struct {
	system   func() time.Time // nil for the real one
	anchor   atomic.Pointer[ClockReading]
	verified atomic.Bool
}

// ClockReading is what a clock showed at one moment.
type ClockReading struct {
	Time time.Time
	At   time.Time // a reading of the monotonic clock
}

// Extrapolate returns what the clock would show at another moment if nobody had set it.
func (r ClockReading) Extrapolate(to time.Time) time.Time { return r.Time.Add(to.Sub(r.At)) }

// HasStepped reports whether the clock was set between an earlier reading and r.
func (r ClockReading) HasStepped(earlier ClockReading) bool {
	const minStep = 1000 // milliseconds; less is harmless
	step := r.Time.UnixMilli() - earlier.Extrapolate(r.At).UnixMilli()
	return max(step, -step) > minStep
}

// NewSteadyClock returns a clock that starts at the system time. Only tests pass a system clock.
func NewSteadyClock(system func() time.Time) *SteadyClock {
	c := &SteadyClock{system: system}
	c.anchor.Store(new(c.System()))
	return c
}

// System reads the system clock.
func (c *SteadyClock) System() ClockReading {
	now := time.Now()
	if c.system != nil {
		return ClockReading{Time: c.system(), At: now}
	}
	return ClockReading{Time: now, At: now}
}

// SystemTime returns the time of the system clock.
func (c *SteadyClock) SystemTime() time.Time { return c.System().Time }

// Now returns the store time. It detects a step itself, because a timer would notice too late.
func (c *SteadyClock) Now() time.Time { return c.TimeAt(c.System()) }

// TimeAt returns the store time at a reading of the system clock.
func (c *SteadyClock) TimeAt(system ClockReading) time.Time {
	if anchor := c.anchor.Load(); system.HasStepped(*anchor) {
		return anchor.Extrapolate(system.At)
	}
	return system.Time
}

// Set continues from a reading that has been compared with the other clocks of the cluster.
func (c *SteadyClock) Set(r ClockReading) {
	c.anchor.Store(&r)
	c.verified.Store(true)
}

// IsVerified reports whether Set has been called. Until then, nothing may be deleted as expired.
func (c *SteadyClock) IsVerified() bool { return c.verified.Load() }
