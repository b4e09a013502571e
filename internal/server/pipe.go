package server

import (
	"cmp"
	"fmt"
	"net"
)

// Dial connects an in-process client without a socket. The server treats it like a TCP connection
// from localhost, except that it does not count against the open file limit. The connection is
// unbuffered, so a Write returns only after the server has read the data.
func (s *Server) Dial() (net.Conn, error) {
	ours, theirs := net.Pipe()
	l := &listener{s: s, name: cmp.Or(s.opts.DialListener, string(TCP)), kind: TCP, inProcess: true}
	c := l.admit(pipe{ours})
	if c == nil {
		return nil, fmt.Errorf("connect to the broker: it is shutting down or has reached its connection limit: %w", net.ErrClosed)
	}
	if !s.startConn(c) {
		_ = c.sock.Close()
		return nil, fmt.Errorf("connect to the broker: it is shutting down: %w", net.ErrClosed)
	}
	return theirs, nil
}

// pipe is the server's end of an in-process connection. It reports a loopback address for the
// client.
type pipe struct{ net.Conn }

// RemoteAddr implements net.Conn.
func (pipe) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)} }
