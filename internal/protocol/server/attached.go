package server

import (
	"errors"
	"math"
	"net"
	"sync"
	"sync/atomic"
)

// readiness is the state of an attached socket.
type readiness = uint32

const (
	readable readiness = 1 << iota // a read may find something
	hungUp                         // the peer has closed, so a short read does not mean that nothing follows
	writable                       // only in events
	claimed                        // a loop or a goroutine is responsible for reading
	awaited                        // a goroutine may be in awaitInput
)

// errWouldBlock says that nothing can be read now. A tls.Conn takes it for a temporary error, and keeps
// its state.
var errWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "nothing to read now" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// attach moves a TCP socket to its event loop. If that is not possible, for lack of a descriptor for
// example, the connection keeps its goroutine. An error means that the socket is unusable.
func (s *sock) attach(ls *loops) error {
	tcp, ok := s.unattached().(*net.TCPConn)
	if !ok || ls == nil {
		return nil
	}
	fd, err := duplicate(tcp)
	if err != nil {
		return nil
	}
	l := ls.all[fd%len(ls.all)]
	if s.c.stream != s {
		s.backlog = new(backlog)
	}
	s.c.mu.Lock()
	if ok = s.use(); ok {
		s.nc, s.fd = nil, int32(fd)
		s.loop.Store(l)
	}
	s.c.mu.Unlock()
	if !ok {
		l.poller.closeSocket(fd)
		return net.ErrClosed
	}
	defer s.release()
	return errors.Join(tcp.Close(), l.poller.add(fd, s.c))
}

// use keeps the descriptor from being closed, and thus reused, until release. It fails after Close.
func (s *sock) use() bool {
	for {
		users := s.users.Load()
		if users&closedFlag != 0 {
			return false
		}
		if s.users.CompareAndSwap(users, users+1) {
			return true
		}
	}
}

func (s *sock) release() {
	if s.users.Add(-1) == closedFlag {
		s.closeFD()
	}
}

func (s *sock) closeFD() { s.loop.Load().poller.closeSocket(int(s.fd)) }

// control calls f with the descriptor of an attached socket that is open.
func (s *sock) control(f func(fd int)) {
	if s.isAttached() && s.use() {
		f(int(s.fd))
		s.release()
	}
}

// readAttached makes no system call if the socket was drained and no event has arrived since.
func (s *sock) readAttached(b []byte) (int, error) {
	state := &s.c.readiness
	if state.Load()&readable == 0 {
		return 0, errWouldBlock
	}
	was := state.And(^readable)
	n, err := 0, net.ErrClosed
	if s.use() {
		n, err = readFD(int(s.fd), b)
		s.release()
	}
	if n == len(b) || was&hungUp != 0 && n > 0 || err != nil && !errors.Is(err, errWouldBlock) {
		state.Or(readable)
	}
	return n, err
}

// writeAttached writes as much of bufs as the socket takes.
func (s *sock) writeAttached(bufs [][]byte) (int, error) {
	if !s.use() {
		return 0, net.ErrClosed
	}
	defer s.release()
	n, err := writeFD(int(s.fd), bufs)
	if n > 0 {
		s.wrote.Store(s.c.s.now())
	}
	return n, err
}

// backlog holds TLS records and WebSocket frames that the socket did not take, because their encoders
// cannot resume a write. The writer encodes nothing more until it is empty.
type backlog struct {
	mu    sync.Mutex // comes before conn.mu
	queue queue
	size  atomic.Int64 // of queue
}

// maxBacklog is reached only by a peer that provokes responses, such as pongs, and does not read them.
const maxBacklog = 4 * maxEncoded

var errBacklog = errors.New("the client does not read")

func (b *backlog) isEmpty() bool { return b == nil || b.size.Load() == 0 }

// writeOrKeep writes b, and keeps what does not fit for the connection's writer.
func (s *sock) writeOrKeep(b []byte) error {
	l := s.backlog
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.size == 0 {
		n, err := s.writeAttached([][]byte{b})
		if b = b[n:]; err != nil || len(b) == 0 {
			return err
		}
	}
	if l.queue.size > maxBacklog {
		return errBacklog
	}
	l.queue.copyIn(&s.c.s.outPool, b)
	l.size.Store(int64(l.queue.size))
	s.c.wantWriter()
	return nil
}

// writeBacklog writes as much of the backlog as the socket takes.
func (s *sock) writeBacklog() error {
	l := s.backlog
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.size == 0 {
		return nil
	}
	var bufs [pieces][]byte
	n, err := s.writeAttached(l.queue.gather(bufs[:0], math.MaxInt))
	l.queue.advance(&s.c.s.outPool, n)
	l.size.Store(int64(l.queue.size))
	return err
}

// dropBacklog is called when the socket is closed, and nobody writes any more.
func (s *sock) dropBacklog() {
	if l := s.backlog; l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.queue.drop(&s.c.s.outPool)
	}
}

// claim notes that an attached connection has something to look at. It reports whether the caller has
// become responsible for reading it.
func (c *conn) claim(r readiness) bool {
	was := c.readiness.Or(r | claimed)
	if was&awaited != 0 {
		c.mu.Lock()
		c.wakeWaitersLocked()
		c.mu.Unlock()
	}
	return was&claimed == 0
}

// unclaim leaves the connection to its loop. It fails if more input may have arrived.
func (c *conn) unclaim() bool {
	state := c.readiness.Load()
	return state&readable == 0 && c.readiness.CompareAndSwap(state, state&^(claimed|awaited))
}

// awaitInput blocks until an attached connection may have input, or is poked.
func (c *conn) awaitInput() {
	c.readiness.Or(awaited)
	c.await(func() bool { return c.readiness.Load()&readable != 0 })
}
