package store

import (
	"testing"
	"time"
)

func TestClockIgnoresNoise(t *testing.T) {
	now, ahead, preempted := time.UnixMilli(1e6), 1000*time.Hour+499*time.Millisecond, time.Duration(0)
	c := NewClock(func() time.Time { return now }, func() time.Time {
		now, preempted = now.Add(preempted), 0
		return now.Add(ahead)
	})
	want := now.Add(ahead)
	for range 3 {
		preempted = time.Second
		if got := c.ToWall(1e6); !got.Equal(want) || c.FromWall(got) != 1e6 {
			t.Errorf("got %v and back %d, want %v", got, c.FromWall(got), want)
		}
		ahead += time.Millisecond
	}
}
