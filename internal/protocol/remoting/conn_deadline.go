package remoting

import (
	"context"
	"errors"
	"time"
)

// errSilent means that a request timed out and no frame at all has arrived since it was made. The
// peer or the network path is then presumed dead. Without this check, a connection whose peer has
// vanished would fail its requests one by one for 15 minutes.
var errSilent = errors.New("the peer is not responding")

const (
	// minSilence is the shortest request timeout that can trigger errSilent.
	minSilence = time.Second
	// maxExpiryDelay is the longest delay in noticing an expired deadline that still triggers
	// errSilent. A longer delay means that this process was paused or starved, so responses may be
	// waiting to be read.
	maxExpiryDelay = time.Second
	// deadlineResolution is the precision of deadlines. It limits how often the pending requests
	// are scanned.
	deadlineResolution = time.Millisecond
)

// watchDeadlines fails the requests whose deadline has passed. It scans all pending requests
// whenever the earliest known deadline passes. A heap is not needed, because the number of requests
// is bounded, nearly all get a response, and deadlines are roughly in request order. As a result,
// each request is scanned about once.
func (c *conn) watchDeadlines() {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		select {
		case <-c.ctx.Done():
			return
		case <-c.tick:
		case <-timer.C:
			c.expire(time.Now())
		}
		c.mu.Lock()
		next := c.next
		c.mu.Unlock()
		if next.IsZero() {
			timer.Reset(time.Hour)
		} else {
			timer.Reset(max(time.Until(next), deadlineResolution))
		}
	}
}

// expire fails the expired requests, and schedules the next check.
func (c *conn) expire(now time.Time) {
	var written, queued []pending
	c.mu.Lock()
	c.next = time.Time{}
	for opaque, p := range c.pending {
		switch {
		case p.deadline.After(now):
			if c.next.IsZero() || p.deadline.Before(c.next) {
				c.next = p.deadline
			}
			continue
		case p.start >= c.base:
			queued = append(queued, p)
		default:
			written = append(written, p)
		}
		delete(c.pending, opaque)
	}
	if len(queued) > 0 {
		c.unqueueFramesLocked(queued)
	}
	c.mu.Unlock()

	c.stats.expired.Add(uint64(len(queued) + len(written)))
	for _, p := range queued {
		p.fail(notSent(c.addr, context.DeadlineExceeded))
	}
	silent := false
	for _, p := range written {
		silent = silent || c.isPeerSilent(&p, now)
		p.fail(unknown(c.addr, context.DeadlineExceeded))
	}
	if silent {
		c.fail(errSilent)
	}
}

// isPeerSilent reports whether the expiry of p indicates a dead peer. See errSilent.
func (c *conn) isPeerSilent(p *pending, now time.Time) bool {
	return c.lastFrameAt.Load() < p.queuedAt.UnixNano() && p.deadline.Sub(p.queuedAt) >= minSilence && now.Sub(p.deadline) < maxExpiryDelay
}
