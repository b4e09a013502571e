package consume

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// dispatchTimeout is how long AwaitEnd waits for a message that a broker has acknowledged but does
// not list in its queue yet. The wait has to end, because the broker may have lost the message.
const dispatchTimeout = time.Second

// AwaitEnd waits until the sink has finished with the messages that a RocketMQ topic had at the
// time of the call. It asks the brokers, because other nodes may be ahead of this node's tailers.
func (s *Source) AwaitEnd(topic string) error {
	s.tail.mu.Lock()
	watched := s.isWatchedLocked(topic)
	s.tail.mu.Unlock()
	if !watched {
		return nil
	}

	// Without queues, the wait would end at once, although another node may have just created them.
	r := s.cluster.KnownTopic(topic)
	hasQueues := r != nil && len(r.Queues()) > 0
	if !hasQueues {
		ctx, cancel := s.cluster.QueryContext()
		defer cancel()
		if _, err := s.cluster.FetchTopicOnce(ctx, topic); errors.Is(err, remoting.ErrTopicNotExist) {
			return nil
		} else if err != nil {
			return err
		}
	}

	if !s.registry.Belongs(topic) {
		return nil
	}

	f := s.tail.findReady(topic)
	isTailed := f != nil && f.err == nil // The setup may have failed just now.
	if !isTailed {
		s.RouteChanged(topic) // starts tailing before the caller retries
		return store.ErrUnavailable
	}

	// RouteChanged adds the tailers of new queues in the background, which may be too late.
	s.tailKnownQueues(f)
	f.mu.Lock()
	tailers := slices.Collect(maps.Values(f.tailers))
	f.mu.Unlock()

	var failed atomic.Bool
	forEachTailer(tailers, func(tl *tailer) {
		if err := tl.awaitEnd(); err != nil && !s.cluster.IsGone(tl.q.Key, err) {
			failed.Store(true)
		}
	})
	if failed.Load() {
		return store.ErrUnavailable // the tailers log the cause
	}
	return nil
}

func (f *tailer) awaitEnd() error {
	acknowledged := f.source.opts.NotifiedUpTo(f.q.Queue)
	ctx, cancel := f.source.cluster.QueryContext()
	defer cancel()
	end, err := f.source.logs.FindEnd(ctx, f.q)
	if err != nil {
		return err
	}
	if !f.awaitFinished(end, cluster.QueryTimeout) {
		return store.ErrUnavailable
	}
	f.awaitFinished(acknowledged, dispatchTimeout)
	return nil
}

// awaitFinished reports whether the tailer reaches a logical offset without stalling for the given
// time. It polls, so that tailers pay nothing for notifications that hardly anyone waits for.
func (f *tailer) awaitFinished(offset int64, timeout time.Duration) bool {
	const step = 2 * time.Millisecond
	ctx := f.source.cluster.Context
	var stalled time.Duration
	for at := f.finished.Load(); at < offset; {
		if stalled >= timeout || ctx.Err() != nil {
			return false
		}
		syncutil.Sleep(ctx, step)
		if now := f.finished.Load(); now != at {
			at, stalled = now, 0
		} else {
			stalled += step
			if stalled%orderStep == 0 {
				syncutil.Wake(f.input.overdue)
			}
		}
	}
	return true
}

// noteFinished records that the tailer has no undelivered message below its checkpoint.
func (f *tailer) noteFinished() {
	// After a truncation, the checkpoint has no logical offset until the tailer restarts.
	at := f.q.Offsets.LogicalBefore(f.checkpoint.Offset)
	if f.q.Offsets.Epoch() == f.puller.Epoch {
		f.finished.Store(at)
	}
}
