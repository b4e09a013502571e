// Package remotingtest provides a peer that speaks RocketMQ's remoting protocol, for tests.
// [Server] listens on a TCP port and passes every request to a handler, which may respond in any
// way. [Broker] is a handler that implements a small in-memory name server and broker.
//
// The package has its own, deliberately simple codec, so that it does not share bugs with the
// client under test.
package remotingtest

import (
	"crypto/tls"
	"net"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Handler receives the requests of a connection in order, on the goroutine that reads the
// connection. It may respond immediately, later, twice or never, and from any goroutine. It may
// also write arbitrary bytes or close the connection.
type Handler func(*Request)

// Server is a test server that listens on 127.0.0.1 and passes every request to a [Handler]. On the
// fake clock it listens on [memnet.Localhost], and otherwise on a real socket.
type Server struct {
	tb      testing.TB
	addr    string
	conf    *tls.Config
	handler Handler

	wg sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener // nil while stopped
	conns    map[*Conn]struct{}
	accepted int
}

// Network is a test with a network of its own. The servers that it starts listen there.
type Network interface {
	testing.TB
	Listen(network, addr string) (net.Listener, error)
}

// Start starts a server that is stopped when the test ends.
func Start(tb testing.TB, h Handler) *Server { return StartTLS(tb, h, nil) }

// StartTLS is like Start, but uses TLS if conf is not nil.
func StartTLS(tb testing.TB, h Handler, conf *tls.Config) *Server {
	tb.Helper()
	s := &Server{tb: tb, addr: "127.0.0.1:0", conf: conf, handler: h, conns: make(map[*Conn]struct{})}
	s.Restart()
	s.addr = s.listener.Addr().String()
	tb.Cleanup(s.Stop)
	return s
}

// Addr returns the server's address, which stays the same across Stop and Restart.
func (s *Server) Addr() string { return s.addr }

// Accepted returns the number of connections accepted so far.
func (s *Server) Accepted() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.accepted
}

// Restart listens again on the same address.
func (s *Server) Restart() {
	s.tb.Helper()
	listen := net.Listen
	if n, ok := s.tb.(Network); ok {
		listen = n.Listen
	} else if testutil.OnFakeClock() {
		listen = func(_, addr string) (net.Listener, error) { return memnet.Localhost(s.tb).Listen(addr) }
	}
	l, err := listen("tcp", s.addr)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.mu.Lock()
	s.listener = l
	s.mu.Unlock()
	s.wg.Go(func() { s.accept(l) })
}

// Stop closes the listener and all connections, and waits for their goroutines. It does not wait
// once the test has failed, because a handler may be blocked on a step that the test never reached.
func (s *Server) Stop() {
	s.mu.Lock()
	if s.listener != nil {
		_ = s.listener.Close()
		s.listener = nil
	}
	s.mu.Unlock()
	s.CloseConns()
	if !s.tb.Failed() {
		s.wg.Wait()
	}
}

// CloseConns closes all connections, but keeps listening.
func (s *Server) CloseConns() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.Close()
	}
}

func (s *Server) accept(l net.Listener) {
	for {
		nc, err := l.Accept()
		if err != nil {
			return // the listener was closed
		}
		s.mu.Lock()
		if s.listener != l {
			s.mu.Unlock()
			_ = nc.Close()
			return
		}
		if s.conf != nil {
			nc = tls.Server(nc, s.conf)
		}
		c := &Conn{nc: nc}
		s.conns[c] = struct{}{}
		s.accepted++
		s.mu.Unlock()
		s.wg.Go(func() { s.serve(c) })
	}
}

func (s *Server) serve(c *Conn) {
	defer func() {
		c.Close()
		s.mu.Lock()
		delete(s.conns, c)
		s.mu.Unlock()
	}()
	for {
		r, err := readRequest(c.nc)
		if err != nil {
			return
		}
		r.Conn = c
		s.handler(r)
	}
}

// Conn is the server's end of a client connection.
type Conn struct {
	nc net.Conn
	mu sync.Mutex // serializes writes
}

// Write writes raw bytes. It ignores errors, because tests may disconnect the client on purpose.
func (c *Conn) Write(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, _ = c.nc.Write(b)
}

// Close closes the connection.
func (c *Conn) Close() { _ = c.nc.Close() }
