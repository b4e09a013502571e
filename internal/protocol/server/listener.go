package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/listen"
)

// Kind says what is spoken on a listener.
type Kind string

// The kinds of listeners.
const (
	TCP Kind = "tcp"
	TLS Kind = "tls"
	WS  Kind = "ws"
	WSS Kind = "wss"
)

// Listener describes one address to listen on.
type Listener struct {
	Kind Kind
	Addr string      // host:port; port 0: any
	TLS  *tls.Config // for TLS and WSS, not looked at for others; see Identity. Not changed, and must not be afterwards.

	// Origins are the web pages that may connect to WS and WSS: "https://example.com" that very origin, "example.com:3000" with any scheme, "example.com" with any port
	// too, all of them patterns of path.Match; "null" pages without an origin, such as files, and
	// "*" all. Pages of the host and port that is connected to may too, but see GuardRebinding.
	// Otherwise any page that a user visits could use a broker that has no login, and that only his
	// machine can reach.
	Origins []string
	// Balancers are the addresses of load balancers, whose connections all begin with a PROXY header, version 1 or 2; nobody else's may.
	Balancers listen.Networks
	// ProxyCertificates accepts the client certificate that a balancer reports in its header.
	ProxyCertificates bool
	// Forwarders are the HTTP proxies whose X-Forwarded-For header is trusted.
	Forwarders listen.Networks
	// GuardRebinding is for a listener that admits clients without a password; see mayBeRebound.
	GuardRebinding bool
	// Hosts are names of this machine, which DNS rebinding cannot produce.
	Hosts []string
}

// Validate reports the first setting that makes no sense.
func (l *Listener) Validate() error {
	switch l.Kind {
	case TCP, WS:
	case TLS, WSS:
		if l.TLS == nil {
			return fmt.Errorf("listener %s %s: no TLS configuration", l.Kind, l.Addr)
		}
	default:
		return fmt.Errorf("listener %s: kind %q is not one of tcp, tls, ws, wss", l.Addr, l.Kind)
	}
	return nil
}

// listener accepts connections for one Listener. For HTTP it is the net.Listener.
type listener struct {
	net.Listener
	s    *Server
	kind Kind
	tls  *tls.Config
	web  *http.Server  // WS and WSS
	stop chan struct{} // closed by close

	balancers         listen.Networks
	proxyCertificates bool
	failed            atomic.Pointer[acceptFailure] // nil: accepting did not fail since it last succeeded
}

// keepAlive finds peers that vanished, also those that asked for no MQTT keep-alive: after about four minutes. More often would cost
// devices on metered links.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Minute, Interval: 30 * time.Second, Count: 4}

// Listen binds an address and returns it, with the port that was chosen. Connections are accepted after Start.
func (s *Server) Listen(ctx context.Context, o Listener) (net.Addr, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	nl, err := listen.TCP(ctx, listenConfig(), o.Addr) // package net sets TCP_NODELAY
	if err != nil {
		return nil, fmt.Errorf("listen for %s on %s: %w", o.Kind, o.Addr, err)
	}
	if err := s.add(s.listener(nl, o)); err != nil {
		_ = nl.Close()
		return nil, err
	}
	s.log.Info("listening", "listener", o.Kind, "address", nl.Addr().String())
	return nl.Addr(), nil
}

func (s *Server) listener(nl net.Listener, o Listener) *listener {
	l := &listener{Listener: nl, s: s, kind: o.Kind, stop: make(chan struct{}), balancers: o.Balancers, proxyCertificates: o.ProxyCertificates}
	if o.Kind == TLS || o.Kind == WSS {
		l.tls = o.TLS
	}
	if o.Kind == WS || o.Kind == WSS {
		l.web = l.httpServer(o)
	}
	return l
}

// serve accepts until the listener is closed.
func (l *listener) serve() {
	if l.web != nil {
		_ = l.web.Serve(l) // ends when the listener is closed, with an error that says so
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
		return tls.Server(&c.sock, l.tls), nil // HTTP does the handshake, on a goroutine of its own
	}
	return &c.sock, nil
}

// When accepting failed it is tried again after firstWait; each time it fails again, after twice as long.
const firstWait, longestWait = 5 * time.Millisecond, time.Second

// next returns the next connection that there is room for; an error when the listener is closed. Any other error passes: with no
// descriptors left, accepting succeeds again when a connection has ended.
func (l *listener) next() (*conn, error) {
	wait := firstWait
	for {
		nc, err := l.Listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil, err
		}
		if err != nil {
			l.s.stats.acceptErrs.Add(1)
			l.failed.Store(&acceptFailure{time.Now(), err})
			l.s.seldom.Warn("connections cannot be accepted; trying again", "listener", l.kind, "port", l.Addr().String(), "err", err, "hint", acceptHint(err))
			select {
			case <-l.stop:
				return nil, net.ErrClosed
			case <-time.After(wait):
			}
			wait = min(2*wait, longestWait)
			continue
		}
		wait = firstWait
		if l.failed.Load() != nil {
			l.failed.Store(nil)
		}
		if c := l.admit(nc); c != nil {
			return c, nil
		}
	}
}

// admit makes the connection of an accepted socket, if there is room for it; else it closes the socket and returns nil.
func (l *listener) admit(nc net.Conn) *conn {
	c := l.newConn(nc)
	admitted := l.s.admit(c)
	if !admitted || c.courtesy {
		l.tooMany(c.sock.peer())
	}
	if !admitted {
		_ = nc.Close()
		return nil
	}
	return c
}

// acceptHint says what to change where that is known.
func acceptHint(err error) string {
	if errors.Is(err, syscall.EMFILE) {
		return raiseOpenFiles + ", or lower maxConn"
	}
	return "look at the machine: the system refuses"
}

// newConn makes the connection of an accepted socket; the time for its CONNECT begins.
func (l *listener) newConn(nc net.Conn) *conn {
	c := &conn{l: l, s: l.s}
	c.sock.nc, c.sock.c, c.sock.addr = nc, c, addrOf(nc)
	c.readiness.Store(claimed | readable) // by open
	c.stream = &c.sock
	if len(l.balancers) > 0 && l.balancers.Contains(c.sock.peer().Addr()) {
		c.sock.proxied = &proxied{}
	}
	c.connectBy.Store(l.s.now() + uint32(l.s.limits.connect))
	return c
}

// handshake reads the PROXY header and does the TLS handshake, on the connection's own goroutine.
func (l *listener) handshake(c *conn) (*tls.ConnectionState, error) {
	if l.web == nil { // otherwise package http has done both
		if err := c.sock.readHeader(); err != nil {
			return nil, err
		}
		if l.tls != nil {
			c.stream = tls.Server(&c.sock, l.tls)
		}
	}
	t := c.tls()
	if t == nil {
		return nil, nil
	}
	if err := t.Handshake(); err != nil { // the scanner bounds it
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	state := t.ConnectionState()
	return &state, nil
}

// close stops accepting.
func (l *listener) close() {
	close(l.stop)
	_ = l.Close()
	if l.web != nil {
		_ = l.web.Close() // connections that are no WebSockets yet
	}
}
