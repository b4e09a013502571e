package retain

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// Who waits, waits for all that had begun by then, and not for what begins later.
func TestUnderwayWaitsForWhatHadBegun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u underway
		if err := u.wait(t.Context()); err != nil {
			t.Error(err)
		}
		one, two := u.beginStretch(), u.beginStretch()
		over := make(chan error, 1)
		go func() { over <- u.wait(t.Context()) }()
		synctest.Wait()
		later := u.beginStretch()
		u.end(one)
		synctest.Wait()
		select {
		case err := <-over:
			t.Errorf("the wait ended with %v before all had ended", err)
		default:
		}
		u.end(two)
		if err := <-over; err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := u.wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("a wait that was given up says %v", err)
		}
		u.end(later)
		if err := u.wait(t.Context()); err != nil || len(u.open) > 0 {
			t.Errorf("when all has ended, %d stretches are open: %v", len(u.open), err)
		}
	})
}
