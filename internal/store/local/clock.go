package local

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// clock is the store's time source. It timestamps records and segments, and decides when sessions,
// messages and wills expire. Use it only through Store.now and Store.Now.
//
// It advances with the monotonic clock, so setting the system clock neither expires data early nor
// keeps it forever. That matters on a machine like a Raspberry Pi, which may boot in 1970, or years
// in the future, and be corrected a minute later.
//
// A new log starts at the system time, and the two clocks may diverge after that. The view stores
// their difference, so that the next startup can work out from the system clock how long the
// process was down. For example, if the last record was written at 10:00 store time, when the
// system clock read 12:00, and the system clock now reads 12:30, then the store time is 10:30.
type clock struct {
	wall  func() time.Time // the system clock
	fixed func() time.Time // Options.Clock; if set, it overrides the other fields

	began time.Time    // a reading of the monotonic clock
	start int64        // store time of that reading, in Unix milliseconds
	ahead atomic.Int64 // system time minus store time at the last check, in milliseconds
}

const (
	// maxDowntime is the longest plausible time between two runs. If the system clock implies a
	// longer one, it is assumed to be wrong, and the store time resumes from the last record.
	maxDowntime = 30 * 24 * time.Hour
	// minClockJump is the smallest change of the system clock that is logged and stored.
	minClockJump = 10 * time.Second
)

func (c *clock) init(o *Options) {
	c.fixed, c.wall = o.Clock, o.Wall
	c.began, c.start = time.Now(), c.wall().UnixMilli()
}

// now returns the store time.
func (c *clock) now() time.Time {
	if c.fixed != nil {
		return c.fixed()
	}
	return time.UnixMilli(c.start).Add(time.Since(c.began))
}

// resume restarts the clock at the time of the last record plus the downtime. ahead is how far the
// system clock was ahead of the store time during the previous run. A downtime that is negative or
// implausibly long is not added, and is returned as a jump of the system clock instead.
func (c *clock) resume(last, ahead int64) (jump time.Duration) {
	c.began = time.Now()
	wall := c.wall().UnixMilli()
	downtime := time.Duration(wall-ahead-last) * time.Millisecond
	c.start = last
	if downtime >= 0 && downtime <= maxDowntime {
		c.start += downtime.Milliseconds()
		downtime = 0
	}
	c.ahead.Store(wall - c.start)
	return downtime
}

// detectJump returns how far the system clock has moved relative to the store time since the last
// detected jump, or 0 if the difference is less than minClockJump.
func (c *clock) detectJump() (jump time.Duration) {
	if c.fixed != nil {
		return 0
	}
	ahead := c.wall().UnixMilli() - c.now().UnixMilli()
	if jump = time.Duration(ahead-c.ahead.Load()) * time.Millisecond; jump.Abs() < minClockJump {
		return 0
	}
	c.ahead.Store(ahead)
	return jump
}

// Now returns the store time, which decides when sessions and messages expire. It differs from the
// system time once the system clock has been changed.
func (s *Store) Now() time.Time { return s.clock.now() }

// now returns the store time in Unix milliseconds.
func (s *Store) now() int64 { return s.clock.now().UnixMilli() }

// resumeClock restarts the clock at startup, given the time of the last record.
func (s *Store) resumeClock(last int64) error {
	if s.clock.fixed != nil {
		return nil
	}
	ahead := int64(0)
	err := s.view.load(keyClock, func(b []byte) error { d := view.Decoder{B: b}; ahead = d.Int(); return d.Err })
	if err != nil {
		return fmt.Errorf("read the clock offset: %w", err)
	}
	return s.recordClockJump(s.clock.resume(last, ahead))
}

// recordClockJump logs a jump of the system clock and durably stores the new difference between the
// two clocks. It ignores small jumps.
func (s *Store) recordClockJump(by time.Duration) error {
	if by.Abs() < minClockJump {
		return nil
	}
	s.log.Warn("system clock jumped; expiry of stored data is not affected", "by", by.Round(time.Second),
		"clock", s.clock.wall().Format(time.RFC3339))
	if err := s.view.db.Set([]byte{keyClock}, binary.AppendVarint(nil, s.clock.ahead.Load()), pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	s.view.flushMu.Lock()
	defer s.view.flushMu.Unlock()
	return s.view.flushAll()
}
