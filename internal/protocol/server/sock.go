package server

import (
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// sock is the socket of a connection. As a net.Conn, it is what TLS and HTTP are built on.
//
// It begins as a socket of package net, whose reads and writes block. That is how handshakes run, and how
// a connection stays if there is no event loop for it. Once it is attached to a loop (attached.go), it
// never blocks.
type sock struct {
	c       *conn
	nc      net.Conn             // nil once attached; conn.mu guards that change
	loop    atomic.Pointer[loop] // nil unless attached
	backlog *backlog             // of an attached socket below TLS or WebSocket
	proxied *proxied             // nil unless the peer is a load balancer that sends PROXY headers
	addr    netip.AddrPort       // of the peer
	early   early
	fd      int32         // of an attached socket
	users   atomic.Int32  // system calls that are using fd, plus closedFlag
	wrote   atomic.Uint32 // tick of the last progress in writing
}

const closedFlag = 1 << 30

func (s *sock) isAttached() bool { return s.loop.Load() != nil }

// Read implements net.Conn.
func (s *sock) Read(b []byte) (int, error) {
	if err := s.readHeader(); err != nil {
		return 0, err
	}
	n, err := s.proxied.takeRest(b), error(nil)
	switch {
	case n > 0:
	case s.isAttached():
		return s.readAttached(b)
	default:
		n, err = s.nc.Read(b)
	}
	if n == 0 || s.c.opened.Load() {
		return n, err
	}
	s.early.note(b[:n])
	if l := s.c.l; l.kind == WS { // package http would respond without logging anything
		if fault := l.kind.wrongPort(s.early.spoken); fault != nil {
			l.refuse(s.peer(), fault)
			return 0, fault
		}
	}
	return n, err
}

// writePiece is the size of a blocking write, so that the scanner sees progress.
const writePiece = 16 << 10

// Write implements net.Conn.
func (s *sock) Write(b []byte) (written int, err error) {
	if s.isAttached() {
		return len(b), s.writeOrKeep(b)
	}
	for {
		n, err := s.nc.Write(b[:min(len(b), writePiece)])
		written += n
		if n > 0 {
			s.wrote.Store(s.c.s.now())
		}
		if b = b[n:]; err != nil || len(b) == 0 {
			return written, err
		}
	}
}

// unattached returns the socket of package net, or nil.
func (s *sock) unattached() net.Conn {
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	return s.nc
}

// Close closes the socket and frees the connection's slot. It is idempotent.
func (s *sock) Close() (err error) {
	s.c.mu.Lock()
	nc, users := s.nc, s.users.Or(closedFlag)
	s.c.mu.Unlock()
	switch {
	case users&closedFlag != 0:
		return nil
	case nc != nil:
		err = nc.Close()
	case users == 0:
		s.closeFD()
	}
	s.c.s.remove(s.c)
	s.c.poke()
	return err
}

// abort closes the socket so that the kernel discards unsent data, instead of retrying for minutes.
func (s *sock) abort() {
	if tcp, ok := s.unattached().(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	s.control(discardUnsentFD)
	_ = s.Close()
}

// closeWrite tells the peer that no more data follows.
func (s *sock) closeWrite() {
	if tcp, ok := s.unattached().(*net.TCPConn); ok {
		_ = tcp.CloseWrite()
	}
	s.control(closeWriteFD)
}

// maxLinger is how many bytes linger discards at most.
const maxLinger = 4 << 20

// linger waits for at most d until the peer has closed. Closing a socket with unread input resets the
// connection, and the peer might then miss the last packets, which give the reason. A pipe has no
// buffer, so its peer has read everything.
func (s *sock) linger(d time.Duration, b []byte) {
	if _, ok := s.unattached().(pipe); ok {
		return
	}
	_ = s.SetReadDeadline(time.Time{})
	defer time.AfterFunc(d, func() { _ = s.Close() }).Stop()
	for left := maxLinger; left > 0; {
		n, err := s.Read(b)
		if left -= n; errors.Is(err, errWouldBlock) {
			s.c.awaitInput()
		} else if err != nil {
			return
		}
	}
}

// peer returns the address of the client.
func (s *sock) peer() netip.AddrPort {
	if s.proxied != nil {
		if client := s.proxied.client.Load(); client != nil {
			return *client
		}
	}
	return s.addr
}

func addrOf(nc net.Conn) netip.AddrPort {
	if a, ok := nc.RemoteAddr().(*net.TCPAddr); ok {
		p := a.AddrPort()
		return netip.AddrPortFrom(p.Addr().Unmap(), p.Port())
	}
	return netip.AddrPort{}
}

// LocalAddr implements net.Conn.
func (s *sock) LocalAddr() net.Addr {
	if nc := s.unattached(); nc != nil {
		return nc.LocalAddr()
	}
	return s.c.l.Addr()
}

// SetDeadline implements net.Conn. An attached socket never blocks, so it ignores deadlines.
func (s *sock) SetDeadline(t time.Time) error { return s.setDeadline(net.Conn.SetDeadline, t) }

// SetReadDeadline implements net.Conn.
func (s *sock) SetReadDeadline(t time.Time) error { return s.setDeadline(net.Conn.SetReadDeadline, t) }

// SetWriteDeadline implements net.Conn.
func (s *sock) SetWriteDeadline(t time.Time) error {
	return s.setDeadline(net.Conn.SetWriteDeadline, t)
}

func (s *sock) setDeadline(set func(net.Conn, time.Time) error, t time.Time) error {
	if nc := s.unattached(); nc != nil {
		return set(nc, t)
	}
	return nil
}
