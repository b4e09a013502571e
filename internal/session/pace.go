package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

const (
	// paceStep is how long a throttled client may take to notice that its connection has ended.
	paceStep = 100 * time.Millisecond
	// flushTime is how long a takeover waits for a throttled connection. It is well below the time
	// that another node waits for a session's handoff.
	flushTime = 400 * time.Millisecond
)

// pace waits until the client may publish a message of this size. Only the reader goroutine calls
// it.
func (in *receiver) pace(size int) {
	opts := &in.env.opts
	cost := limit.PublishCost(size, opts.Limits.PublishRate, opts.Limits.PublishBytes)
	if !in.bucket.Take(cost, opts.Now) || in.phase() != phaseLive {
		return
	}
	in.env.stats.HeldBack.Add(1)
	if in.throttledUntil.Swap(in.bucket.Due().Add(paceStep).UnixNano()) == 0 {
		in.report(heldBack, &mqtt.Error{Reason: "it publishes more than one client may", Facts: []any{"hint", "see maxPublishRate and maxPublishBytes"}})
	}
	in.conn.ReadAhead()
	for in.phase() == phaseLive {
		left := in.bucket.Due().Sub(opts.Now())
		if left <= 0 {
			return
		}
		time.Sleep(min(left, paceStep))
	}
}

// isThrottled reports whether packets may be waiting for the rate limit.
func (in *receiver) isThrottled() bool {
	return in.env.opts.Now().UnixNano() <= in.throttledUntil.Load()
}
