package retain

import (
	"cmp"
	"errors"
	"slices"
	"sync"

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

	isCurrent := l.catchUp()
	for after := ""; l.ctx.Err() == nil; {
		recs, next, err := l.view.Renew(after, &due)
		if err != nil {
			if !errors.Is(err, store.ErrClosed) {
				l.fail(err)
			}
			return
		}
		count := len(recs)
		recs = slices.DeleteFunc(recs, func(rec view.Entry) bool { return !isCurrent[l.queueOfRecord(rec)] })
		if cmp.Or(l.rewrite(recs)...) != nil || len(recs) < count {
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

// catchUp reports for each queue whether the view reaches its present end in time. A view that is
// behind must not rewrite records, because their values may have been deleted long ago.
func (l *Messages) catchUp() (isCurrent []bool) {
	ctx, cancel := l.cluster.QueryContext()
	defer cancel()

	isCurrent = make([]bool, len(l.queues))
	l.forEachQueue(func(q *queue) { isCurrent[q.Number] = q.Reader.CatchUpErr() == nil && q.AwaitView(ctx, nil) == nil })
	return isCurrent
}

func (l *Messages) queueOfRecord(rec view.Entry) int {
	return l.view.QueueOf(retained.TopicOf(rec.Data))
}

// rewrite writes records again, and returns the result of each.
func (l *Messages) rewrite(recs []view.Entry) []error {
	l.view.Stats().Renewed.Add(int64(len(recs)))
	var written sync.WaitGroup
	errs := make([]error, len(recs))
	for i, rec := range recs {
		written.Add(1)
		q := l.queues[l.queueOfRecord(rec)]
		deadline := l.producer.Deadline()
		q.Writer.Append(systemlog.Record{Data: rec.Data, Annotation: rec.Annotation, Deadline: deadline, Done: func(err error) {
			errs[i] = err
			written.Done()
		}})
	}
	written.Wait()
	return errs
}
