package store

import (
	"sync/atomic"
	"time"
)

// Clock converts between store time and wall time. No other code does.
//
// Every time in this package is a store time, in Unix milliseconds. Every time that a client, an
// operator or an export sends or receives is a wall time, as the system clock shows it. On RocketMQ
// both come from a SteadyClock. The embedded store ignores steps of the system clock, so they can
// be decades apart.
//
// Conversions use the current difference, which preserves ages: a message that was stored a minute
// before NTP corrected the clock from 1970 is shown as a minute old. A Clock is safe for concurrent
// use.
type Clock struct {
	now, wall func() time.Time
	ahead     atomic.Int64
}

// minClockStep is the smallest change that a Clock follows, in milliseconds. Ignoring the noise of
// measurement gives a message the same time in every query, and keeps delayed messages with equal
// timestamps in order.
const minClockStep = 50

// NewClock returns the Clock for the given sources of store time and wall time.
func NewClock(now, wall func() time.Time) *Clock { return &Clock{now: now, wall: wall} }

// Now returns the store time.
func (c *Clock) Now() time.Time { return c.now() }

// Wall returns the wall time.
func (c *Clock) Wall() time.Time { return c.wall() }

// Ahead returns the wall time minus the store time, in milliseconds.
func (c *Clock) Ahead() int64 {
	for {
		known := c.ahead.Load()
		// The goroutine may be preempted between the readings, so they only bound the difference.
		before, wall, after := c.now().UnixMilli(), c.wall().UnixMilli(), c.now().UnixMilli()
		if known > wall-after-minClockStep && known < wall-before+minClockStep {
			return known
		}
		if after-before <= 1 {
			c.ahead.CompareAndSwap(known, wall-before)
		}
	}
}

// Resume continues with a result of Ahead from an earlier run.
func (c *Clock) Resume(ahead int64) { c.ahead.Store(ahead) }

// ToWall converts a store time.
func (c *Clock) ToWall(ms int64) time.Time { return time.UnixMilli(ms + c.Ahead()) }

// FromWall converts a wall time. The result may be negative.
func (c *Clock) FromWall(t time.Time) int64 { return t.UnixMilli() - c.Ahead() }

// Pin returns a Clock that assumes the given difference, whatever happens to the system clock.
func (c *Clock) Pin(ahead int64) *Clock {
	pinned := NewClock(c.now, func() time.Time { return time.UnixMilli(c.now().UnixMilli() + ahead) })
	pinned.Resume(ahead)
	return pinned
}

// Correct returns an earlier result of time.Now as the system clock would show it today.
func (c *Clock) Correct(t time.Time) time.Time {
	if step := c.wall().Round(0).Add(-time.Since(t)).Sub(t); !t.IsZero() && step.Abs() > time.Second {
		return t.Round(0).Add(step.Round(time.Millisecond))
	}
	return t
}

// IsClockUnset reports whether t comes from a system clock that has not been set since the machine
// booted in 1970.
func IsClockUnset(t time.Time) bool { return t.UnixMilli() < EarliestTime }

// EarliestTime is the beginning of the year 2000, in Unix milliseconds.
const EarliestTime = 946_684_800_000
