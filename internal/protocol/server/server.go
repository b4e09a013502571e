// Package server listens for MQTT over TCP, TLS, WebSocket and secure WebSocket. It splits the input into
// packets and writes the output of the sessions.
//
// Call New, Listen for each address, and Start; later Shutdown. Each connection drives one Client, which
// Options.Handler creates, and is its session.Conn. The package guarantees:
//
//   - On Linux an idle connection has no buffer and no goroutine (loop.go). Elsewhere, and for in-process
//     connections, it has one of each. Memory grows with the bytes that arrive, not with the length that
//     a packet claims.
//   - Send never blocks. The output queued for each client is bounded, and so is the total. A client that
//     stops reading, or does not finish a packet, is disconnected after a timeout.
//   - A packet creates no timer and sets no deadline. A scanner enforces all timeouts.
package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
)

// Server owns listeners and connections. All methods may be called on any goroutine.
type Server struct {
	opts      Options
	fewFiles  bool // Options.MaxConn is what the limit of open files leaves
	log       *slog.Logger
	seldom    *throttle.Logger // for what clients cause
	limits    limits
	inPool    pool                  // what is read
	outPool   pool                  // what is queued
	loops     atomic.Pointer[loops] // nil if there are none
	stats     counters
	readAhead atomic.Int64  // bytes in the read-ahead buffers of all connections
	clock     atomic.Uint32 // ticks

	mu        sync.Mutex // guards what follows; taken with no other lock held
	listeners []*listener
	conns     []*conn
	courtesy  int // of conns
	started   bool
	stopping  bool          // no more goroutines of connections are started
	empty     chan struct{} // not nil: closed when conns becomes empty

	goroutines sync.WaitGroup // of listeners and connections
	stopScan   chan struct{}
	stopRest   sync.Once     // stops what serves the connections
	scanned    chan struct{} // closed when the scanner has ended
}

// New makes a server. It does nothing until Start.
func New(o Options) (*Server, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{opts: o.withDefaults(), stopScan: make(chan struct{}), scanned: make(chan struct{})}
	s.log = s.opts.Log
	s.seldom = throttle.New(s.log, 10*time.Second, time.Now)
	s.limits = limits{
		connect: int32(s.ticks(s.opts.ConnectTimeout)),
		packet:  int32(s.ticks(s.opts.PacketTimeout)),
		write:   int32(s.ticks(s.opts.WriteTimeout)),
		quiet:   int32(s.ticks(s.opts.quiet)),
		close:   int32(s.ticks(s.opts.CloseTimeout)),
	}
	if err := s.fit(openFiles()); err != nil {
		return nil, err
	}
	return s, nil
}

// Start accepts connections on every listener, those made later included.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.started || s.stopping {
		return errors.New("server: already started")
	}
	s.started = true
	go s.scan()
	for _, l := range s.listeners {
		s.serveLocked(l)
	}
	return nil
}

// serveLocked starts to accept on l. The event loops start with the first listener.
func (s *Server) serveLocked(l *listener) {
	if s.loops.Load() == nil && !s.opts.blocking {
		ls, err := startLoops(s.opts.loops, s.opts.Batcher)
		if s.loops.Store(ls); err != nil {
			s.log.Debug("there are no event loops; each connection has a goroutine", "err", err)
		}
	}
	s.goroutines.Go(l.serve)
}

// BeforeWait is to be called by a goroutine that is about to block inside Client.Packet and cannot call
// session.Conn.Waits. It is harmless on any other goroutine.
func (s *Server) BeforeWait() {
	if ls := s.loops.Load(); ls != nil {
		ls.handOverAll()
	}
}

// add takes l, and starts it if the others are.
func (s *Server) add(l *listener) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return fmt.Errorf("listen on %s: %w", l.Addr(), net.ErrClosed)
	}
	s.listeners = append(s.listeners, l)
	if s.started {
		s.serveLocked(l)
	}
	return nil
}

// admit registers c; false: there is no room even for an answer.
func (s *Server) admit(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	if len(s.conns)-s.courtesy >= s.opts.MaxConn {
		s.stats.refused.Add(1)
		if s.courtesy >= s.opts.Courtesy {
			return false
		}
		s.courtesy++
		c.courtesy = true
	}
	s.stats.accepted.Add(1)
	c.index = len(s.conns)
	s.conns = append(s.conns, c)
	return true
}

// remove forgets c, whose socket is closed.
func (s *Server) remove(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.index < 0 {
		return
	}
	last := len(s.conns) - 1
	s.conns[c.index] = s.conns[last]
	s.conns[c.index].index = c.index
	s.conns[last] = nil
	s.conns = s.conns[:last]
	c.index = -1
	if c.courtesy {
		s.courtesy--
	}
	if last == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}

// startConn starts c's goroutine; false: the server stops.
func (s *Server) startConn(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	s.goroutines.Add(1) // end calls Done, on whichever goroutine the connection ends
	go c.open()
	return true
}
