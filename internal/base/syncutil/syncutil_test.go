package syncutil

import (
	"context"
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

func TestWakeMergesSignals(t *testing.T) {
	c := make(chan struct{}, 1)
	Wake(c)
	Wake(c)
	Wake(nil)
	if len(c) != 1 {
		t.Errorf("%d signals are waiting, want 1", len(c))
	}
}
