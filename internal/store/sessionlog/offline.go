package sessionlog

import (
	"context"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// ChangeOffline applies all of the changes to the session of an offline client, or none of them. It
// returns store.ErrTakenOver unless the session still has the given revision at their place in the
// log. If ctx ends first, they may yet be applied, on the same condition.
func (w *writer) ChangeOffline(ctx context.Context, client string, revision uint64, changes []store.Change) error {
	done := store.NewWaiter()
	it := queuedChange{kind: store.Subscribe, isList: true, revision: revision, done: done}
	for _, ch := range changes {
		ch.Client = client
		if err := view.Validate(&ch); err != nil {
			return fmt.Errorf("change of kind %d: %w", ch.Kind, err)
		}
		it.body = view.AppendBytes(it.body, view.AppendChange(nil, &ch))
	}
	if err := w.enqueue(client, it); err != nil {
		return err
	}

	select {
	case result := <-done:
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}
