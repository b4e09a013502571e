package remoting

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// errDead means that the connection was lost before the request was queued. The caller should retry
// on a new connection.
var errDead = errors.New("connection was lost")

// errBrokerMoved means that Client.EndPulls has closed the connection.
var errBrokerMoved = errors.New("the broker has moved to another address")

// errTooLarge means that a request is larger than Options.MaxFrame.
var errTooLarge = errors.New("request is too large")

// conn is one connection, from before it is dialed until it is lost. It never reconnects. It has
// three goroutines: conn.run dials and writes, conn.read reads responses, and conn.watchDeadlines
// expires requests. They exit when the connection is lost, and Client.Close waits for them.
//
// Each queued byte has a position in the connection's outgoing stream. base is the position of
// out[0], so all bytes below base have been handed to the socket.
type conn struct {
	peerKey
	gen    uint64
	opts   *Options
	stats  *stats
	client *Client

	ctx    context.Context // canceled when the connection is lost
	cancel context.CancelFunc
	wake   chan struct{} // capacity 1; signals that there are frames to write
	tick   chan struct{} // capacity 1; signals that conn.next has moved earlier

	createdAt time.Time
	heardAt   atomic.Int64 // see lastHeard; relative to createdAt, to keep the monotonic clock
	answered  atomic.Bool  // whether a frame has arrived
	pingedAt  time.Time    // used only by watchDeadlines

	mu      sync.Mutex
	nc      net.Conn          // nil while dialing
	out     []byte            // frames that have not been handed to the socket yet
	spare   []byte            // buffer to reuse for conn.out
	base    uint64            // stream position of out[0]
	writing int               // size of the write in progress, in bytes
	pending map[int32]pending // keyed by opaque, which is the request ID
	opaque  int32             // opaque of the most recent request
	next    time.Time         // when watchDeadlines checks next; zero if no check is scheduled
	// dead is the reason why the connection was lost. It is set once, and nothing is queued or
	// pending after that.
	dead error
}

// enqueue queues a request. If it returns an error, the request was not accepted, and its callback
// has not been and will not be called.
func (c *conn) enqueue(req *command, p *pending) (opaque int32, err error) {
	size := req.size()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.dead != nil:
		return 0, errDead
	case size-4 > c.opts.MaxFrame:
		return 0, fmt.Errorf("%w: about %d bytes, the limit is %d", errTooLarge, size, c.opts.MaxFrame)
	case len(c.pending) >= c.opts.MaxPending:
		return 0, fmt.Errorf("%w: %d requests are awaiting a response", ErrFull, len(c.pending))
	case len(c.out)+c.writing+size > c.opts.MaxQueued && len(c.out)+c.writing > 0:
		return 0, fmt.Errorf("%w: %d bytes are waiting to be written", ErrFull, len(c.out)+c.writing)
	}
	opaque = c.newOpaqueLocked()
	before := len(c.out)
	c.out = appendFrame(c.out, req, opaque)
	p.start, p.size = c.base+uint64(before), len(c.out)-before
	c.pending[opaque] = *p
	if c.scheduleLocked(p.pingDue(p.queuedAt)) {
		syncutil.Wake(c.tick)
	}
	if before == 0 {
		syncutil.Wake(c.wake)
	}
	return opaque, nil
}

// newOpaqueLocked returns a request ID that no pending request uses.
func (c *conn) newOpaqueLocked() int32 {
	for {
		c.opaque = (c.opaque + 1) & (1<<31 - 1)
		if _, used := c.pending[c.opaque]; !used {
			return c.opaque
		}
	}
}

// takePending removes a request from the pending map. The caller becomes responsible for calling
// its callback.
func (c *conn) takePending(opaque int32) (pending, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	p, ok := c.pending[opaque]
	delete(c.pending, opaque)
	return p, ok
}

// drop fails a request without waiting for its response. If the request is still queued, it is
// never written.
func (c *conn) drop(opaque int32, cause error) {
	c.mu.Lock()
	p, ok := c.pending[opaque]
	delete(c.pending, opaque)
	queued := ok && p.start >= c.base
	if queued {
		c.unqueueFramesLocked([]pending{p})
	}
	c.mu.Unlock()
	switch {
	case queued:
		p.fail(notSent(c.addr, cause))
	case ok:
		p.fail(unknown(c.addr, cause))
	}
}

// unqueueFramesLocked removes the frames of the given requests from the write buffer, and adjusts
// the stream positions of the frames that follow them.
func (c *conn) unqueueFramesLocked(ps []pending) {
	slices.SortFunc(ps, func(a, b pending) int { return cmp.Compare(a.start, b.start) })
	first := int(ps[0].start - c.base)
	kept := c.out[:first]
	for i, p := range ps {
		end := len(c.out)
		if i+1 < len(ps) {
			end = int(ps[i+1].start - c.base)
		}
		kept = append(kept, c.out[int(p.start-c.base)+p.size:end]...)
	}
	c.out = kept
	for i := range ps[1:] {
		ps[i+1].size += ps[i].size // From here on, size is the cumulative number of bytes removed.
	}
	for opaque, p := range c.pending {
		i, _ := slices.BinarySearchFunc(ps, p.start, func(a pending, start uint64) int { return cmp.Compare(a.start, start) })
		if i > 0 {
			p.start -= uint64(ps[i-1].size)
			c.pending[opaque] = p
		}
	}
}

// cause returns the reason why the connection was lost, or nil if it is alive.
func (c *conn) cause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dead
}

// fail closes the connection and fails all of its requests in the order in which they were made.
// Only the first call has an effect.
func (c *conn) fail(cause error) { c.failAt(cause, nil) }

// failAt is like fail, but lets the writer report how much was sent. If sent is not nil, the socket
// has accepted at most the first *sent bytes of the stream.
func (c *conn) failAt(cause error, sent *uint64) {
	c.mu.Lock()
	if c.dead != nil {
		c.mu.Unlock()
		return
	}
	c.dead = cause
	limit, nc := c.base, c.nc
	if sent != nil {
		limit = *sent
	}
	ps := make([]pending, 0, len(c.pending))
	for _, p := range c.pending {
		ps = append(ps, p)
	}
	c.pending, c.out, c.spare = nil, nil, nil
	c.mu.Unlock()

	c.cancel()
	if nc != nil {
		_ = nc.Close() // The connection has already failed, so a close error is irrelevant.
	}
	c.client.forget(c, cause) // first, so that the callbacks get a new connection
	slices.SortFunc(ps, func(a, b pending) int { return cmp.Compare(a.start, b.start) })
	failed, lost := notSent(c.addr, cause), unknown(c.addr, cause)
	for _, p := range ps {
		if p.start >= limit {
			p.fail(failed)
		} else {
			p.fail(lost)
		}
	}
}
