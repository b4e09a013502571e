package server

import (
	"fmt"
	"net"
)

// Dial connects a client of this process without a socket, as if it came over TCP from this machine. The connection has no buffer: a
// Write returns when the server has read it.
func (s *Server) Dial() (net.Conn, error) {
	ours, theirs := net.Pipe()
	l := &listener{s: s, kind: TCP}
	c := l.admit(pipe{ours})
	if c == nil {
		return nil, fmt.Errorf("connect to the broker: it stops, or serves as many clients as it may: %w", net.ErrClosed)
	}
	if !s.startConn(c) {
		_ = c.sock.Close()
		return nil, fmt.Errorf("connect to the broker: it stops: %w", net.ErrClosed)
	}
	return theirs, nil
}

// pipe is the server's end of a connection without a socket. Its client is on this machine.
type pipe struct{ net.Conn }

// RemoteAddr implements net.Conn.
func (pipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
