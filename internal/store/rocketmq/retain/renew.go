package retain

import (
	"cmp"
	"errors"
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
	due := retained.RenewOptions{Chosen: l.opts.Chosen}
	for _, q := range l.queues {
		due.Queues = append(due.Queues, l.registry.RenewalCutoff(q.Current().Broker))
	}
	for after := ""; l.ctx.Err() == nil; {
		recs, next, err := l.view.Renew(after, &due)
		if err != nil {
			if !errors.Is(err, store.ErrClosed) {
				l.fail(err)
			}
			return
		}
		if cmp.Or(l.rewrite(recs)...) != nil {
			l.registry.RenewLater()
		}
		after = next
		if next == "" {
			return
		}
	}
}

// rewrite writes records again, and returns the result of each.
func (l *Messages) rewrite(recs []view.Entry) []error {
	l.view.Stats().Renewed.Add(int64(len(recs)))
	var written sync.WaitGroup
	errs := make([]error, len(recs))
	for i, rec := range recs {
		written.Add(1)
		q := l.queues[l.view.QueueOf(retained.TopicOf(rec.Data))]
		deadline := l.producer.Deadline()
		q.Writer.Append(systemlog.Record{Data: rec.Data, Annotation: rec.Annotation, Deadline: deadline, Done: func(err error) {
			errs[i] = err
			written.Done()
		}})
	}
	written.Wait()
	return errs
}
