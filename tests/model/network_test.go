package model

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
)

// socketBuffer is the number of bytes that a connection holds in each direction.
const socketBuffer = 512 * kb

// network is an in-memory TCP network in which only the port of an address matters. Unlike net.Pipe
// it has buffers, so packets can be in transit when a connection is lost.
type network struct {
	mu        sync.Mutex // guards the network and all of its hosts and sockets
	listeners map[uint16]*listener
	lastPort  uint16
}

// A host owns sockets, which are all reset when the host is unplugged.
type host struct {
	net       *network
	unplugged bool
	sockets   []*socket
	// readable is signaled when a socket has input or has been closed. It may be nil.
	readable chan struct{}
}

func (h *host) listen(addr string) (net.Listener, error) {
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

func (h *host) dial(_ context.Context, _, addr string) (net.Conn, error) {
	if s := h.connect(netip.MustParseAddrPort(addr).Port()); s != nil {
		return s, nil
	}
	return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
}

// connect returns nil if the port is unreachable.
func (h *host) connect(port uint16) *socket {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	l := h.net.listeners[port]
	if l == nil || l.closed || l.host.unplugged || h.unplugged {
		return nil
	}
	changed := sync.NewCond(&h.net.mu)
	near := &socket{host: h, changed: changed, capacity: socketBuffer}
	far := &socket{host: l.host, changed: changed, capacity: socketBuffer, peer: near}
	near.peer = far
	h.sockets = append(h.sockets, near)
	l.host.sockets = append(l.host.sockets, far)
	l.backlog = append(l.backlog, far)
	l.changed.Broadcast()
	return near
}

func (h *host) unplug() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	for _, s := range h.sockets {
		s.closeLocked()
	}
	h.unplugged, h.sockets = true, nil
}

func (h *host) plugIn() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.unplugged = false
}

func loopback(port uint16) net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)} }

type listener struct {
	host    *host
	port    uint16
	changed *sync.Cond
	backlog []*socket
	closed  bool
}

func (l *listener) Addr() net.Addr { return loopback(l.port) }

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

// A socket is one end of a connection.
type socket struct {
	host            *host
	peer            *socket
	changed         *sync.Cond // shared with the peer
	input           bytes.Buffer
	capacity        int // of input
	closed          bool
	finished        bool // it will write nothing more
	readBy, writeBy time.Time
}

func (s *socket) Read(p []byte) (int, error) {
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

func (s *socket) Write(p []byte) (n int, err error) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	for n < len(p) {
		switch room := min(s.peer.capacity-s.peer.input.Len(), len(p)-n); {
		case s.finished:
			return n, syscall.EPIPE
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

// push is a Write that ignores the capacity, and so never blocks.
func (s *socket) push(p []byte) { _ = s.update(func() { s.peer.input.Write(p) }) }

// poll is a Read that never blocks. It appends all input to buf.
func (s *socket) poll(buf []byte) (_ []byte, eof bool) {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	if s.input.Len() > 0 {
		s.changed.Broadcast()
	}
	return append(buf, s.input.Next(s.input.Len())...), s.peer.finished
}

// waitLocked waits for a change. It returns false if the deadline has already passed.
func (s *socket) waitLocked(deadline time.Time) bool {
	if !deadline.IsZero() {
		if time.Until(deadline) <= 0 {
			return false
		}
		defer time.AfterFunc(time.Until(deadline), s.changed.Broadcast).Stop()
	}
	s.changed.Wait()
	return true
}

func (s *socket) notifyLocked() {
	s.changed.Broadcast()
	signal(s.host.readable)
}

func (s *socket) closeLocked() {
	s.closed, s.input = true, bytes.Buffer{}
	s.finishLocked()
}

func (s *socket) finishLocked() {
	s.finished = true
	s.peer.notifyLocked()
}

func (s *socket) update(change func()) error {
	s.changed.L.Lock()
	defer s.changed.L.Unlock()
	change()
	s.changed.Broadcast()
	return nil
}

func (s *socket) close() { _ = s.Close() }

func (s *socket) Close() error                       { return s.update(s.closeLocked) }
func (s *socket) CloseWrite() error                  { return s.update(s.finishLocked) }
func (s *socket) LocalAddr() net.Addr                { return loopback(1) }
func (s *socket) RemoteAddr() net.Addr               { return loopback(1) }
func (s *socket) SetReadDeadline(t time.Time) error  { return s.update(func() { s.readBy = t }) }
func (s *socket) SetWriteDeadline(t time.Time) error { return s.update(func() { s.writeBy = t }) }

// SyscallConn exists because the server calls CloseWrite only on connections that have it.
func (s *socket) SyscallConn() (syscall.RawConn, error) { return nil, errors.ErrUnsupported }

func (s *socket) SetDeadline(t time.Time) error {
	return s.update(func() { s.readBy, s.writeBy = t, t })
}
