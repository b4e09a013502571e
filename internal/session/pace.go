package session

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

const (
	// paceBurst is what a client may publish at once after it was silent, as time at the rate that is allowed.
	paceBurst = time.Second
	// paceStep is how long a client that is held back may stay unaware that its connection has ended.
	paceStep = 100 * time.Millisecond
	// paceGrain is how much a client may publish, as time at the rate that is allowed, before the broker looks at the clock again.
	paceGrain = time.Millisecond
	// flushTime is how long a takeover waits for a throttled connection. It is well below the time
	// that another node waits for a session's handoff.
	flushTime = 400 * time.Millisecond
)

// publishCost is the time that a message takes at the rate that is allowed: by the limit that it comes nearer to.
func (l *Limits) publishCost(size int) (cost time.Duration) {
	if l.PublishRate != 0 {
		cost = time.Second / time.Duration(l.PublishRate)
	}
	if l.PublishBytes != 0 {
		cost = max(cost, time.Duration(size)*time.Second/time.Duration(l.PublishBytes))
	}
	return cost
}

// countPublish counts a message, and reports whether it comes too early.
func (in *incoming) countPublish(cost time.Duration, clock func() time.Time) (early bool) {
	if in.unpaced += cost; in.unpaced < paceGrain {
		return false
	}
	now := clock()
	if earliest := now.Add(-paceBurst); in.due.Before(earliest) {
		in.due = earliest
	}
	in.due, in.unpaced = in.due.Add(in.unpaced), 0
	return in.due.After(now)
}

// pace waits until the client may publish a message of this size. Only the reader goroutine calls
// it.
func (c *Client) pace(size int) {
	if !c.in.countPublish(c.m.opts.Limits.publishCost(size), time.Now) || c.in.flushing.Load() {
		return
	}
	c.m.stats.HeldBack.Add(1)
	if !c.in.heldBack {
		c.in.heldBack = true
		c.report(heldBack, &mqtt.Error{Reason: "it publishes more than one client may", Facts: []any{"hint", "see maxPublishRate and maxPublishBytes"}})
	}
	c.in.throttledUntil.Store(c.in.due.Add(paceStep).UnixNano())
	c.conn.ReadAhead()
	for left := time.Until(c.in.due); left > 0 && c.live.Load() && !c.in.flushing.Load(); left = time.Until(c.in.due) {
		time.Sleep(min(left, paceStep))
	}
}

// takeOverLocked ends the connection because its client has connected again [MQTT-3.1.4-3]. If the
// client is throttled, the messages that it has already sent are first handled at full speed.
func (c *Client) takeOverLocked(reason string) {
	if time.Now().UnixNano() > c.in.throttledUntil.Load() {
		c.endLocked(mqtt.SessionTakenOver, reason)
	} else if !c.in.flushing.Swap(true) {
		time.AfterFunc(flushTime, func() { c.end(mqtt.SessionTakenOver, reason) })
	}
}

// Discarded reports that the connection ended while messages of a throttled client were still
// waiting. If truncated is set, the read-ahead buffer was full and the socket may have held more.
func (c *Client) Discarded(publishes int, truncated bool) {
	c.m.stats.Rejected[RejectedThrottled].Add(int64(publishes))
	c.report(publishRefused, &mqtt.Error{
		Reason: "the connection ended while it was throttled",
		Facts:  []any{"messages", publishes, "moreUnread", truncated, "hint", "see maxPublishRate and maxPublishBytes"},
	})
}
