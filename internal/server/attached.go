package server

import (
	"errors"
	"math"
	"net"
	"sync"
	"sync/atomic"
)

// readiness is a bit set that describes the state of a socket that is attached to an event loop.
type readiness = uint32

const (
	readable readiness = 1 << iota // a read may return data
	// A short read does not prove that the socket is empty, and must be followed by another. A read
	// stops before the end of the stream, at TCP's urgent mark, and on a Unix socket also where
	// descriptors were passed.
	shortReads
	writable // used only in poller events
	claimed  // a loop or a goroutine is responsible for reading
	awaited  // a goroutine may be blocked in awaitInput
)

// errWouldBlock means that no input is available right now. A tls.Conn treats it as a temporary
// error and preserves its state.
var errWouldBlock net.Error = wouldBlock{}

type wouldBlock struct{}

func (wouldBlock) Error() string   { return "read would block" }
func (wouldBlock) Timeout() bool   { return true }
func (wouldBlock) Temporary() bool { return true }

// attach moves a TCP or Unix socket to a group of event loops. If that is not possible, for example
// because no file descriptor is available, the connection keeps its goroutine. An error means that
// the socket is unusable.
func (s *sock) attach(ls *loops) error {
	nc, ok := s.unattached().(streamSocket)
	if !ok || ls == nil {
		return nil
	}
	ls.attaching <- struct{}{}
	defer func() { <-ls.attaching }()
	fd, err := duplicate(nc)
	if err != nil {
		return nil
	}
	if n := s.c.s.opts.MaxUnsent; n > 0 {
		limitUnsentFD(fd, n)
	}
	p := ls.groups[fd%len(ls.groups)].poller
	if _, ok := nc.(*net.UnixConn); ok {
		s.c.readiness.Or(shortReads)
	}
	if s.c.stream != s {
		s.backlog = new(backlog)
	}
	s.c.mu.Lock()
	ok = s.use()
	if ok {
		s.nc, s.fd = nil, int32(fd)
		s.poller.Store(p)
	}
	s.c.mu.Unlock()
	if !ok {
		p.closeSocket(fd)
		return net.ErrClosed
	}
	defer s.release()
	return errors.Join(nc.Close(), p.add(fd, s.c))
}

// use keeps the file descriptor open until release is called, so that its number cannot be reused.
// It returns false after Close.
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

func (s *sock) closeFD() { s.poller.Load().closeSocket(int(s.fd)) }

// control calls f with the descriptor if the socket is attached and still open.
func (s *sock) control(f func(fd int)) {
	if s.isAttached() && s.use() {
		f(int(s.fd))
		s.release()
	}
}

// readAttached reads without blocking. It skips the system call if the socket was drained and no
// event has arrived since then.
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
	if n == len(b) || (was&shortReads != 0 && n > 0) || (err != nil && !errors.Is(err, errWouldBlock)) {
		state.Or(readable)
	}
	return n, err
}

// writeAttached writes as much of bufs as the socket accepts without blocking.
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

// backlog holds TLS records and WebSocket frames that did not fit into the socket buffer. It is
// needed because their encoders cannot resume a partial write. The writer encodes no more output
// until the backlog is empty.
type backlog struct {
	mu    sync.Mutex // acquired before conn.mu
	queue queue
	size  atomic.Int64 // copy of queue.size that can be read without mu

	corked atomic.Bool // all output is queued, because the writer is about to call writeBacklog
}

// maxBacklog limits the size of a backlog. A peer reaches it only by triggering responses, such as
// WebSocket pongs, and not reading them.
const maxBacklog = 4 * maxEncoded

var errBacklog = errors.New("the client is not reading")

func (b *backlog) isEmpty() bool { return b == nil || b.size.Load() == 0 }

// writeOrBuffer writes b. Any part that does not fit into the socket buffer is added to the
// backlog, for the connection's writer to send later.
func (s *sock) writeOrBuffer(b []byte) error {
	l := s.backlog
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.size == 0 && !l.corked.Load() {
		n, err := s.writeAttached([][]byte{b})
		b = b[n:]
		if err != nil || len(b) == 0 {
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

// writeBacklog writes as much of the backlog as the socket accepts.
func (s *sock) writeBacklog() error {
	l := s.backlog
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.queue.size == 0 {
		return nil
	}
	var bufs [maxWriteBufs][]byte
	n, err := s.writeAttached(l.queue.gather(bufs[:0], math.MaxInt))
	l.queue.advance(&s.c.s.outPool, n)
	l.size.Store(int64(l.queue.size))
	return err
}

// dropBacklog frees the backlog. It is called after the socket is closed and all writes have ended.
func (s *sock) dropBacklog() {
	if l := s.backlog; l != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.queue.drop(&s.c.s.outPool)
	}
}

// claim adds r to the readiness of an attached connection. It reports whether the caller has become
// the connection's reader.
func (c *conn) claim(r readiness) bool {
	was := c.readiness.Or(r | claimed)
	if was&awaited != 0 {
		c.mu.Lock()
		c.wakeWaitersLocked()
		c.mu.Unlock()
	}
	return was&claimed == 0
}

// unclaim returns the connection to its loops. It returns false if more input may have arrived in
// the meantime.
func (c *conn) unclaim() bool {
	state := c.readiness.Load()
	return state&readable == 0 && c.readiness.CompareAndSwap(state, state&^(claimed|awaited))
}

// awaitInput blocks until an attached connection may have input, or until wakeReader is called.
func (c *conn) awaitInput() {
	c.readiness.Or(awaited)
	c.await(func() bool { return c.readiness.Load()&readable != 0 })
}
