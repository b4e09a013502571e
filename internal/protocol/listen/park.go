package listen

import (
	"context"
	"time"
)

// Lender provides the resources for connections beyond an HTTPLimit. Its methods must not block.
type Lender interface {
	Borrow() bool
	Return()
}

// parking is the part of an HTTPLimit that serves callers with thousands of slow requests.
type parking struct {
	lender Lender
	idle   map[*limitedConn]struct{} // the parked connections that are between two requests

	// Such a caller opens its connections all at once, and they would evict each other before their
	// requests are read. A new connection is therefore safe for a grace period. A flood could use
	// that to keep others waiting, so the period ends while many connections fail to authenticate.
	grace       time.Duration
	failures    int
	lastFailure time.Time
}

// forgetFailuresAfter is the time without a failure after which the grace period applies again.
const forgetFailuresAfter = 10 * time.Second

// AllowParking enables Park, and gives new connections a grace period in which to authenticate. It
// may be called once.
func (l *HTTPLimit) AllowParking(lender Lender, grace time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parking = parking{lender: lender, grace: grace, idle: map[*limitedConn]struct{}{}}
}

// Park exempts the connection of an authenticated request from its limit, so that the request can
// wait without locking others out. It reports whether there was room. The connection stays parked
// until it closes, because its next request is likely to wait too.
func Park(ctx context.Context) bool {
	c, ok := ctx.Value(connKey{}).(*limitedConn)
	if !ok {
		return true
	}
	l := c.limit
	l.update(c, func(c *limitedConn) {
		if _, counted := l.conns[c]; counted && l.lender != nil && (l.lender.Borrow() || l.evictParkedLocked()) {
			delete(l.conns, c)
			c.parked = true
		}
		ok = c.parked
	})
	return ok
}

// evictParkedLocked closes an idle parked connection, whose loan passes to the caller.
func (l *HTTPLimit) evictParkedLocked() bool {
	for c := range l.idle {
		delete(l.idle, c)
		c.parked = false
		go c.Conn.Close() //nolint:errcheck // it is being dropped
		return true
	}
	return false
}

// removeLocked gives up the place of a connection that is being closed.
func (l *HTTPLimit) removeLocked(c *limitedConn) {
	if _, counted := l.conns[c]; counted && !c.authenticated && len(l.conns) > l.limit/2 {
		if time.Since(l.lastFailure) > forgetFailuresAfter {
			l.failures = 0
		}
		l.failures, l.lastFailure = min(l.failures+1, l.limit), time.Now()
	}
	delete(l.conns, c)
	if c.parked {
		c.parked = false
		l.lender.Return()
	}
}

func (l *HTTPLimit) isInGraceLocked(c *limitedConn, now time.Time) bool {
	flooded := l.failures > l.limit/2 && now.Sub(l.lastFailure) <= forgetFailuresAfter
	return !c.authenticated && !flooded && now.Sub(c.opened) < l.grace
}

// awaitChangeLocked waits until a connection changes, or a grace period may have ended.
func (l *HTTPLimit) awaitChangeLocked() {
	if l.grace > 0 {
		timer := time.AfterFunc(l.grace/8, func() {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.freed.Broadcast()
		})
		defer timer.Stop()
	}
	l.freed.Wait()
}
