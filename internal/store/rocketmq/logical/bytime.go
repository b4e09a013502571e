package logical

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// FindByTime returns the broker offset of the first message in q that was stored at or after the
// given time, in Unix milliseconds. If there is no such message, it returns the end of the queue.
func (l *Logs) FindByTime(ctx context.Context, q *Log, ms int64) (int64, error) {
	wait := func(ctx context.Context, _ *cluster.Queue, response <-chan cluster.PullResponse) (remoting.PullResult, error) {
		return l.awaitPull(ctx, q, response, nil)
	}
	return l.findByTime(ctx, q, ms, wait)
}

// findByTime implements FindByTime. It receives the responses to its pulls through the wait
// callback.
func (l *Logs) findByTime(
	ctx context.Context, q *Log, ms int64, wait func(context.Context, *cluster.Queue, <-chan cluster.PullResponse) (remoting.PullResult,
		error),
) (int64, error) {
	addr, err := q.MasterAddr()
	if err != nil {
		return 0, err
	}
	first, err := l.cluster.Client.MinOffset(ctx, addr, q.Name.Topic, q.Name.ID)
	if err != nil {
		return 0, l.cluster.ReadError(q.Queue, err)
	}
	near, err := l.cluster.Client.SearchOffset(ctx, addr, q.Name.Topic, q.Name.ID, time.UnixMilli(ms))
	if err != nil {
		return 0, l.cluster.ReadError(q.Queue, err)
	}
	return FirstSince(ms, first, near, func(at int64) (remoting.PullResult, error) {
		return wait(ctx, q.Queue, l.cluster.StartPull(q.Queue, at, 2))
	})
}

// FirstSince returns the offset of the first entry in a log that was stored at or after the time
// ms, in Unix milliseconds, or the end of the log if there is none. The argument first is a lower
// bound on the log's offsets. The pull callback fetches the entry at an offset and a few that
// follow.
//
// The argument near is the result of the broker's own search by time. On 5.x it is exact. On 4.9 it
// may be any message of that millisecond, the nearest message before or after that time, or the
// last message of a consume queue file (ConsumeQueue.getOffsetInQueueByTime). FirstSince therefore
// checks the messages around that offset, and continues with an exponential search if necessary.
func FirstSince(ms, first, near int64, pull func(at int64) (remoting.PullResult, error)) (int64, error) {
	low, high := first, int64(math.MaxInt64) // The result is in [low, high].
	at := max(first, near-1)
	for step := int64(1); ; step *= 2 {
		res, next, err := skipMissing(at, pull)
		if err != nil {
			return 0, err
		}
		times, err := storeTimes(res.Body)
		if err != nil {
			return 0, err
		}
		first = max(first, res.MinOffset)
		low, high = max(low, first), min(high, res.MaxOffset)
		n := slices.IndexFunc(times, func(stored int64) bool { return stored >= ms })
		older := n < 0 && len(times) > 0 // Every returned message is older than ms.
		if older {
			n = len(times)
		}
		// Count back from the next offset, because LMQ entries do not contain their own offsets.
		boundary := next - int64(len(times)-max(n, 0))
		switch {
		case older:
			low = max(low, boundary)
		case n > 0:
			low, high = max(low, boundary), min(high, boundary)
		// Any entries between the requested offset and the first returned entry are missing.
		default:
			high = min(high, at)
		}
		if low >= high {
			return max(first, high), nil
		}
		middle := low + (high-low)/2
		at = min(middle, low+step-1)
		if !older {
			at = max(middle, high-step)
		}
	}
}

// skipMissing pulls the entry at the given offset, or the next entry that exists.
func skipMissing(at int64, pull func(at int64) (remoting.PullResult, error)) (res remoting.PullResult, next int64, err error) {
	for outcome := remoting.Missing; outcome == remoting.Missing; at = next {
		res, err = pull(at)
		if err != nil {
			return res, 0, err
		}
		outcome, next = res.Outcome(at)
		if outcome == remoting.Unclear {
			return res, 0, fmt.Errorf("%w: a broker cannot read its log", store.ErrUnavailable)
		}
	}
	return res, next, nil
}

// storeTimes returns the store times of the messages in a pull response, in Unix milliseconds.
func storeTimes(body []byte) (times []int64, err error) {
	err = cluster.EachMessage(body, func(m *message.Message) error {
		times = append(times, m.StoreTimestamp)
		return nil
	})
	return times, err
}
