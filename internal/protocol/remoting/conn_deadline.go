package remoting

import (
	"context"
	"errors"
	"time"
)

// errSilent means that a request timed out and nothing at all has arrived since it was made. The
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

// scheduleLocked makes the next check happen no later than the given time, and reports whether that
// has moved it.
func (c *conn) scheduleLocked(at time.Time) bool {
	earlier := c.next.IsZero() || at.Before(c.next)
	if earlier {
		c.next = at
	}
	return earlier
}

// expire fails the expired requests, and sends a ping if one is due.
func (c *conn) expire(now time.Time) {
	written, queued, ping := c.takeExpired(now)
	c.stats.expired.Add(uint64(len(queued) + len(written)))
	unanswered, silent := false, false
	for _, p := range written {
		if p.showsFailure(now) {
			silent = silent || c.lastHeard().Before(p.queuedAt)
			unanswered = unanswered || !p.isPing // a proxy may drop its response; see pullPool
		}
	}
	if unanswered || silent {
		c.client.leavePath(c.peerKey)
	}
	for _, p := range queued {
		p.fail(notSent(c.addr, context.DeadlineExceeded))
	}
	for _, p := range written {
		p.fail(unknown(c.addr, context.DeadlineExceeded))
	}
	if silent {
		c.fail(errSilent)
	} else if ping.Silence > 0 {
		c.pingedAt = now
		c.ping(ping, now)
	}
}

// takeExpired removes the expired requests, and schedules the next check. It also returns the
// Keepalive of a request that calls for a ping, if there is one.
func (c *conn) takeExpired(now time.Time) (written, queued []pending, ping Keepalive) {
	last := c.lastHeard()
	if last.Before(c.pingedAt) {
		last = c.pingedAt
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.next = time.Time{}
	for opaque, p := range c.pending {
		switch due := p.pingDue(last); {
		case due.After(now):
			c.scheduleLocked(due)
			continue
		case p.deadline.After(now):
			ping = p.keepalive
			c.scheduleLocked(p.pingDue(now))
			continue
		// A ping behind a blocked write counts as written, because the peer has stopped reading.
		case p.start >= c.base && (!p.isPing || c.nc == nil):
			queued = append(queued, p)
		default:
			written = append(written, p)
		}
		delete(c.pending, opaque)
	}
	if len(queued) > 0 {
		c.unqueueFramesLocked(queued)
	}
	return written, queued, ping
}

// showsFailure reports whether the peer is to blame for the expiry of p. See errSilent.
func (p *pending) showsFailure(now time.Time) bool {
	return (p.isPing || p.deadline.Sub(p.queuedAt) >= minSilence) && now.Sub(p.deadline) < maxExpiryDelay
}
