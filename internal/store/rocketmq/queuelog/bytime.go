package queuelog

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

// FindByTime returns RocketMQ's offset of the first message of q that was stored at or after ms, Unix milliseconds. If
// there is none, it returns the end of the queue.
func (l *Logs) FindByTime(ctx context.Context, q *Log, ms int64) (int64, error) {
	wait := func(ctx context.Context, _ *cluster.Queue, answer <-chan cluster.PullAnswer) (remoting.PullResult, error) {
		return l.awaitPull(ctx, q, answer, nil)
	}
	return l.findByTime(ctx, q, ms, wait)
}

// findByTime is FindByTime. It gets the answers to its pulls from wait.
func (l *Logs) findByTime(ctx context.Context, q *Log, ms int64, wait func(context.Context, *cluster.Queue, <-chan cluster.PullAnswer) (remoting.PullResult, error)) (int64, error) {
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
		return wait(ctx, q.Queue, l.cluster.StartPull(q.Queue, at, 2, 0))
	})
}

// FirstSince returns the offset of the first entry of a log that was stored at or after ms, Unix milliseconds; if there
// is none, the end of the log. The log begins at first, or later. near is the broker's answer to a search by time. On
// 5.x it is the right offset. On 4.9 it is any message of that millisecond, the nearest one before or after it, or the
// last one in a file of the queue (ConsumeQueue.getOffsetInQueueByTime). So FirstSince looks at the messages there, and
// goes on searching in steps that double. pull asks for the entry at an offset, and some that follow.
func FirstSince(ms, first, near int64, pull func(at int64) (remoting.PullResult, error)) (int64, error) {
	low, high := first, int64(math.MaxInt64) // the result lies between them, or is one of them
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
		older := n < 0 && len(times) > 0 // all that pull has returned
		if older {
			n = len(times)
		}
		behind := next - int64(len(times)-max(n, 0)) // entries of a light queue do not tell their offsets
		switch {
		case older:
			low = max(low, behind)
		case n > 0:
			low, high = max(low, behind), min(high, behind)
		default: // entries between at and the first one are missing
			high = min(high, at)
		}
		if low >= high {
			return max(first, high), nil
		}
		middle := low + (high-low)/2
		if at = min(middle, low+step-1); !older {
			at = max(middle, high-step)
		}
	}
}

// skipMissing pulls the entry at at, or the next one that exists.
func skipMissing(at int64, pull func(at int64) (remoting.PullResult, error)) (res remoting.PullResult, next int64, err error) {
	for outcome := remoting.Missing; outcome == remoting.Missing; at = next {
		if res, err = pull(at); err != nil {
			return res, 0, err
		}
		outcome, next = res.Outcome(at)
		if outcome == remoting.Unclear {
			return res, 0, fmt.Errorf("%w: a broker cannot read its log", store.ErrAway)
		}
	}
	return res, next, nil
}

// storeTimes returns when the messages of an answer were stored, Unix milliseconds.
func storeTimes(body []byte) (times []int64, err error) {
	err = cluster.EachMessage(body, func(m *message.Message) error {
		times = append(times, m.StoreTimestamp)
		return nil
	})
	return times, err
}
