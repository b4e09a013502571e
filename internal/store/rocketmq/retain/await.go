package retain

import (
	"context"
	"errors"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// AwaitRetained waits until the view has every record that was stored before the call. Unlike
// FindRetained, it fails if a broker does not respond.
func (l *Messages) AwaitRetained() error {
	if l == nil {
		return nil
	}
	ctx, cancel := l.cluster.QueryContext()
	defer cancel()
	errs := make([]error, len(l.queues))
	var all sync.WaitGroup
	for i, q := range l.queues {
		errs[i] = store.ErrUnavailable
		if q.Reader.IsReadable() {
			all.Go(func() { errs[i] = l.awaitEnd(ctx, q) })
		}
	}
	all.Wait()
	return errors.Join(errs...)
}

// awaitEnd waits until the view has reached the current end of q.
func (l *Messages) awaitEnd(ctx context.Context, q *queue) error {
	return q.AwaitEnd(ctx, func(ctx context.Context, end int64) error { return l.view.Wait(ctx, q.Number, end) })
}
