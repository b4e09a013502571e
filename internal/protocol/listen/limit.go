package listen

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"
)

// HTTPLimit limits the number of connections to an HTTP server. At the limit, a new connection
// evicts an idle or unauthenticated one, so that such connections cannot lock out other clients. A
// new connection only has to wait if all connections are serving authenticated requests, or are in
// the grace period of AllowParking.
type HTTPLimit struct {
	limit int

	mu    sync.Mutex
	freed sync.Cond
	conns map[*limitedConn]struct{}
	clock uint64 // logical clock that orders state changes
	parking
}

type connKey struct{}

// LimitHTTP installs a limit in srv. Its listeners must be wrapped with Listener.
func LimitHTTP(srv *http.Server, limit int) *HTTPLimit {
	l := &HTTPLimit{limit: limit, conns: map[*limitedConn]struct{}{}}
	l.freed.L = &l.mu
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, unwrap(c))
	}
	srv.ConnState = func(c net.Conn, state http.ConnState) {
		l.update(unwrap(c), func(c *limitedConn) { c.busy = state == http.StateActive || state == http.StateHijacked })
	}
	return l
}

func unwrap(c net.Conn) *limitedConn {
	if encrypted, ok := c.(*tls.Conn); ok {
		c = encrypted.NetConn()
	}
	return c.(*limitedConn)
}

// Authenticated marks a request's connection as authenticated, which protects it from eviction
// while it is busy.
func Authenticated(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*limitedConn); ok {
		c.limit.update(c, func(c *limitedConn) { c.authenticated = true })
	}
}

// Abandoned allows the eviction of a request's connection, because its client has gone.
func Abandoned(ctx context.Context) {
	if c, ok := ctx.Value(connKey{}).(*limitedConn); ok {
		c.limit.update(c, func(c *limitedConn) { c.busy = false })
	}
}

func (l *HTTPLimit) update(c *limitedConn, change func(*limitedConn)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change(c)
	delete(l.idle, c)
	if c.parked && !c.busy {
		l.idle[c] = struct{}{}
	}
	l.clock++
	c.since = l.clock
	l.freed.Broadcast()
}

// Listener wraps inner in a listener that enforces the limit.
func (l *HTTPLimit) Listener(inner net.Listener) net.Listener {
	return &limitedListener{Listener: inner, limit: l}
}

type limitedListener struct {
	net.Listener
	limit  *HTTPLimit
	closed bool // guarded by limit.mu
}

// Accept implements net.Listener.
func (ll *limitedListener) Accept() (net.Conn, error) {
	inner, err := ll.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l := ll.limit
	c := &limitedConn{Conn: inner, limit: l}
	if tcp, ok := inner.RemoteAddr().(*net.TCPAddr); ok {
		c.from = tcp.AddrPort().Addr()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.conns) >= l.limit && !ll.closed {
		if victim := l.victimLocked(); victim != nil {
			l.removeLocked(victim)
			go victim.Conn.Close() //nolint:errcheck // it is being dropped
		} else {
			l.awaitChangeLocked()
		}
	}
	if ll.closed {
		_ = inner.Close()
		return nil, net.ErrClosed
	}
	l.clock++
	c.opened, c.since, l.conns[c] = time.Now(), l.clock, struct{}{}
	return c, nil
}

// victimLocked returns the connection to evict, or nil. It prefers the address with the most
// unauthenticated connections, so that a flood evicts its own connections. After that, it prefers
// idle connections, and then older ones.
func (l *HTTPLimit) victimLocked() (victim *limitedConn) {
	perAddress := map[netip.Addr]int{}
	for c := range l.conns {
		if !c.authenticated {
			perAddress[c.from]++
		}
	}
	rank := func(c *limitedConn) (r int) {
		if !c.authenticated {
			r = 2 * perAddress[c.from]
		}
		if !c.busy {
			r++
		}
		return r
	}
	now := time.Now()
	for c := range l.conns {
		if l.isInGraceLocked(c, now) {
			continue
		}
		if rank(c) > 0 && (victim == nil || rank(c) > rank(victim) || (rank(c) == rank(victim) && c.since < victim.since)) {
			victim = c
		}
	}
	return victim
}

// Close implements net.Listener.
func (ll *limitedListener) Close() error {
	ll.limit.mu.Lock()
	ll.closed = true
	ll.limit.freed.Broadcast()
	ll.limit.mu.Unlock()
	return ll.Listener.Close()
}

type limitedConn struct {
	net.Conn
	limit *HTTPLimit
	from  netip.Addr

	// Guarded by limit.mu.
	busy, authenticated, parked bool
	opened                      time.Time
	since                       uint64
}

// Close implements net.Conn.
func (c *limitedConn) Close() error {
	defer c.limit.update(c, c.limit.removeLocked)
	return c.Conn.Close()
}

// CloseWrite lets net/http send an error response before it drops a body that it has not read.
func (c *limitedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
