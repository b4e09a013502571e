package syncutil

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestSleep(t *testing.T) {
	for _, c := range []struct {
		name                  string
		timeout, sleep, slept time.Duration
		want                  bool
	}{
		{"to the end", time.Hour, time.Second, time.Second, true},
		{"interrupted", time.Second, time.Hour, time.Second, false},
		{"no time", time.Hour, 0, 0, true},
		{"already done", 0, time.Hour, 0, false},
		{"no time, and already done", 0, 0, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			began := time.Now()
			if got := Sleep(ctx, c.sleep); got != c.want || time.Since(began) != c.slept {
				t.Errorf("%s: got %v after %v, want %v after %v", c.name, got, time.Since(began), c.want, c.slept)
			}
		})
	}
}

func TestSleepWithin(t *testing.T) {
	for _, c := range []struct {
		name              string
		timeout, deadline time.Duration // of the context and of the loop, where 0 means none
		attempts          []int         // in seconds
	}{
		{"deadline within a pause", time.Hour, 5 * time.Second, []int{0, 1, 3, 5}},
		{"deadline at the end of a pause", time.Hour, 3 * time.Second, []int{0, 1, 3}},
		{"deadline has passed", time.Hour, -time.Second, []int{0}},
		{"interrupted", 4 * time.Second, 5 * time.Second, []int{0, 1, 3}},
		{"no deadline", 10 * time.Second, 0, []int{0, 1, 3, 7}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), c.timeout)
			defer cancel()
			began, deadline := time.Now(), time.Time{}
			if c.deadline != 0 {
				deadline = began.Add(c.deadline)
			}

			attempts := []int{0}
			for pause := time.Second; SleepWithin(ctx, pause, deadline); pause *= 2 {
				attempts = append(attempts, int(time.Since(began).Seconds()))
			}
			if !slices.Equal(attempts, c.attempts) {
				t.Errorf("%s: the attempts came after %v seconds, want %v", c.name, attempts, c.attempts)
			}
		})
	}
}

func TestWakeMergesSignals(t *testing.T) {
	c := make(chan struct{}, 1)
	Wake(c)
	Wake(c)
	Wake(nil)
	if len(c) != 1 {
		t.Errorf("%d signals are waiting, want 1", len(c))
	}
}
