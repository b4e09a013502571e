package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/errno"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// Kind is the transport protocol of a listener.
type Kind string

// The kinds of listeners.
const (
	TCP  Kind = "tcp"
	TLS  Kind = "tls"
	WS   Kind = "ws"
	WSS  Kind = "wss"
	QUIC Kind = "quic"
)

// Listener describes one address to listen on.
type Listener struct {
	// Name identifies the listener in session.Peer and in the log. It defaults to the kind. Several
	// addresses may have the same name.
	Name string
	Kind Kind
	Addr string // host:port; port 0 selects a free port
	// Socket is the path of a Unix socket to listen on instead of Addr, and SocketMode holds its
	// permissions.
	Socket     string
	SocketMode fs.FileMode
	// MaxConn limits the concurrent connections to all listeners with this name. 0 means that only
	// Options.MaxConn applies.
	MaxConn int
	// Wording, if not nil, rewrites the reasons and hints in the log, which name the keys of the
	// predefined listeners.
	Wording *strings.Replacer
	// TLS is required for the kinds TLS, WSS and QUIC, and ignored otherwise. See Identity. The
	// server does not modify it, and the caller must not modify it after Listen.
	TLS *tls.Config

	// Origins lists the web pages that may connect to a WS or WSS listener. Without this check, any
	// page that a user visits could connect to a local broker that requires no authentication, even
	// if only that user's machine can reach the broker. Each entry is a path.Match pattern:
	//
	//   - "https://example.com" matches exactly that origin.
	//   - "example.com:3000" matches any scheme.
	//   - "example.com" matches any scheme and any port.
	//   - "null" matches pages without an origin, such as local files.
	//   - "*" matches everything.
	//
	// Pages from the same host and port as the listener are also allowed, subject to
	// GuardRebinding.
	Origins []string
	// IPv6Only keeps a listener on the address :: from accepting IPv4 connections.
	IPv6Only bool
	// Balancers are the addresses of load balancers. Their connections must start with a PROXY
	// header of version 1 or 2, and connections from other addresses must not.
	Balancers listen.Networks
	// ProxyCertificates makes the listener trust the client certificate that a load balancer
	// reports in its PROXY header.
	ProxyCertificates bool
	// RequireProxyCertificate refuses the clients for which no load balancer reports one.
	RequireProxyCertificate bool
	// Forwarders are the HTTP proxies whose X-Forwarded-For header is trusted.
	Forwarders listen.Networks
	// GuardRebinding enables protection against DNS rebinding, which a listener needs if it admits
	// clients without a password. See mayBeRebound.
	GuardRebinding bool
	// Hosts are this machine's own host names. They are exempt from GuardRebinding, because a DNS
	// rebinding attack cannot use them.
	Hosts []string
}

// Validate returns an error for the first invalid setting.
func (l *Listener) Validate() error {
	switch l.Kind {
	case TCP, WS:
	case TLS, WSS, QUIC:
		if l.TLS == nil {
			return fmt.Errorf("listener %s %s: no TLS configuration", l.Kind, l.Addr)
		}
	default:
		return fmt.Errorf("listener %s: kind %q is not one of tcp, tls, ws, wss, quic", l.Addr, l.Kind)
	}
	return nil
}

// listener accepts connections for one Listener. For WebSocket, it also serves as the net.Listener
// of the HTTP server.
type listener struct {
	net.Listener
	s    *Server
	name string
	kind Kind
	tls  *tls.Config
	web  *http.Server  // only for WS and WSS
	stop chan struct{} // closed by the close method
	// opening is a semaphore for the connections that have been accepted and have no Client yet.
	// Each has a goroutine, so the kernel's backlog is a cheaper place for the others to wait.
	opening  chan struct{}
	waits    atomic.Bool   // an accepted socket is waiting for opening
	waitedAt atomic.Uint32 // when such a wait last ended

	inProcess         bool // its connections come from Dial
	maxConn           int
	pool              *limit.Pool
	wording           *strings.Replacer
	balancers         listen.Networks
	proxyCertificates bool
	needsCertificate  bool                          // see Listener.RequireProxyCertificate
	failed            atomic.Pointer[acceptFailure] // nil unless the last accept failed
}

// keepAlive is the TCP keep-alive configuration. It detects a vanished peer after about four
// minutes if the client has disabled the MQTT keep-alive. Other clients are not probed, because a
// sleeping modem does not answer, and its MQTT keep-alive says how long it may sleep.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Minute, Interval: 30 * time.Second, Count: 4}

// Listen binds to an address and returns the bound address, including the chosen port. Connections
// are not accepted until Start is called.
func (s *Server) Listen(ctx context.Context, o Listener) (net.Addr, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	l := s.listener(nil, o)
	nl, err := l.open(ctx, &o)
	if err != nil {
		return nil, fmt.Errorf("listen for %s on %s: %w", o.name(), cmp.Or(o.Socket, o.Addr), err)
	}
	l.Listener = nl
	if err := s.add(l); err != nil {
		_ = nl.Close()
		l.release()
		return nil, err
	}
	s.log.Info("listening", "listener", o.name(), "address", nl.Addr().String())
	return nl.Addr(), nil
}

func (l *Listener) name() string { return cmp.Or(l.Name, string(l.Kind)) }

func (l *listener) open(ctx context.Context, o *Listener) (net.Listener, error) {
	if o.Kind == QUIC {
		return l.listenQUIC(ctx, o)
	}
	if o.Socket != "" {
		return listenUnix(ctx, o.Socket, o.SocketMode)
	}
	if host, _, _ := net.SplitHostPort(o.Addr); o.IPv6Only && host == "::" {
		return listenConfig().Listen(ctx, "tcp6", o.Addr)
	}
	return listen.TCP(ctx, listenConfig(), o.Addr) // package net sets TCP_NODELAY
}

func (s *Server) listener(nl net.Listener, o Listener) *listener {
	l := &listener{
		Listener: nl, s: s, name: o.name(), kind: o.Kind, stop: make(chan struct{}), maxConn: o.MaxConn, wording: o.Wording,
		balancers: o.Balancers, proxyCertificates: o.ProxyCertificates, needsCertificate: o.RequireProxyCertificate, pool: s.poolFor(&o),
	}
	if o.Kind == TLS || o.Kind == WSS {
		l.tls = recordingHello(o.TLS)
	}
	if o.Kind == WS || o.Kind == WSS {
		l.web = l.httpServer(o)
	}
	opening := s.opts.MaxHandshakes
	if o.Kind == QUIC || (o.Kind == TCP && len(o.Balancers) == 0) { // nothing waits for the client
		opening = min(opening, s.opts.Workers, s.opts.MaxWorkers)
	}
	l.opening = make(chan struct{}, opening)
	return l
}

// serve accepts connections until the listener is closed.
func (l *listener) serve() {
	if l.web != nil {
		_ = l.web.Serve(l) // Serve returns an error when the listener is closed, which is expected.
		return
	}
	for {
		c, err := l.next()
		if err != nil {
			return
		}
		if !l.s.startConn(c) {
			_ = c.sock.Close()
		}
	}
}

// Accept implements net.Listener for http.Server.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.next()
	if err != nil {
		return nil, err
	}
	if l.tls != nil {
		// net/http performs the handshake on the connection's goroutine.
		return tls.Server(&c.sock, l.tls), nil
	}
	return &c.sock, nil
}

// After a failed accept, the listener retries with exponential backoff between these bounds.
const minAcceptBackoff, maxAcceptBackoff = 5 * time.Millisecond, time.Second

// next returns the next connection that fits within the connection limit. It returns an error only
// when the listener is closed. All other errors are treated as temporary. For example, if the
// process has run out of file descriptors, accept succeeds again once a connection has ended.
func (l *listener) next() (*conn, error) {
	wait := minAcceptBackoff
	for {
		nc, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		if err != nil {
			l.s.stats.acceptErrs.Add(1)
			l.failed.Store(&acceptFailure{time.Now(), err})
			l.s.throttledLog.Warn("failed to accept a connection; retrying", "listener", l.name, "port", l.Addr().String(),
				"err", err, "hint", acceptHint(err))
			select {
			case <-l.stop:
				return nil, net.ErrClosed
			case <-time.After(wait):
			}
			wait = min(2*wait, maxAcceptBackoff)
			continue
		}
		wait = minAcceptBackoff
		if l.failed.Load() != nil {
			l.failed.Store(nil)
		}
		if !l.beginOpening() {
			_ = nc.Close()
			return nil, net.ErrClosed
		}
		if c := l.admit(nc); c != nil {
			return c, nil
		}
	}
}

// admit returns a connection for an accepted socket. If the server has no capacity for it, admit
// closes the socket and returns nil.
func (l *listener) admit(nc net.Conn) *conn {
	c := l.newConn(nc)
	admitted, listenerFull := l.s.admit(c)
	if !admitted || c.overLimit {
		l.logTooManyConns(c.sock.peer(), listenerFull)
	}
	if !admitted {
		c.endOpening()
		c.sock.closeWrite() // an unread CONNECT would otherwise turn the close into a reset
		_ = nc.Close()
		return nil
	}
	return c
}

// beginOpening waits for a slot in l.opening. It returns false if the listener is closed.
func (l *listener) beginOpening() bool {
	select {
	case l.opening <- struct{}{}:
		return true
	default:
	}
	l.waits.Store(true)
	defer l.waits.Store(false)
	select {
	case l.opening <- struct{}{}:
		l.waitedAt.Store(l.s.now())
		return true
	case <-l.stop:
		return false
	}
}

// endOpening lets the listener accept another connection. It is idempotent.
func (c *conn) endOpening() {
	if c.opening.Swap(false) {
		<-c.l.opening
	}
}

// acceptHint returns advice for the operator about an accept error.
func acceptHint(err error) string {
	if errors.Is(err, errno.TooManySockets) {
		return health.OpenFileLimitLow.Hint + ", or lower maxConn"
	}
	return "the operating system refused the connection; check the state of the machine"
}

// newConn creates the connection for an accepted socket, and starts its connect timeout.
func (l *listener) newConn(nc net.Conn) *conn {
	c := &conn{l: l, s: l.s, acceptedAt: l.s.now()}
	c.sock.nc, c.sock.c, c.sock.addr = nc, c, addrOf(nc)
	c.readiness.Store(claimed | readable) // claimed by the goroutine that will run open
	c.stream = &c.sock
	c.opening.Store(l.opening != nil)
	if len(l.balancers) > 0 && l.balancers.Contains(c.sock.peer().Addr()) {
		c.sock.proxied = &proxied{}
	}
	c.connectBy.set(c, c.acceptedAt+uint32(l.s.limits.connect))
	return c
}

// handshake reads the PROXY header and performs the TLS handshake, on the connection's own
// goroutine.
func (l *listener) handshake(c *conn) (*tls.ConnectionState, error) {
	if q, ok := c.sock.unattached().(*quic.Conn); ok {
		return q.TLS(), nil
	}
	// For WebSocket, net/http has already read the PROXY header and performed the TLS handshake.
	if l.web == nil {
		if err := c.sock.readHeader(); err != nil {
			return nil, err
		}
		if l.tls != nil {
			c.stream = tls.Server(&c.sock, l.tls)
		}
	}
	if err := c.checkProxyCertificate(); err != nil {
		return nil, err
	}
	t := c.tls()
	if t == nil {
		return nil, nil
	}
	if err := t.Handshake(); err != nil { // The scanner enforces the timeout.
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	state := t.ConnectionState()
	return &state, nil
}

// close stops accepting connections.
func (l *listener) close() {
	close(l.stop)
	_ = l.Close()
	if l.web != nil {
		_ = l.web.Close() // closes the connections that have not been upgraded yet
	}
}
