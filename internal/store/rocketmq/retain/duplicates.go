package retain

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// originalFinder finds the originals of messages that this node has resent to one queue. Even if a
// resend is acknowledged, an earlier attempt may have been stored before it, in which case readers
// drop the resend (see package logical). The record of a retained message must therefore hold the
// position of the original. A single goroutine handles the searches in order, and runs only while
// searches are waiting. The zero value is ready to use.
type originalFinder struct {
	mu      sync.Mutex
	waiting []ackedResend // bounded by Messages.budget
	busy    bool          // whether the goroutine is running
}

// ackedResend is an acknowledged resend whose original may be stored before it.
type ackedResend struct {
	at store.Position
	// When to give up the search; see produce.Producer.Elapsed.
	deadline time.Duration
	done     func(at store.Position, err error) // called once, on any goroutine; must not block
}

// finderOf returns the originalFinder of a queue.
func (l *Messages) finderOf(q *logical.Log) *originalFinder {
	if d := l.finders.Find(q.Number); d != nil {
		return d
	}
	return l.finders.Add(q.Number, func() *originalFinder { return new(originalFinder) })
}

// findOriginal calls c.done with the position of the message's original. It does not block.
func (l *Messages) findOriginal(c ackedResend) {
	q, err := l.logs.FindLog(c.at.Queue)
	if err != nil {
		c.done(store.Position{}, err)
		return
	}
	d := l.finderOf(q)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting = append(d.waiting, c)
	if !d.busy {
		d.busy = true
		l.cluster.Tasks.Go(func() { l.findOriginals(q, d) })
	}
}

// findOriginals processes the waiting searches until none is left.
func (l *Messages) findOriginals(q *logical.Log, d *originalFinder) {
	finder := logical.Duplicates{L: l.logs, Q: q}
	for {
		c, ok := d.takeNext()
		if !ok {
			return
		}
		for {
			at, err := finder.FindOriginal(c.at)
			deadline := time.Now().Add(c.deadline - l.producer.Elapsed())
			if err == nil || !syncutil.SleepWithin(l.ctx, cluster.RetryDelay, deadline) {
				c.done(at, err)
				break
			}
		}
	}
}

// takeNext removes and returns the oldest waiting search. If there is none, it returns false, and
// the goroutine must exit.
func (d *originalFinder) takeNext() (c ackedResend, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy = len(d.waiting) > 0
	if !d.busy {
		d.waiting = nil
		return c, false
	}
	c, d.waiting = d.waiting[0], d.waiting[1:]
	return c, true
}
