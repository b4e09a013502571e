package local

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// clock is the store's time source. It timestamps records and segments, and decides when sessions,
// messages and wills expire. Use it only through Store.now and Store.Clock.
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
	*store.Clock
	fixed func() time.Time // Options.Clock; if set, it overrides the other fields

	began time.Time // a reading of the monotonic clock
	start time.Time // store time of that reading

	// The view's record of the clock: Clock.Ahead, and the store time at which it was saved. After
	// startup, only the housekeeping goroutine uses them.
	savedAhead, savedAt int64
}

const (
	// maxDowntime is the longest plausible time between two runs. If the system clock implies a
	// longer one, it is assumed to be wrong, and the store time resumes where it had stopped.
	maxDowntime = 30 * 24 * time.Hour
	// minClockJump is the smallest change of the system clock that is logged.
	minClockJump = 10 * time.Second
	// clockSaveInterval keeps a month without a record from looking like an implausible downtime.
	clockSaveInterval = 24 * time.Hour
)

func (c *clock) init(o *Options) {
	c.Clock, c.fixed = store.NewClock(c.now, o.Wall), o.Clock
	if c.fixed != nil {
		c.Clock = store.NewClock(c.fixed, c.fixed)
	}
	c.set(0)
	c.savedAt = c.start.UnixMilli()
}

// set makes the store time run the given number of milliseconds behind the system clock.
func (c *clock) set(ahead int64) {
	wall := c.Wall()
	c.began = time.Now()
	c.start = time.UnixMilli(wall.UnixMilli() - ahead).Add(time.Duration(wall.Nanosecond()) % time.Millisecond)
	c.Resume(ahead)
}

// now returns the store time.
func (c *clock) now() time.Time {
	if c.fixed != nil {
		return c.fixed()
	}
	return c.start.Add(time.Since(c.began))
}

// Clock returns the store's clock.
func (s *Store) Clock() *store.Clock { return s.clock.Clock }

// Now returns the store time, which decides when sessions and messages expire. It differs from the
// system time once the system clock has been changed.
func (s *Store) Now() time.Time { return s.clock.now() }

// now returns the store time in Unix milliseconds.
func (s *Store) now() int64 { return s.clock.now().UnixMilli() }

// beginClock keeps a new log from starting in 1970. An import may bring times from before its
// start, and stored times must be positive.
func (s *Store) beginClock() error {
	c := &s.clock
	if wall := c.Wall(); c.fixed == nil && store.IsClockUnset(wall) {
		c.set(wall.UnixMilli() - store.EarliestTime)
	}
	// Always saved, because the view may be left from a startup that crashed at this point.
	if err := s.saveClock(); err != nil || c.savedAhead == 0 {
		return err
	}
	return s.view.flush()
}

// resumeClock restarts the clock at startup, given the time of the last record.
func (s *Store) resumeClock(last int64) error {
	if s.clock.fixed != nil {
		return nil
	}
	if err := s.clock.resume(s.view.db, last); err != nil {
		return err
	}
	return s.checkClock()
}

// resume continues from the record in the view db. A downtime that is unknown, negative or
// implausibly long is not added, and counts as a jump of the system clock.
func (c *clock) resume(db pebble.Reader, last int64) error {
	// A view that was rebuilt or salvaged may lack the record. An earlier step of the system clock
	// would then look like a downtime, and expire sessions early.
	known := false
	err := loadKey(db, keyClock, func(b []byte) error {
		known = true
		d := view.Decoder{B: b}
		c.savedAhead = d.Int()
		if len(d.B) > 0 { // version 0.4 saved only the difference
			last = max(last, d.Int())
		}
		return d.Err
	})
	if err != nil {
		return fmt.Errorf("read the clock offset: %w", err)
	}
	c.set(c.savedAhead)
	if downtime := c.now().UnixMilli() - last; !known || downtime < 0 || downtime > maxDowntime.Milliseconds() {
		c.set(c.savedAhead + downtime)
	}
	c.savedAt = c.now().UnixMilli()
	if !known {
		c.savedAt = 0 // makes a save due, or a crash would leave the next downtime unknown too
	}
	return nil
}

// ClockOfStopped returns the clock with which the store in dir would start now. It changes nothing.
// wall is the system clock.
func ClockOfStopped(fsys vfs.FS, dir string, wall func() time.Time) (*store.Clock, error) {
	snap, err := SnapshotOfStopped(fsys, dir)
	if err != nil {
		return nil, err
	}
	c := new(clock)
	c.init(&Options{Wall: wall})
	if err := kv.Inspect(snap.s.opts.FS, snap.viewDir, func(db pebble.Reader) error { return c.resume(db, snap.tailTime) }); err != nil {
		return nil, err
	}
	return c.Clock, nil
}

// checkClock durably saves the clock if the system clock has jumped, or if that is due.
func (s *Store) checkClock() error {
	c := &s.clock
	jump := time.Duration(c.Ahead()-c.savedAhead) * time.Millisecond
	if c.fixed != nil || (jump == 0 && s.now()-c.savedAt < clockSaveInterval.Milliseconds()) {
		return nil
	}
	if jump.Abs() >= minClockJump {
		s.log.Warn("system clock jumped; expiry of stored data is not affected", "by", jump.Round(time.Second),
			"clock", c.Wall().Format(time.RFC3339))
	}
	if err := s.saveClock(); err != nil {
		return err
	}
	s.view.flushMu.Lock()
	defer s.view.flushMu.Unlock()
	return s.view.flushAll()
}

// saveClock writes the state of the clock to the view, whose next flush makes it durable.
func (s *Store) saveClock() error {
	c := &s.clock
	if c.fixed != nil {
		return nil
	}
	c.savedAhead, c.savedAt = c.Ahead(), s.now()
	value := binary.AppendVarint(binary.AppendVarint(nil, c.savedAhead), c.savedAt)
	if err := s.view.db.Set([]byte{keyClock}, value, pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	s.view.appliedBytes.Add(int64(len(value))) // so that the flush is not skipped
	return nil
}
