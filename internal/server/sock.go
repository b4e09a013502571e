package server

import (
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
)

// sock is the socket of a connection. It implements net.Conn, so that TLS and HTTP can be layered
// on top of it.
//
// It starts out as a blocking socket from package net. Handshakes run in that mode, and a
// connection stays in it if no event loop is available. Once the socket is attached to a loop (see
// attached.go), it never blocks.
type sock struct {
	c       *conn
	nc      net.Conn               // nil once attached; conn.mu guards that change
	poller  atomic.Pointer[poller] // nil unless attached
	backlog *backlog               // only for an attached socket that carries TLS or WebSocket
	// nil unless the peer is a load balancer that sends PROXY headers
	proxied   *proxied
	addr      netip.AddrPort // address of the socket's peer
	handshake handshakeInput
	fd        int32         // descriptor of an attached socket
	users     atomic.Int32  // number of system calls that are using fd, plus closedFlag
	wrote     atomic.Uint32 // tick at which a write last made progress
	received  atomic.Uint32 // bytes read after the PROXY header; wraps around
}

// streamSocket is a *net.TCPConn or a *net.UnixConn.
type streamSocket interface {
	net.Conn
	syscall.Conn
}

const closedFlag = 1 << 30

func (s *sock) isAttached() bool { return s.poller.Load() != nil }

// Read implements net.Conn.
func (s *sock) Read(b []byte) (int, error) {
	if err := s.readHeader(); err != nil {
		return 0, err
	}
	n, err := s.proxied.takeRest(b), error(nil)
	switch {
	case n > 0:
	case s.isAttached():
		n, err = s.readAttached(b)
	default:
		n, err = s.nc.Read(b)
	}
	if n == 0 {
		return 0, err
	}
	s.c.noteInput(n)
	if s.c.opened.Load() {
		return n, err
	}
	s.handshake.record(b[:n])
	// Detect a wrong protocol here, because net/http would reject it without logging anything.
	if l := s.c.l; l.kind == WS {
		if rejection := l.kind.wrongPort(s.handshake.protocol); rejection != nil {
			l.logRefusal(s.peer(), rejection)
			return 0, rejection
		}
	}
	return n, err
}

// maxBlockingWrite limits the size of each blocking write, so that the scanner can observe
// progress.
const maxBlockingWrite = 16 << 10

// Write implements net.Conn.
func (s *sock) Write(b []byte) (written int, err error) {
	if s.isAttached() {
		return len(b), s.writeOrBuffer(b)
	}
	for {
		n, err := s.nc.Write(b[:min(len(b), maxBlockingWrite)])
		written += n
		if n > 0 {
			s.wrote.Store(s.c.s.now())
		}
		b = b[n:]
		if err != nil || len(b) == 0 {
			return written, err
		}
	}
}

// unattached returns the underlying net.Conn, or nil if the socket is attached.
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
	s.c.endOpening()
	s.c.wakeReader()
	return err
}

// abort closes the socket and makes the kernel discard unsent data, instead of retransmitting it
// for minutes.
func (s *sock) abort() {
	switch nc := s.unattached().(type) {
	case *net.TCPConn:
		_ = nc.SetLinger(0)
	case *quic.Conn:
		go nc.Abort() // it waits for the connection's goroutine
	}
	s.control(discardUnsentFD)
	_ = s.Close()
}

// stopProbes turns off TCP keep-alive. See keepAlive.
func (s *sock) stopProbes() {
	if tcp, ok := s.unattached().(*net.TCPConn); ok {
		_ = tcp.SetKeepAlive(false)
	}
	s.control(stopProbesFD)
}

// closeWrite tells the peer that no more data follows.
func (s *sock) closeWrite() {
	if nc, ok := s.unattached().(interface{ CloseWrite() error }); ok {
		_ = nc.CloseWrite()
	}
	s.control(closeWriteFD)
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

// addrOf returns the address of a socket's peer. The peer of a Unix socket is on this machine, so
// it gets the loopback address.
func addrOf(nc net.Conn) netip.AddrPort {
	if _, ok := nc.(*net.UnixConn); ok {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0)
	}
	return addrPort(nc.RemoteAddr())
}

// addrPort converts a TCP or UDP address.
func addrPort(addr net.Addr) netip.AddrPort {
	if a, ok := addr.(interface{ AddrPort() netip.AddrPort }); ok {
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
