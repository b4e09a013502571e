// Package memnet is an in-memory TCP network for tests on the fake clock of testing/synctest. That
// clock stands still while any goroutine waits for a real socket. All methods are safe for
// concurrent use.
package memnet

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// SocketBuffer is the number of bytes that a connection holds in each direction.
const SocketBuffer = 512 << 10

// Network is an in-memory TCP network in which only the port of an address matters. Unlike net.Pipe
// it has buffers, so packets can be in transit when a connection is lost.
type Network struct {
	mu        sync.Mutex // guards the network and all of its hosts and sockets
	listeners map[uint16]*listener
	lastPort  uint16
}

// New returns a network without hosts.
func New() *Network { return &Network{listeners: map[uint16]*listener{}} }

// NewHost adds a host to the network.
func (n *Network) NewHost() *Host { return &Host{net: n, cut: map[uint16]bool{}} }

// Host owns sockets, which are all reset when the host is unplugged.
type Host struct {
	net       *Network
	unplugged bool
	sockets   []*Socket
	cut       map[uint16]bool // see Cut
	// Readable is signaled when a socket has input or has been closed. It may be nil, and must be
	// set before the host has a socket.
	Readable chan struct{}
}

// Neighbor adds a host to the network of h.
func (h *Host) Neighbor() *Host { return h.net.NewHost() }

// Listen listens on an IP address and port. Port 0 selects a new port.
func (h *Host) Listen(addr string) (net.Listener, error) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	port := netip.MustParseAddrPort(addr).Port()
	if port == 0 {
		h.net.lastPort++
		port = h.net.lastPort
	}
	l := &listener{host: h, port: port, changed: sync.NewCond(&h.net.mu)}
	h.net.listeners[port] = l
	return l, nil
}

// Dial is like net.Dialer.DialContext, but does not resolve names.
func (h *Host) Dial(ctx context.Context, _, addr string) (net.Conn, error) {
	port := netip.MustParseAddrPort(addr).Port()
	for h.isCutFrom(port) {
		select {
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: ctx.Err()}
		case <-time.After(time.Second): // TCP repeats its SYN
		}
	}
	if s := h.Connect(port); s != nil {
		return s, nil
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// Connect opens a connection to a port. It returns nil if the port is unreachable.
func (h *Host) Connect(port uint16) *Socket {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	l := h.net.listeners[port]
	if l == nil || l.closed || l.host.unplugged || h.unplugged {
		return nil
	}
	changed := sync.NewCond(&h.net.mu)
	near := &Socket{host: h, port: port, changed: changed, capacity: SocketBuffer}
	far := &Socket{host: l.host, changed: changed, capacity: SocketBuffer, peer: near}
	near.peer = far
	h.sockets = append(h.sockets, near)
	l.host.sockets = append(l.host.sockets, far)
	l.backlog = append(l.backlog, far)
	l.changed.Broadcast()
	return near
}

// Unplug closes the host's sockets, and makes new connections from and to the host fail.
func (h *Host) Unplug() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for _, s := range h.sockets {
		s.closeLocked()
	}
	h.unplugged, h.sockets = true, nil
}

// PlugIn allows new connections after Unplug.
func (h *Host) PlugIn() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.unplugged = false
}

// Cut silently drops all traffic between the host and the server at an address. The returned
// function ends that, and resets the connections that it has affected.
func (h *Host) Cut(addr string) (heal func()) {
	port := netip.MustParseAddrPort(addr).Port()
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	var affected []*Socket
	for _, s := range h.sockets {
		if s.port == port {
			s.dropping, s.peer.dropping, affected = true, true, append(affected, s)
		}
	}
	h.cut[port] = true
	return func() {
		h.net.mu.Lock()
		defer h.net.mu.Unlock()
		delete(h.cut, port)
		for _, s := range affected {
			s.closeLocked()
		}
	}
}

func (h *Host) isCutFrom(port uint16) bool {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	return h.cut[port]
}

// Loopback returns the address of a port.
func Loopback(port uint16) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)} }

type listener struct {
	host    *Host
	port    uint16
	changed *sync.Cond
	backlog []*Socket
	closed  bool
}

func (l *listener) Addr() net.Addr { return Loopback(l.port) }

func (l *listener) Accept() (net.Conn, error) {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for ; !l.closed; l.changed.Wait() {
		if len(l.backlog) > 0 {
			s := l.backlog[0]
			l.backlog = l.backlog[1:]
			return s, nil
		}
	}
	return nil, net.ErrClosed
}

func (l *listener) Close() error {
	l.changed.L.Lock()
	defer l.changed.L.Unlock()
	for _, s := range l.backlog {
		s.closeLocked()
	}
	l.closed = true
	l.changed.Broadcast()
	return nil
}

// Socket is one end of a connection.
type Socket struct {
	host            *Host
	peer            *Socket
	port            uint16     // that it has dialed, or 0 if it was accepted
	dropping        bool       // its output is lost; see Host.Cut
	changed         *sync.Cond // shared with the peer
	input           bytes.Buffer
	capacity        int // of input
	closed          bool
	finished        bool // it will write nothing more
	readBy, writeBy time.Time
}

// Read implements net.Conn.
func (s *Socket) Read(p []byte) (int, error) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	for {
		switch {
		case s.closed:
			return 0, net.ErrClosed
		case s.input.Len() > 0:
			s.changed.Broadcast()
			return s.input.Read(p)
		case s.peer.finished:
			return 0, io.EOF
		case !s.waitLocked(s.readBy):
			return 0, os.ErrDeadlineExceeded
		}
	}
}

// Write implements net.Conn.
func (s *Socket) Write(p []byte) (n int, err error) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	for n < len(p) {
		switch room := min(s.peer.capacity-s.peer.input.Len(), len(p)-n); {
		case s.finished:
			return n, syscall.EPIPE
		case s.dropping:
			return len(p), nil
		case s.peer.closed: // as in TCP, only the next write fails
			s.finished = true
			return len(p), nil
		case room > 0:
			s.peer.input.Write(p[n : n+room])
			s.peer.notifyLocked()
			n += room
		case !s.waitLocked(s.writeBy):
			return n, os.ErrDeadlineExceeded
		}
	}
	return n, nil
}

// Push is a Write that ignores the capacity, and so never blocks.
func (s *Socket) Push(p []byte) { _ = s.update(func() { s.peer.input.Write(p) }) }

// Poll is a Read that never blocks. It appends all input to buf.
func (s *Socket) Poll(buf []byte) (_ []byte, eof bool) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	if s.input.Len() > 0 {
		s.changed.Broadcast()
	}
	return append(buf, s.input.Next(s.input.Len())...), s.peer.finished
}

// waitLocked waits for a change. It returns false if the deadline has already passed.
func (s *Socket) waitLocked(deadline time.Time) bool {
	if !deadline.IsZero() {
		if time.Until(deadline) <= 0 {
			return false
		}
		defer time.AfterFunc(time.Until(deadline), s.changed.Broadcast).Stop()
	}
	s.changed.Wait()
	return true
}

func (s *Socket) notifyLocked() {
	s.changed.Broadcast()
	syncutil.Wake(s.host.Readable)
}

func (s *Socket) closeLocked() {
	s.closed, s.input = true, bytes.Buffer{}
	s.finishLocked()
}

func (s *Socket) finishLocked() {
	s.finished = true
	s.peer.notifyLocked()
}

func (s *Socket) update(change func()) error {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	change()
	s.changed.Broadcast()
	return nil
}

// SetCapacity sets the number of unread bytes at which the peer's writes block.
func (s *Socket) SetCapacity(n int) { _ = s.update(func() { s.capacity = n }) }

// Close implements net.Conn.
func (s *Socket) Close() error { return s.update(s.closeLocked) }

// CloseWrite ends the output, so that the peer reads io.EOF.
func (s *Socket) CloseWrite() error { return s.update(s.finishLocked) }

// LocalAddr implements net.Conn.
func (s *Socket) LocalAddr() net.Addr { return Loopback(1) }

// RemoteAddr implements net.Conn.
func (s *Socket) RemoteAddr() net.Addr { return Loopback(1) }

// SetReadDeadline implements net.Conn.
func (s *Socket) SetReadDeadline(t time.Time) error { return s.update(func() { s.readBy = t }) }

// SetWriteDeadline implements net.Conn.
func (s *Socket) SetWriteDeadline(t time.Time) error { return s.update(func() { s.writeBy = t }) }

// SyscallConn exists because the server calls CloseWrite only on connections that have it.
func (s *Socket) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

// SetDeadline implements net.Conn.
func (s *Socket) SetDeadline(t time.Time) error {
	return s.update(func() { s.readBy, s.writeBy = t, t })
}
