package retain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// lookupTimeout is how long FindRetained waits for a lagging view. It exceeds
	// cluster.QueryTimeout, after which a silent broker no longer counts as lag.
	lookupTimeout = 8 * time.Second
	// barrierTimeout is how long AwaitRetained waits. Nobody is blocked, but its callers pile up.
	barrierTimeout = time.Minute
)

var errBehind = fmt.Errorf("%w: %w with the retained message log", store.ErrUnavailable, store.ErrBehind)

// waiter implements store.RetainedWait. It takes part in one round of each queue that it needs.
type waiter struct {
	l      *Messages
	filter string
	ready  func()
	rounds []*round
	left   atomic.Int32 // rounds that have not ended
}

// BeginRetainedWait implements store.RetainedView.
func (l *Messages) BeginRetainedWait(filter string, ready func()) store.RetainedWait {
	return l.beginWait(filter, ready)
}

// queuesOf returns the queues that may hold topics matching filter.
func (l *Messages) queuesOf(filter string) []*queue {
	if strings.ContainsAny(filter, "+#") {
		return l.queues
	}
	n := l.view.QueueOf(filter)
	return l.queues[n : n+1]
}

func (l *Messages) beginWait(filter string, ready func()) *waiter {
	w, queues := &waiter{l: l, filter: filter, ready: ready}, l.queuesOf(filter)
	w.left.Store(int32(len(queues)))
	for _, q := range queues {
		w.rounds = append(w.rounds, l.join(q, w))
	}
	return w
}

// pass is called when one of the rounds has ended. The waiter goes on without an unreadable queue.
func (w *waiter) pass(r *round) {
	if errors.Is(r.err, store.ErrUnavailable) {
		w.l.opts.Stats.RetainedUnread.Add(1)
		if !r.q.Reader.IsFailing() { // The Reader logs its own failure.
			name := r.q.Current().Name
			w.l.log.Warn("broker is not responding; a new subscription may get stale retained messages",
				"topic", name.Topic, "broker", name.Broker, "queue", name.ID, "err", r.err)
		}
	}
	if w.left.Add(-1) == 0 {
		w.ready()
	}
}

// IsOver implements store.RetainedWait.
func (w *waiter) IsOver() bool { return w.left.Load() == 0 }

// Covers implements store.RetainedWait.
func (w *waiter) Covers(topic string) bool {
	n := w.l.view.QueueOf(topic)
	return slices.ContainsFunc(w.rounds, func(r *round) bool { return r.q.Number == n && !r.reached.Load() && r.ctx.Err() == nil })
}

// Cancel implements store.RetainedWait.
func (w *waiter) Cancel() {
	for _, r := range w.rounds {
		r.leave(w)
	}
}

// Find implements store.RetainedWait.
func (w *waiter) Find(after string, maxBytes int) (recs []store.Record, next string, err error) {
	var current []*queue
	for _, r := range w.rounds {
		if r.err == nil {
			current = append(current, r.q)
		} else if !errors.Is(r.err, store.ErrUnavailable) {
			return nil, "", r.err
		}
	}
	return w.l.findPage(current, w.filter, after, maxBytes)
}

// findPage reads from the view. It returns store.ErrPending if one of the queues is being read
// again, because the view may then hold values that have been deleted.
func (l *Messages) findPage(queues []*queue, filter, after string, maxBytes int) (recs []store.Record, next string, err error) {
	isCatchingUp := func(q *queue) bool { return q.Reader.CatchUpErr() != nil }
	if slices.ContainsFunc(queues, isCatchingUp) {
		return nil, "", store.ErrPending
	}
	recs, next, err = l.view.Find(filter, after, maxBytes)
	if slices.ContainsFunc(queues, isCatchingUp) {
		return nil, "", store.ErrPending
	}
	return recs, next, err
}

// FindRetained returns the retained messages that match filter; see store.Store. The result
// includes every message that any node acknowledged before the call for the first page. The
// exception is a queue that cannot be read, which is counted. It returns store.ErrBehind if the
// view still lags after lookupTimeout.
func (l *Messages) FindRetained(filter, after string, _ []store.Position, maxBytes int) (recs []store.Record, next string, err error) {
	if l == nil {
		return nil, "", nil
	}
	err = store.ErrPending
	if after != "" {
		recs, next, err = l.findPage(l.queuesOf(filter), filter, after, maxBytes)
	}

	timeout := time.Tick(lookupTimeout)
	for errors.Is(err, store.ErrPending) {
		recs, next, err = l.waitAndFind(filter, after, maxBytes, timeout)
	}
	return recs, next, err
}

func (l *Messages) waitAndFind(filter, after string, maxBytes int, timeout <-chan time.Time) ([]store.Record, string, error) {
	ready := make(chan struct{})
	w := l.beginWait(filter, func() { close(ready) })
	defer w.Cancel()
	for {
		select {
		case <-ready:
			return w.Find(after, maxBytes)
		case <-timeout:
			// A round that waits for its broker has timeouts of its own.
			if slices.ContainsFunc(w.rounds, (*round).isLagging) {
				return nil, "", errBehind
			}
		}
	}
}

// AwaitRetained waits until the view has every record that was stored before the call. Unlike
// FindRetained, it fails if a broker does not respond.
func (l *Messages) AwaitRetained() error {
	if l == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(l.ctx, barrierTimeout)
	defer cancel()

	errs := make([]error, len(l.queues))
	l.forEachQueue(func(q *queue) { errs[q.Number] = l.explain(q, q.AwaitView(ctx, nil)) })

	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return errBehind
	}
	return cmp.Or(errs...)
}

// explain converts the result of systemlog.Queue.AwaitView to an error of the store.
func (l *Messages) explain(q *queue, err error) error {
	switch {
	case err == nil, errors.Is(err, store.ErrFailed):
		return err
	case l.ctx.Err() != nil:
		return store.ErrClosed
	}
	return fmt.Errorf("%w: cannot read the retained message log on broker %s: %w", store.ErrUnavailable, q.Current().Name.Broker, err)
}

// forEachQueue calls f for all queues at once, and waits for the calls. With the limit of
// cluster.ForEachParallel, the queues of one silent broker would delay all others.
func (l *Messages) forEachQueue(f func(*queue)) {
	var all sync.WaitGroup
	for _, q := range l.queues {
		all.Go(func() { f(q) })
	}
	all.Wait()
}
