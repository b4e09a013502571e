// Package delayed accepts the messages that are published to $delayed/SECONDS/TOPIC, and publishes
// them to TOPIC when they are due. The store holds the messages (store.Delays), so the memory of
// this package does not depend on their number.
//
// One goroutine publishes the messages in the order of their due times. RocketMQ keeps order only
// within a topic, so a cluster divides the topics into partitions, each with one goroutine on one
// node. The store guarantees that each message is published once even if two nodes try, so the
// choice of the node needs no agreement.
package delayed

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Limits bound the pending messages of all nodes together.
type Limits struct {
	Messages int64
	Bytes    int64 // see store.Delayed.Size
}

// Options configure a Scheduler. All fields are required.
type Options struct {
	Store  store.Store
	Log    *throttle.Logger
	Limits Limits
	// BatchBytes limits the messages that are being written. The default is 8 MiB.
	BatchBytes int64
	// Shares limits each user to its share of Limits. It may be nil.
	Shares *fair.Switch
	// Now is the store's time, to which Clock converts the timestamps in topics.
	Now   func() time.Time
	Clock *store.Clock
	// Stop is closed when the node no longer waits for the store.
	Stop <-chan struct{}
	// IsBanned reports whether a publisher is banned.
	IsBanned func(client, user string) bool
	// ApplyLimits adapts a due message to today's settings and quotas. It marks a message that
	// cannot be retained, and then limits its expiry.
	ApplyLimits func(*store.Message)
	// LeaveRetained means that this node retains no messages, but other nodes may.
	LeaveRetained bool
}

// Stats count the messages that this node has handled.
type Stats struct {
	Accepted, Published, Canceled atomic.Int64
	// messages that were due and not published: they had expired, their publisher was banned, or
	// the store could never accept them
	Expired, Banned, Undeliverable atomic.Int64
}

// Scheduler stores delayed messages and publishes them. It is safe for concurrent use.
type Scheduler struct {
	opts     Options
	stats    Stats
	sequence atomic.Uint64

	mu      sync.Mutex
	written sync.Cond // signaled when a write ends
	writing Limits    // the messages that have been admitted and are not durable yet

	addedMu sync.Mutex
	added   []int64 // for each partition, the result of its next takeEarliest
}

// New returns a Scheduler. The caller has to call Run.
func New(opts Options) *Scheduler {
	if opts.BatchBytes == 0 {
		opts.BatchBytes = 8 << 20
	}
	s := &Scheduler{opts: opts}
	s.written.L = &s.mu
	s.added = make([]int64, 1)
	if opts.Store.Clustered() {
		s.added = make([]int64, clusterPartitions)
	}
	s.sequence.Store(rand.Uint64() >> 1) // differs between nodes, and leaves room to count
	return s
}

// Stats returns the live counters.
func (s *Scheduler) Stats() *Stats { return &s.stats }

// Limits returns the configured limits.
func (s *Scheduler) Limits() Limits { return s.opts.Limits }

// Parse returns the real topic and the due time of a topic name that satisfies topic.IsDelayed. As
// in EMQX, a negative delay or a past timestamp is due at once.
func (s *Scheduler) Parse(name string) (inner string, due int64, err error) {
	seconds, inner, err := topic.ParseDelayed(name)
	if err != nil {
		return "", 0, err
	}
	now := s.opts.Now()
	if seconds < topic.MaxDelay {
		// rounded up, so it is never early
		return inner, now.UnixMilli() + 1 + 1000*max(seconds, 0), nil
	}
	if away := seconds - s.opts.Clock.Wall().Unix(); away > topic.MaxDelay || away < -topic.MaxDelay {
		return "", 0, topic.ErrDelayRange
	}
	return inner, max(s.opts.Clock.FromWall(time.Unix(seconds, 0)), now.UnixMilli()), nil
}

// Accept stores m, whose topic satisfies topic.IsDelayed, and then calls done. It takes the place
// of store.Log.Append, and may block like it.
func (s *Scheduler) Accept(m *store.Message, publisher, user string, done store.Completion, token uint64) {
	d := &store.Delayed{Message: *m, Publisher: publisher, User: user, Received: s.opts.Now().UnixMilli()}
	var err error
	d.Message.Topic, d.Due, err = s.Parse(m.Topic)
	if err != nil {
		done.Appended(token, store.Position{Offset: -1}, fmt.Errorf("%w: %w", store.ErrTopic, err))
		return
	}
	s.Add(d, done, token)
}

// ErrTooLarge accompanies store.ErrDelayedQuota if a message would not fit even by itself.
var ErrTooLarge = errors.New("the message is larger than maxDelayedBytes")

// Add stores d if the limits allow it, and then calls done. It sets d.Sequence.
func (s *Scheduler) Add(d *store.Delayed, done store.Completion, token uint64) {
	d.Sequence = s.sequence.Add(1)
	w := &write{s: s, user: fair.Nobody, size: d.Size(), done: done}
	if s.opts.Shares.IsOn() {
		w.user = d.Holder()
	}

	if w.size > s.opts.Limits.Bytes {
		done.Appended(token, store.Position{Offset: -1}, fmt.Errorf("%w: %w", store.ErrDelayedQuota, ErrTooLarge))
		return
	}
	if err := w.reserveShare(); err != nil {
		done.Appended(token, store.Position{Offset: -1}, fmt.Errorf("%w: %w", store.ErrDelayedQuota, err))
		return
	}
	if err := s.admit(w.size); err != nil {
		w.releaseShare()
		done.Appended(token, store.Position{Offset: -1}, err)
		return
	}
	s.opts.Store.Delay(d, w, token)
}

// Publishers wait while this many messages, or Options.BatchBytes, are being written. Without that
// backpressure, QoS 0 messages could fill the buffer that the session log shares with all sessions.
const maxWriting = 4096

// admit reserves room for a message.
func (s *Scheduler) admit(size int64) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		// The store counts a message before its write completes, so the sums can be too high.
		// Only a decision with nothing in flight is exact.
		messages, bytes := s.opts.Store.CountDelayed()
		if limit := s.opts.Limits; messages >= limit.Messages || bytes+size > limit.Bytes {
			full := &s.opts.Store.Usage().Delayed
			if messages < limit.Messages {
				full = &s.opts.Store.Usage().DelayedBytes
			}
			return full.Largest(resource).Attach(fmt.Errorf("%w: %d are pending, with %d bytes", store.ErrDelayedQuota, messages, bytes))
		}
		messages, bytes = messages+s.writing.Messages, bytes+s.writing.Bytes
		if messages < s.opts.Limits.Messages && bytes+size <= s.opts.Limits.Bytes &&
			s.writing.Messages < maxWriting && s.writing.Bytes < s.opts.BatchBytes {
			s.writing.Messages++
			s.writing.Bytes += size
			return nil
		}
		if s.isStopped() {
			return store.ErrClosed
		}
		s.written.Wait()
	}
}

// write completes the write of one message.
type write struct {
	s    *Scheduler
	user string // whose share it takes
	size int64
	done store.Completion
}

const resource = "the delayed messages"

func (w *write) reserveShare() error {
	usage, limits := w.s.opts.Store.Usage(), w.s.opts.Limits
	if err := usage.Delayed.Reserve(w.user, 1, limits.Messages); err != nil {
		return usage.Delayed.Largest(resource).Attach(err)
	}
	if err := usage.DelayedBytes.Reserve(w.user, w.size, limits.Bytes); err != nil {
		usage.Delayed.Release(w.user, 1)
		return usage.DelayedBytes.Largest(resource).Attach(err)
	}
	return nil
}

func (w *write) releaseShare() {
	usage := w.s.opts.Store.Usage()
	usage.Delayed.Release(w.user, 1)
	usage.DelayedBytes.Release(w.user, w.size)
}

// Appended implements store.Completion.
func (w *write) Appended(token uint64, at store.Position, err error) {
	s := w.s
	s.mu.Lock()
	s.writing.Messages--
	s.writing.Bytes -= w.size
	s.mu.Unlock()
	s.written.Broadcast()
	w.releaseShare()
	if err == nil {
		s.stats.Accepted.Add(1)
	}
	w.done.Appended(token, at, err)
}

// Cancel discards the message with the given key. found is false if the message is not pending. If
// isDue is true, a node may have been publishing the message at the same time.
func (s *Scheduler) Cancel(ctx context.Context, key string) (found, isDue bool, err error) {
	d, err := s.opts.Store.LoadDelayed(key)
	if err != nil || d == nil || d.Spent {
		return false, false, err
	}
	if err := s.await(ctx.Done(), 1, func(_ int, done store.Completion) { s.opts.Store.Append(d.Withdrawal(), done, 0) })[0]; err != nil {
		return true, false, err
	}
	s.stats.Canceled.Add(1)
	isDue = d.Due <= s.opts.Now().UnixMilli()
	// If the removal fails, the owner of the partition repeats it when the message is due.
	if d, _ := s.opts.Store.LoadDelayed(key); d != nil && !d.Awaited {
		s.remove(ctx.Done(), []*store.Delayed{d})
	}
	return true, isDue, nil
}

// remove deletes spent messages, and returns the result for each.
func (s *Scheduler) remove(giveUp <-chan struct{}, spent []*store.Delayed) []error {
	return s.await(giveUp, len(spent), func(i int, done store.Completion) {
		s.opts.Store.Change(&store.Change{Kind: store.Remove, Client: spent[i].Key}, done, 0)
	})
}

// errAbandoned is the result of a write that the caller has stopped waiting for.
var errAbandoned = errors.New("stopped waiting for the store, so the write may still succeed")

// await starts n writes in order, and waits for their results until the node stops or giveUp,
// which may be nil, is closed.
func (s *Scheduler) await(giveUp <-chan struct{}, n int, start func(i int, done store.Completion)) []error {
	results := make([]store.Waiter, n)
	for i := range results {
		results[i] = store.NewWaiter()
		if !s.isStopped() {
			start(i, results[i])
		}
	}
	return s.collect(giveUp, results)
}

// collect waits for the results of writes, like await.
func (s *Scheduler) collect(giveUp <-chan struct{}, results []store.Waiter) []error {
	errs := make([]error, len(results))
	for i := range results {
		select {
		case r := <-results[i]:
			errs[i] = r.Err
		case <-s.opts.Stop:
			errs[i] = errAbandoned
		case <-giveUp:
			errs[i] = errAbandoned
		}
	}
	return errs
}

func (s *Scheduler) isStopped() bool {
	select {
	case <-s.opts.Stop:
		return true
	default:
		return false
	}
}
