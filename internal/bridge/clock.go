package bridge

import "time"

// clock is the time of a relay's event loop, which all its parts share.
type clock struct {
	now     time.Time // when the current event began
	alarm   *time.Timer
	alarmAt time.Time // zero unless alarm is running
}

// wakeAt makes relay.advance run again no later than t.
func (c *clock) wakeAt(t time.Time) {
	if c.alarmAt.IsZero() || t.Before(c.alarmAt) {
		c.alarmAt = t
		c.alarm.Reset(t.Sub(c.now))
	}
}

func latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
