package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// throttleStep is the longest that a throttled client sleeps before it checks whether its
	// connection has ended.
	throttleStep = 100 * time.Millisecond
	// flushTime is how long a takeover waits for a throttled connection. It is well below the time
	// that another node waits for a session's handoff.
	flushTime = 400 * time.Millisecond
	// calmInterval is the time after which a client may publish one retained message without
	// waiting for the view. It equals the store's longest wait, so pacing allows that rate too.
	calmInterval = 5 * time.Second
)

// publishBucket is the state of a client's rate limit.
type publishBucket struct {
	limit.Bucket
	reported bool // whether exceeding it has been logged
	// when the client last published a retained message while the view was behind
	pacedAt time.Time
}

// throttle waits until the rate limit allows a message of the given size. Only the reader goroutine
// calls it.
func (in *receiver) throttle(size int) error {
	cost := limit.PublishCost(size, in.policy.publishRate, in.policy.publishBytes)
	if cost == 0 || !in.exceedsRate(cost) {
		return nil
	}
	in.env.stats.Throttled.Add(1)
	return in.awaitRate()
}

// exceedsRate charges cost to the rate limit, and reports whether awaitRate must be called.
func (in *receiver) exceedsRate(cost time.Duration) bool {
	return in.bucket.edit().Take(cost, in.env.opts.Now) && in.phase() == phaseLive
}

func (in *receiver) awaitRate() error {
	if err := in.flush(); err != nil { // the earlier messages were within the limit
		return err
	}
	in.throttledUntil.Store(in.bucket.edit().Due().Add(throttleStep).UnixNano())
	if b := in.bucket.edit(); !b.reported {
		b.reported = true
		in.report(msgThrottled, &mqtt.Error{
			Reason: "the client exceeded the publish rate limit", LogFields: []any{"hint", "see maxPublishRate and maxPublishBytes"},
		})
	}
	in.conn.ReadAhead()
	for in.phase() == phaseLive {
		left := in.bucket.edit().Due().Sub(in.env.opts.Now())
		if left <= 0 {
			break
		}
		time.Sleep(min(left, throttleStep))
	}
	return nil
}

// paceRetained throttles a client that publishes a retained message while the store's view is
// behind. Only the reader goroutine calls it.
func (in *receiver) paceRetained(topic string) error {
	view, lags := in.env.opts.Store.(store.RetainedView)
	if !lags || in.phase() != phaseLive || !view.MustPaceRetained(topic, in.principal) {
		return nil
	}
	b, now := in.bucket.edit(), in.env.opts.Now
	defer func() { b.pacedAt = now() }()
	if now().Sub(b.pacedAt) >= calmInterval { // other clients have filled the window
		return nil
	}
	if err := in.flush(); err != nil {
		return err
	}

	in.conn.ReadAhead()
	view.PaceRetained(topic, in.principal, func() bool {
		in.throttledUntil.Store(now().Add(flushTime).UnixNano())
		return in.phase() == phaseLive
	})
	return nil
}

// isThrottled reports whether packets may be waiting for the rate limit or for paceRetained.
func (in *receiver) isThrottled() bool {
	return in.env.opts.Now().UnixNano() <= in.throttledUntil.Load()
}
