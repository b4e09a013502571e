package admin

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// An action that the store never answers times out. Such actions are limited, and the limit is
// lifted when the store recovers.
func TestOverdueActions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := New(Options{History: NewHistory(), Problems: health.NewTracker(nil)})
		recovered, started := make(chan struct{}), make(chan struct{}, maxOverdue+2)
		action := func(context.Context) error {
			started <- struct{}{}
			<-recovered
			return nil
		}
		for range maxOverdue + 1 {
			if e, ok := errors.AsType[*Error](a.await(t.Context(), action)); !ok || e.Kind != Unavailable {
				t.Errorf("got %v, want an unavailable store", e)
			}
		}
		if len(started) != maxOverdue {
			t.Errorf("%d actions are waiting, want %d", len(started), maxOverdue)
		}
		close(recovered)
		synctest.Wait()
		if err := a.await(t.Context(), action); err != nil {
			t.Error(err)
		}
	})
}
