package cursor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A node reads a queue only as far as it has tailed it, which can briefly be less than its end.
const (
	stallTimeout = 30 * time.Second
	stallPoll    = 10 * time.Millisecond
)

// Merge reads the queues of l together on the caller's goroutine, oldest message first, until every
// cursor has reached its position in ends. A page can reach beyond those. The cursors have moved
// past a page when it is yielded, and the caller may then remove some. After an error, it ends.
func (l *List) Merge(ctx context.Context, log store.Log, q *store.Query, ends []store.Position) iter.Seq2[*Page, error] {
	return func(yield func(*Page, error) bool) {
		indexed := make(chan struct{}, 1)
		q.Ready = func() { syncutil.Wake(indexed) }
		defer q.Cancel()

		isBehind := func(c Cursor) bool { return store.Position{Queue: c.Queue, Offset: c.Next}.Below(ends) }
		for progressed := time.Now(); slices.ContainsFunc(*l, isBehind); {
			page, _, err := ReadPage(log, *l, q, PageBytes)
			switch {
			case errors.Is(err, store.ErrPending):
				select {
				case <-indexed:
				case <-ctx.Done():
				}
				progressed, err = time.Now(), nil
			case page == nil:
			case !slices.Equal(page.From, page.Next):
				progressed = time.Now()
			case time.Since(progressed) > stallTimeout:
				err = fmt.Errorf("reading the log made no progress for %v: %w", stallTimeout, store.ErrUnavailable)
			default:
				time.Sleep(stallPoll)
			}
			if err := cmp.Or(err, ctx.Err()); err != nil {
				yield(nil, err)
				return
			}
			if page == nil {
				continue
			}

			for i, at := range page.Next {
				(*l)[i] = Cursor{Queue: at.Queue, Next: at.Offset}
			}
			if !yield(page, nil) {
				return
			}
		}
	}
}
