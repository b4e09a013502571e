package retain

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// wait waits for all operations that began before it, and not for later ones.
func TestPendingSetWaitsOnlyForEarlierOperations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var u pendingSet
		if err := u.wait(t.Context()); err != nil {
			t.Error(err)
		}
		one, two := u.begin(), u.begin()
		done := make(chan error, 1)
		go func() { done <- u.wait(t.Context()) }()
		synctest.Wait()
		later := u.begin()
		u.end(one)
		synctest.Wait()
		select {
		case err := <-done:
			t.Errorf("wait returned %v before all operations had ended", err)
		default:
		}
		u.end(two)
		if err := <-done; err != nil {
			t.Error(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := u.wait(ctx); !errors.Is(err, context.Canceled) {
			t.Errorf("a canceled wait returned %v", err)
		}
		u.end(later)
		if err := u.wait(t.Context()); err != nil || len(u.sealed) > 0 {
			t.Errorf("after all operations ended, %d generations are left: %v", len(u.sealed), err)
		}
	})
}
