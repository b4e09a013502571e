package notes

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

const (
	// retryDelay keeps a long poll that fails at once from being repeated in a tight loop.
	retryDelay = time.Second
	// maxRefusedDelay limits the backoff of a follower that a broker keeps refusing.
	maxRefusedDelay = 10 * time.Second
	// readBackTimeout limits the wait for a written note. A broker needs about a millisecond.
	readBackTimeout = time.Second
)

// ErrUnread means that a follower has not finished its first read.
var ErrUnread = errors.New("it is still being read")

// Follower keeps reading one queue. It has its own goroutine, so that neither a slow write nor
// another broker delays a note.
type Follower struct {
	reader  // its position belongs to that goroutine
	started sync.Once
	wake    chan struct{} // asks for a round

	mu       sync.Mutex
	upcoming *round // the next one that will begin
	err      error  // of the last read
}

// round is one read up to the end of the queue. All callers that wait for it share its requests.
type round struct {
	done chan struct{}
	end  int64 // the offset that it reached
	err  error
}

func newRound() *round { return &round{done: make(chan struct{})} }

func (t *Topic) followerOf(q *cluster.Queue) *Follower {
	return t.followers.Add(q.Number, func() *Follower {
		return &Follower{reader: reader{topic: t, q: q}, wake: make(chan struct{}, 1), upcoming: newRound(), err: ErrUnread}
	})
}

// Load is like Reread, but Follow continues where it ends. It must return before q is followed.
func (t *Topic) Load(ctx context.Context, q *cluster.Queue) error {
	return t.followerOf(q).readUnlessEmpty(ctx)
}

// Follow returns the follower of q. From the first call until the store closes, q is read, and the
// lists that were passed to Keep are kept in it.
func (t *Topic) Follow(q *cluster.Queue) *Follower {
	f := t.followerOf(q)
	f.started.Do(func() {
		if t.opts.PollInterval > 0 {
			t.cluster.Tasks.Go(f.pollPeriodically)
		} else {
			t.cluster.Tasks.Go(f.pollContinuously)
		}

		// An operator may have created more queues, but one copy per broker is enough.
		if q == t.QueueOn(q.Broker) {
			for _, k := range t.keepers {
				t.cluster.Tasks.Go(func() { k.keepRenewing(q) })
			}
		}
	})
	return f
}

func (f *Follower) pollPeriodically() {
	tick := time.Tick(f.topic.opts.PollInterval)
	for ctx := f.topic.cluster.Context; ctx.Err() == nil; {
		select {
		case <-ctx.Done():
		case <-f.wake:
			f.readRound(ctx)
		case <-tick:
			if f.topic.opts.InUse() && !f.q.Broker.IsRetired() {
				f.readRound(ctx)
			}
		}
	}
}

func (f *Follower) pollContinuously() {
	for ctx := f.topic.cluster.Context; ctx.Err() == nil; {
		if f.topic.opts.SkipHistory && f.wasInterrupted() {
			f.readRound(ctx)
		} else {
			f.longPoll(ctx)
		}

		// A long poll would not show that the broker is back until it has a new note.
		for delay := retryDelay; f.IsFailing() && syncutil.Sleep(ctx, delay); delay = f.delayAfter(delay) {
			f.readRound(ctx)
		}
	}
}

// delayAfter returns the delay before the next retry. A node can run for months without the right
// to read a topic whose notes it may skip, so those retries slow down.
func (f *Follower) delayAfter(last time.Duration) time.Duration {
	if f.topic.opts.SkipHistory && cluster.IsDenied(f.Err()) {
		return min(2*last, maxRefusedDelay)
	}
	return retryDelay
}

// longPoll sends one long poll, and reads the rounds that are requested while the broker holds it.
// A poll cannot be withdrawn, so it is abandoned only if such a round has made it obsolete.
func (f *Follower) longPoll(ctx context.Context) {
	c, from := f.topic.cluster, f.position
	answer := c.StartPoll(ctx, f.q, from.next, nil)
	res, err := c.AwaitPoll(ctx, f.q, answer, f.wake)
	for errors.Is(err, cluster.ErrOverdue) {
		f.readRound(ctx)
		if f.position != from || f.IsFailing() {
			return
		}
		res, err = c.AwaitPoll(ctx, f.q, answer, f.wake)
	}

	// The response does not count as a round, because it may be older than a call of CatchUp.
	switch outcome, _ := res.Outcome(from.next); {
	case err != nil:
		f.finishRead(err)
	case outcome == remoting.Unclear:
		syncutil.Sleep(ctx, retryDelay)
	default:
		f.finishRead(f.resume(ctx, res))
	}
}

func (f *Follower) readRound(ctx context.Context) {
	f.mu.Lock()
	r := f.upcoming
	f.upcoming = newRound()
	f.mu.Unlock()

	r.err = f.readToEnd(ctx)
	r.end = f.next
	f.finishRead(r.err)
	close(r.done)
}

func (f *Follower) finishRead(err error) {
	if err != nil {
		f.verifiedAt = time.Time{} // The broker may be restarting.
	}

	f.mu.Lock()
	f.err = err
	f.mu.Unlock()

	if afterRead := f.topic.opts.AfterRead; afterRead != nil {
		afterRead(f.q, err)
	}
}

// Err returns the error of the last read, or ErrUnread.
func (f *Follower) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// IsFailing reports whether the last read has failed.
func (f *Follower) IsFailing() bool {
	err := f.Err()
	return err != nil && !errors.Is(err, ErrUnread)
}

// CatchUp returns once the handlers have seen all notes that were readable when it was called.
func (f *Follower) CatchUp(ctx context.Context) error {
	_, err := f.awaitRound(ctx)
	return err
}

func (f *Follower) awaitRound(ctx context.Context) (end int64, err error) {
	f.mu.Lock()
	r := f.upcoming
	f.mu.Unlock()
	syncutil.Wake(f.wake)

	c := f.topic.cluster
	select {
	case <-r.done:
		return r.end, r.err
	case <-ctx.Done():
	case <-c.Context.Done():
	}
	return 0, c.ReadError(f.q, ctx.Err())
}

// readBack waits briefly for a note, because a broker indexes a message after acknowledging it. The
// note is stored in any case, so a failure here does not fail the write.
func (f *Follower) readBack(ctx context.Context, offset int64) {
	ctx, cancel := context.WithTimeout(ctx, readBackTimeout)
	defer cancel()
	for wait := time.Millisecond; ; wait *= 2 {
		if end, err := f.awaitRound(ctx); err != nil || end > offset {
			return
		}
		syncutil.Sleep(ctx, wait)
	}
}
