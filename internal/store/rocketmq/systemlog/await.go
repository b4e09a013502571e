package systemlog

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

var (
	errEndChanged = errors.New("the end of the queue has to be fetched again")
	errNotServed  = errors.New("timed out waiting for records that the broker has stored")
)

// overdueDelay is how long a long poll may withhold a known record before it is replaced. A broker
// that has missed the record would answer after 5 s, too late to distinguish it from one that is
// down.
const overdueDelay = 500 * time.Millisecond

// goal is an offset that one goroutine waits for.
type goal struct {
	end     int64
	reached *atomic.Bool // may be nil
	result  chan error
}

// AwaitView waits until the view has every record that q had during the call, and View.Begin has
// run. It has no timeout for the view. An error is the fault of the broker, unless ctx is done or
// the store has failed.
//
// reached may be nil. If it is still false during a call of View.Read, a successful wait includes
// the records of that call.
func (q *Queue) AwaitView(ctx context.Context, reached *atomic.Bool) error {
	for {
		if err := q.Reader.readFailure(); err != nil {
			return err
		}
		err := q.awaitEnd(ctx, func(ctx context.Context, end int64) error { return q.awaitOffset(ctx, end, reached) })
		if !errors.Is(err, errEndChanged) {
			return err
		}
	}
}

// AwaitKnown is like AwaitView, but sends no request. It covers the records that this node has
// written or heard of.
func (q *Queue) AwaitKnown(ctx context.Context) error {
	for q.IsBehind() {
		if err := q.awaitOffset(ctx, 0, nil); !errors.Is(err, errEndChanged) {
			return err
		}
	}
	return nil
}

func (q *Queue) awaitOffset(ctx context.Context, end int64, reached *atomic.Bool) error {
	p, began := &q.Reader.progress, time.Now()
	g := p.addGoal(end, reached)
	defer p.removeGoal(g)
	if err := q.Reader.readFailure(); err != nil { // A later failure ends the goal.
		return err
	}

	for left := cluster.QueryTimeout; left > 0; {
		select {
		case err := <-g.result:
			return err
		case <-ctx.Done():
			return ctx.Err()
		case <-q.log.opts.Failed:
			return store.ErrFailed
		case <-time.After(min(left, overdueDelay)):
		}
		p.mu.Lock()
		left = p.timeLeftLocked(began)
		p.mu.Unlock()
		if left <= cluster.QueryTimeout-overdueDelay {
			q.Reader.wake()
		}
	}
	return errNotServed
}

func (r *Reader) readFailure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.readErr
}

func (p *progress) addGoal(end int64, reached *atomic.Bool) *goal {
	p.mu.Lock()
	defer p.mu.Unlock()
	// The known end includes the records that the view is applying now.
	g := &goal{end: max(end, p.knownEndLocked()), reached: reached, result: make(chan error, 1)}
	p.goals = append(p.goals, g)
	p.releaseGoalsLocked()
	return g
}

func (p *progress) removeGoal(g *goal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.goals = slices.DeleteFunc(p.goals, func(other *goal) bool { return other == g })
}

func (p *progress) releaseGoalsLocked() {
	p.goals = slices.DeleteFunc(p.goals, func(g *goal) bool {
		// Until View.Begin has run, the view may hold entries that have been deleted.
		if !p.caughtUp || p.applied < g.end {
			return false
		}
		if g.reached != nil {
			g.reached.Store(true)
		}
		g.result <- nil
		return true
	})
}

func (p *progress) failGoals(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failGoalsLocked(err)
}

func (p *progress) failGoalsLocked(err error) {
	for _, g := range p.goals {
		g.result <- err
	}
	p.goals = nil
}
