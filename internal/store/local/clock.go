package local

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// clock is the time by which all that is stored begins and ends: records, segments, sessions, messages, wills. Store.now and Store.Now are the only way to it.
//
// It goes on with the monotonic clock. So nothing ends early, and nothing stays for ever, when somebody sets the machine's clock: a Raspberry Pi starts in 1970, or years ahead, and
// is corrected a minute later. A new log begins at the machine's time. From then on the two may differ; the view remembers by how much, so that the next start can tell from the
// machine's clock how long the process was away. Example: the log's last record is of 10:00, the machine said 12:00 then and says 12:30 now: it is 10:30.
type clock struct {
	wall  func() time.Time // the machine's clock
	fixed func() time.Time // Options.Clock; nil: none of the rest is nil

	began time.Time    // a reading of the monotonic clock
	start int64        // the time then, Unix milliseconds
	ahead atomic.Int64 // milliseconds that the machine's clock is ahead of this one, as of the last look
}

const (
	// longestAbsence is how long a process can have been away. A machine's clock that says more is wrong, and the time goes on from the last record.
	longestAbsence = 30 * 24 * time.Hour
	// clockSlack is by how much the machine's clock may be set without a word.
	clockSlack = 10 * time.Second
)

func (c *clock) init(o *Options) {
	c.fixed, c.wall = o.Clock, o.Wall
	c.began, c.start = time.Now(), c.wall().UnixMilli()
}

// now is what Store.Now returns.
func (c *clock) now() time.Time {
	if c.fixed != nil {
		return c.fixed()
	}
	return time.UnixMilli(c.start).Add(time.Since(c.began))
}

// resume goes on from last, the time of the last record, when the machine's clock was ahead by so much. jump is by how much that clock cannot be believed.
func (c *clock) resume(last, ahead int64) (jump time.Duration) {
	c.began = time.Now()
	wall := c.wall().UnixMilli()
	away := time.Duration(wall-ahead-last) * time.Millisecond
	c.start = last
	if away >= 0 && away <= longestAbsence {
		c.start += away.Milliseconds()
		away = 0
	}
	c.ahead.Store(wall - c.start)
	return away
}

// detectJump compares the clocks; jump is by how much the machine's was set since the last time, 0 when that is not worth a word.
func (c *clock) detectJump() (jump time.Duration) {
	if c.fixed != nil {
		return 0
	}
	ahead := c.wall().UnixMilli() - c.now().UnixMilli()
	if jump = time.Duration(ahead-c.ahead.Load()) * time.Millisecond; jump.Abs() < clockSlack {
		return 0
	}
	c.ahead.Store(ahead)
	return jump
}

// Now is the time by which sessions and messages end. It is not what the machine's clock says after somebody has set that.
func (s *Store) Now() time.Time { return s.clock.now() }

// now is Now in Unix milliseconds.
func (s *Store) now() int64 { return s.clock.now().UnixMilli() }

// resumeClock goes on from the time of the last record.
func (s *Store) resumeClock(last int64) error {
	if s.clock.fixed != nil {
		return nil
	}
	ahead := int64(0)
	err := s.view.load(keyClock, func(b []byte) error { d := view.Decoder{B: b}; ahead = d.Int(); return d.Err })
	if err != nil {
		return fmt.Errorf("read the difference of clocks: %w", err)
	}
	return s.noteJump(s.clock.resume(last, ahead))
}

// noteJump says that the machine's clock was set, and remembers how far it is ahead now.
func (s *Store) noteJump(by time.Duration) error {
	if by.Abs() < clockSlack {
		return nil
	}
	s.log.Warn("the machine's clock jumped: what is stored ends as if it had not", "by", by.Round(time.Second), "clock", s.clock.wall().Format(time.RFC3339))
	if err := s.view.db.Set([]byte{keyClock}, binary.AppendVarint(nil, s.clock.ahead.Load()), pebble.NoSync); err != nil {
		return fmt.Errorf("write to the view: %w", err)
	}
	s.view.flushMu.Lock()
	defer s.view.flushMu.Unlock()
	return s.view.flushAll()
}
