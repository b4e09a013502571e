package retain

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retained"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// RenewRetained rewrites the records that brokers are about to delete or have lost. It waits for
// each batch before it starts the next.
func (l *Messages) RenewRetained() {
	if l == nil {
		return
	}
	due := retained.RenewOptions{Chosen: l.opts.Chosen, Starts: l.starts()}
	for _, q := range l.queues {
		due.Queues = append(due.Queues, l.registry.RenewalCutoff(q.Current().Broker))
	}

	fresh := l.catchUp()
	for after := ""; l.ctx.Err() == nil; {
		fresh = l.keepFresh(fresh)
		recs, next, err := l.view.Renew(after, &due)
		if err != nil {
			if !errors.Is(err, store.ErrClosed) {
				l.fail(err)
			}
			return
		}
		if cmp.Or(l.rewrite(recs, fresh)...) != nil {
			l.registry.RenewLater()
		}
		after = next
		if next == "" {
			return
		}
	}
}

// starts returns the starting points, by queue.
func (l *Messages) starts() map[int]int64 {
	all := map[int]int64{}
	for _, q := range l.queues {
		all[q.Number] = q.Start()
	}
	return all
}

// freshness says which records of the view may be rewritten, and for how long. A view that is
// behind, or was read before a long pause, may have values that were deleted long ago.
type freshness struct {
	isCurrent  []bool    // by queue, whether the view has reached its end
	validUntil time.Time // see systemlog.Record
}

// catchUp waits for a limited time until the view reaches the present end of each queue. Its result
// applies to the records that are selected afterward.
func (l *Messages) catchUp() freshness {
	ctx, cancel := l.cluster.QueryContext()
	defer cancel()

	// The clock is read first, because a pause may begin during the wait.
	fresh := freshness{isCurrent: make([]bool, len(l.queues)), validUntil: l.producer.SystemTime().Add(retained.MaxRecordAge)}
	l.forEachQueue(func(q *queue) {
		fresh.isCurrent[q.Number] = q.Reader.CatchUpErr() == nil && q.AwaitView(ctx, nil) == nil
	})
	return fresh
}

// keepFresh catches up again if fresh has run out, so that a scan of any duration reaches its end.
func (l *Messages) keepFresh(fresh freshness) freshness {
	if pulse.Elapsed(fresh.validUntil, l.producer.SystemTime()) > 0 {
		return l.catchUp()
	}
	return fresh
}

func (l *Messages) queueOfRecord(rec view.Entry) int {
	return l.view.QueueOf(retained.TopicOf(rec.Data))
}

// rewrite writes records again, and returns the result of each. After systemlog.ErrOutdated, the
// caller has to catch up and select the record again.
func (l *Messages) rewrite(recs []view.Entry, fresh freshness) []error {
	var written sync.WaitGroup
	errs := make([]error, len(recs))
	for i, rec := range recs {
		q := l.queues[l.queueOfRecord(rec)]
		if !fresh.isCurrent[q.Number] {
			errs[i] = systemlog.ErrOutdated
			continue
		}

		l.view.Stats().Renewed.Add(1)
		written.Add(1)
		q.Writer.Append(systemlog.Record{
			Data: rec.Data, Annotation: rec.Annotation, Deadline: l.producer.Deadline(), ValidUntil: fresh.validUntil,
			Done: func(err error) {
				errs[i] = err
				written.Done()
			},
		})
	}
	written.Wait()
	return errs
}
