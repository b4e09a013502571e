package retain

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// roundSpacing, times the number of open rounds, is how long a round collects waiters unless the
// previous one ends first. A lag of a minute thus takes about 110 goroutines per queue, however
// many subscriptions wait.
const roundSpacing = 10 * time.Millisecond

// rounds lets the waiters of one queue share their requests and goroutines. The zero value is ready
// to use.
type rounds struct {
	mu     sync.Mutex // a leaf
	newest *round
	open   int
}

// round is one wait for the end of a queue. It ends early when its last waiter leaves.
type round struct {
	q       *queue
	ctx     context.Context // done when the round has ended
	cancel  context.CancelFunc
	reached atomic.Bool // see systemlog.Queue.AwaitView
	err     error       // set before the waiters are notified

	// rounds.mu guards these fields.
	waiters map[*waiter]struct{} // at most one for each pending replay or lookup
	started bool                 // whether it is too late to join
}

// join adds w to a round that has yet to ask for the end of q.
func (l *Messages) join(q *queue, w *waiter) *round {
	rs := &q.rounds
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if previous := rs.newest; previous == nil || previous.started || previous.ctx.Err() != nil {
		r := &round{q: q, waiters: map[*waiter]struct{}{}}
		r.ctx, r.cancel = context.WithCancel(l.ctx)
		delay := time.Duration(rs.open) * roundSpacing
		rs.newest = r
		rs.open++
		l.cluster.Tasks.Go(func() {
			r.start(previous, delay)
			l.finishRound(r, l.explain(q, r.await()))
		})
	}
	rs.newest.waiters[w] = struct{}{}
	return rs.newest
}

func (r *round) leave(w *waiter) {
	r.q.rounds.mu.Lock()
	defer r.q.rounds.mu.Unlock()
	delete(r.waiters, w)
	if len(r.waiters) == 0 {
		r.cancel()
	}
}

func (r *round) start(previous *round, delay time.Duration) {
	if previous != nil {
		select {
		case <-previous.ctx.Done():
		case <-r.ctx.Done():
		case <-time.After(delay):
		}
	}

	r.q.rounds.mu.Lock()
	defer r.q.rounds.mu.Unlock()
	r.started = true
}

func (r *round) await() error {
	// A QoS 0 publish has no acknowledgment, but its client expects to find it. The messages that
	// are still in flight after the timeout are reported through store.Events.RetainedLate.
	if !r.q.Reader.IsFailing() {
		ctx, cancel := context.WithTimeout(r.ctx, cluster.QueryTimeout)
		defer cancel()
		_ = r.q.pending.wait(ctx)
	}
	if err := r.ctx.Err(); err != nil {
		return err
	}
	return r.q.AwaitView(r.ctx, &r.reached)
}

// isLagging reports whether the view, and not the broker, keeps r from ending.
func (r *round) isLagging() bool {
	lag, _ := r.q.Backlog()
	return r.ctx.Err() == nil && (lag > 0 || errors.Is(r.q.Reader.CatchUpErr(), store.ErrBehind))
}

func (l *Messages) finishRound(r *round, err error) {
	abandoned := r.ctx.Err() != nil
	r.err = err
	r.cancel()
	if err != nil && !abandoned {
		// Next waits for the current transaction, whose late messages the waiters expect to find.
		l.view.Next(r.q.Number)
	}

	rs := &r.q.rounds
	rs.mu.Lock()
	waiters := r.waiters
	r.waiters = nil
	rs.open--
	rs.mu.Unlock()

	for w := range waiters {
		w.pass(r)
	}
}
