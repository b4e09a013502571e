// Package server listens for MQTT over TCP, TLS, WebSocket and QUIC. It splits the input into
// packets and writes the output of the sessions.
//
// Call New, then Listen for each address, then Start, and finally Shutdown. Each connection drives
// one Client, which Options.Handler creates, and serves as that Client's session.Conn. The package
// makes these guarantees:
//
//   - On Linux, an idle connection has no buffer and no goroutine (see loop.go). On other systems,
//     and for QUIC and in-process connections, it has one of each. Memory grows with the bytes that
//     arrive, not with the length that a packet claims.
//   - The number of goroutines does not grow with the number of clients that connect or disconnect
//     at once (see admission.go).
//   - Send never blocks. The output queued for each client is bounded, and so is the total. A
//     client that stops reading, or does not finish a packet, is disconnected after a timeout.
//     That timeout is short while others are waiting for its memory (see stall.go).
//   - Handling a packet creates no timer and sets no deadline. A single scanner goroutine enforces
//     all timeouts, and does not visit idle connections (see scan.go).
package server

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/descriptors"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/quic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
)

// Server owns listeners and connections. It is safe for concurrent use.
type Server struct {
	opts         Options
	log          *slog.Logger
	throttledLog *throttle.Logger // rate-limited log for events that clients cause
	limits       limits
	stalls       stallLimits
	inPool       pool                    // input buffers
	outPool      pool                    // queued output
	loops        atomic.Pointer[loops]   // nil if there are no event loops
	lanes        [flushing]admissionLane // by laneID
	stats        counters
	quic         quic.Budget
	allConns     limit.Pool // see shares.go
	quicConns    limit.Pool
	readAhead    atomic.Int64  // bytes in the read-ahead buffers of all connections
	clock        atomic.Uint32 // current scanner tick
	pace         struct {
		sync.Mutex
		until time.Time // see pause
	}

	wheel wheel // holds the same connections as conns

	// See stall.go.
	longestWait    [unreserved + 1]int32 // ticks, by laneID; only the scanner uses it
	outputDeniedAt atomic.Uint32         // when a message was last dropped for Options.MaxQueued
	delay          atomic.Pointer[delay]

	mu          sync.Mutex // guards the following fields; acquired with no other lock held
	listeners   []*listener
	conns       []*conn
	files, lent int            // the file descriptors for clients, and how many a Lender has lent
	overLimit   int            // number of conns that exceed Options.MaxConn or Listener.MaxConn
	byListener  map[string]int // number of other conns, by Listener.Name
	dialed      int            // number of those that come from Dial, and use no file
	started     bool
	stopping    bool          // no more connection goroutines may be started
	empty       chan struct{} // if not nil, it is closed when conns becomes empty

	goroutines sync.WaitGroup // counts running listeners and connections
	stopScan   chan struct{}
	stopOnce   sync.Once     // stops the scanner and the event loops
	scanDone   chan struct{} // closed when the scanner has ended
}

// New creates a server. It does nothing until Start is called.
func New(o Options) (*Server, error) {
	if err := o.Validate(); err != nil {
		return nil, err
	}
	s := &Server{opts: o.withDefaults(), byListener: map[string]int{}, stopScan: make(chan struct{}), scanDone: make(chan struct{})}
	s.log = s.opts.Log
	s.throttledLog = throttle.New(s.log, 10*time.Second, time.Now)
	s.limits = limits{
		connect: int32(s.ticks(s.opts.ConnectTimeout)),
		packet:  int32(s.ticks(s.opts.PacketTimeout)),
		write:   int32(s.ticks(s.opts.WriteTimeout)),
		quiet:   int32(s.ticks(s.opts.quiet)),
		close:   int32(s.ticks(s.opts.CloseTimeout)),
		ping:    int32(s.ticks(s.opts.WebSocketPing)),
	}
	s.stalls = s.stallLimits()
	s.quic = quic.Budget{
		MaxConns: int64(s.opts.MaxQUIC), MaxHandshakes: int64(s.opts.MaxHandshakes+1) / 2, MaxWindows: s.opts.MaxPartial / 2,
		IsShort: s.isOutOfMemory,
	}
	s.initLanes()
	if err := s.fitFileLimit(descriptors.Limit()); err != nil {
		return nil, err
	}
	s.initPools()
	return s, nil
}

// Start begins accepting connections on all listeners, including those that are added later.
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

// serveLocked starts accepting connections on l. The event loops are started with the first
// listener.
func (s *Server) serveLocked(l *listener) {
	if s.loops.Load() == nil && !s.opts.NoLoops {
		ls, err := startLoops(s.opts.loops, s.opts.Batcher, s.pause)
		s.loops.Store(ls)
		if err != nil {
			s.log.Debug("event loops are unavailable; using one goroutine per connection", "err", err)
		}
	}
	s.goroutines.Go(l.serve)
}

// BeforeWait must be called by a goroutine that is about to block inside Client.Packet and cannot
// call session.Conn.Waits. Calling it from any other goroutine is harmless.
func (s *Server) BeforeWait() {
	if ls := s.loops.Load(); ls != nil {
		ls.handOverAll()
	}
}

// add registers l, and starts it if the server is already running.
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

// admit registers c. It returns false if the server is stopping, or if both a connection limit
// and Options.MaxRefusing have been reached. listenerFull reports whether the limit is that of the
// listener.
func (s *Server) admit(c *conn) (admitted, listenerFull bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false, false
	}
	listenerFull = c.l.maxConn > 0 && s.byListener[c.l.name] >= c.l.maxConn
	if listenerFull || len(s.conns)-s.overLimit >= s.opts.MaxConn || (!c.l.inProcess && s.isOutOfFilesLocked()) || s.isOutOfMemory() {
		s.stats.refused.Add(1)
		if s.overLimit >= s.opts.MaxRefusing {
			return false, listenerFull
		}
		s.overLimit++
		c.overLimit = true
	} else {
		s.countLocked(c.l, 1)
	}
	s.stats.accepted.Add(1)
	c.index = len(s.conns)
	s.conns = append(s.conns, c)
	s.wheel.add(c)
	return true, listenerFull
}

// countLocked adds n to the number of connections that l has within the limits.
func (s *Server) countLocked(l *listener, n int) {
	s.byListener[l.name] += n
	if l.inProcess {
		s.dialed += n
	}
}

func (s *Server) isOutOfMemory() bool { return s.opts.Memory.Level() >= memory.Refuse }

// remove unregisters c after its socket has been closed.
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
	s.wheel.remove(c)
	if c.overLimit {
		s.overLimit--
	} else {
		s.countLocked(c.l, -1)
	}
	if last == 0 && s.empty != nil {
		close(s.empty)
		s.empty = nil
	}
}

// startConn starts the goroutine of c. It returns false if the server is stopping.
func (s *Server) startConn(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping {
		return false
	}
	s.goroutines.Add(1) // conn.end calls Done, on whichever goroutine ends the connection.
	go c.open()
	return true
}
