// Package syncutil has the ways in which background loops wait and are woken.
package syncutil

import (
	"context"
	"time"
)

// Sleep waits for d, and reports whether that time passed before ctx was done. It returns false at
// once if ctx is already done, so it can be the condition of a loop.
func Sleep(ctx context.Context, d time.Duration) bool {
	if ctx.Err() != nil {
		return false
	}
	if d <= 0 {
		return true
	}

	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// SleepWithin is Sleep for the pause between two attempts of a loop that has a deadline. It ends
// the pause at the deadline, so that the last attempt is on time, and returns false at once if the
// deadline has been reached before. The zero deadline means none.
func SleepWithin(ctx context.Context, d time.Duration, deadline time.Time) bool {
	if deadline.IsZero() {
		return Sleep(ctx, d)
	}
	left := time.Until(deadline)
	return left > 0 && Sleep(ctx, min(d, left))
}

// Wake signals the goroutine that receives from c, and never blocks. If c has a capacity of one,
// the signal waits for a receiver that is busy, and further signals merge with it. Without that
// capacity, the signal reaches only a receiver that is already waiting. c may be nil.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
