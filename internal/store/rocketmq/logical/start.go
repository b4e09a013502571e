package logical

import (
	"context"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A session that subscribed before its topic existed has a time instead of a position in each
// queue. Searching for that time takes three requests per session and queue, although the answer is
// the same for all of them: the start of the queue.

// startTTL is how long the start of a queue is cached. It moves when the broker deletes messages.
const startTTL = 10 * time.Second

// start is the beginning of a queue.
type start struct {
	offset    int64 // broker offset
	time      int64 // no message has an earlier store time, in Unix milliseconds
	epoch     int64
	fetchedAt time.Time
}

// Locate is like FindByTime, but usually needs no request for a time that precedes all messages.
func (l *Logs) Locate(ctx context.Context, q *Log, ms int64) (int64, error) {
	s := q.start.Load()
	if s == nil || s.epoch != q.Offsets.Epoch() || time.Since(s.fetchedAt) > startTTL {
		var err error
		s, err = l.fetchStart(ctx, q)
		if err != nil {
			return 0, err
		}
		q.start.Store(s)
	}
	if ms <= s.time {
		return s.offset, nil
	}
	return l.FindByTime(ctx, q, ms)
}

func (l *Logs) fetchStart(ctx context.Context, q *Log) (*start, error) {
	s := &start{epoch: q.Offsets.Epoch(), fetchedAt: time.Now()}
	res, next, err := skipMissing(0, func(at int64) (remoting.PullResult, error) { return l.PullOnce(ctx, q, at, 1) })
	if err != nil {
		return nil, err
	}
	times, err := storeTimes(res.Body)
	s.offset, s.time = next-int64(len(times)), s.fetchedAt.UnixMilli()-store.ClockSkew
	if len(times) > 0 {
		s.time = times[0]
	}
	return s, err
}
