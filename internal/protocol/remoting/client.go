package remoting

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// Link identifies one of the two connections to an address.
type Link uint8

// Pulls use LinkPull, and all other requests use LinkSend.
const (
	LinkSend Link = iota
	LinkPull
)

// maxPeers limits the number of address and link pairs that a client tracks. Addresses come only
// from routes and from the list of name servers, so the limit is just a safety net.
const maxPeers = 8192

// Client sends requests to name servers and brokers. It is safe for concurrent use.
type Client struct {
	opts    Options
	signer  *signer // nil if requests are not signed
	stats   stats
	namesrv atomic.Uint32 // index of the name server that responded last

	proxied     atomic.Bool
	sharedPulls atomic.Int64

	wg sync.WaitGroup // counts the goroutines of all connections

	mu             sync.Mutex
	closed         bool
	lastGeneration uint64 // number of connections created so far
	peers          map[peerKey]*peer
	proxyOf        map[string]int // the current path of each broker behind a proxy
	pooled         int            // connections in all pullPool.extra
}

type peerKey struct {
	addr  string
	link  Link
	proxy int // index in Options.Namesrv, if addr is behind a proxy
}

// peer is the state of one address and link pair that persists across connections.
type peer struct {
	conn     *conn     // nil if there is no connection
	failures int       // consecutive connections that never received a frame
	retryAt  time.Time // earliest time for the next dial
	cause    error     // why the last connection was lost
	pullPool
}

// New creates a client. It does not connect until the first request.
func New(o Options) (*Client, error) {
	o = o.withDefaults()
	if err := o.Validate(); err != nil {
		return nil, err
	}
	o.Namesrv = dialable(o.Namesrv)
	c := &Client{opts: o, peers: make(map[peerKey]*peer), proxyOf: map[string]int{}}
	if o.Credentials.AccessKey != "" {
		c.signer = newSigner(o.Credentials)
	}
	return c, nil
}

// Close closes all connections and waits for their goroutines. Pending requests fail with an error
// that matches both ErrClosed and either ErrNotSent or ErrUnknown. Close must not be called from a
// callback. Repeated calls also wait.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	var conns []*conn
	for _, p := range c.peers {
		if p.conn != nil {
			conns = append(conns, p.conn)
		}
	}
	c.mu.Unlock()
	for _, cn := range conns {
		cn.fail(ErrClosed)
	}
	c.wg.Wait()
}

// Generation returns the sequence number of the current connection to an address over a link, or 0
// if there is none. The numbers are unique within a client, and increase with each new connection.
//
// A caller that tracks an offset in a broker's log should validate it whenever a response arrives
// over a new connection. A restarted broker may have lost the end of its log, and a broker name may
// have moved to another address with a different replica of the log.
func (c *Client) Generation(addr string, link Link) uint64 {
	if cn := c.connected(addr, link); cn != nil {
		return cn.gen
	}
	return 0
}

// EndPulls closes the pull connection to an address that a broker no longer uses. The connection's
// long polls fail immediately, instead of waiting for messages that now arrive at another address.
func (c *Client) EndPulls(addr string) {
	if cn := c.connected(addr, LinkPull); cn != nil {
		cn.fail(errBrokerMoved)
	}
}

// connected returns the current connection to an address, or nil.
func (c *Client) connected(addr string, link Link) *conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.peers[c.keyLocked(addr, link)]; p != nil {
		return p.conn
	}
	return nil
}

// submit queues a request, and returns the connection and the request ID (opaque) that conn.drop
// needs to cancel it. If the request cannot be queued, submit fails p on the calling goroutine and
// returns a nil connection.
func (c *Client) submit(addr string, link Link, cmd *command, p *pending) (*conn, int32) {
	p.queuedAt, p.code = time.Now(), cmd.code
	p.isQuiet = cmd.isQuiet || cmd.hasTopic(c.opts.QuietTopic)
	if !p.deadline.After(p.queuedAt) {
		p.fail(notSent(addr, context.DeadlineExceeded))
		return nil, 0
	}
	if err := c.prepare(cmd, addr); err != nil {
		p.fail(err)
		return nil, 0
	}
	for {
		cn, key, err := c.conn(addr, link)
		if err != nil {
			c.leavePath(key)
		} else {
			p.borrowed = nil
			if isPooled(key) {
				if own, exclusive := c.borrow(cn); exclusive {
					cn, p.borrowed = own, own
				}
			}
			var opaque int32
			opaque, err = cn.enqueue(cmd, p)
			if err == nil {
				return cn, opaque
			}
			if err == errDead { //nolint:errorlint // do returns it as it is
				// The goroutine that failed the connection may not have removed it yet.
				c.forget(cn, cn.cause())
				continue
			}
			c.stats.refused.Add(1)
		}
		p.fail(notSent(addr, err))
		return nil, 0
	}
}

// prepare completes and signs a request.
func (c *Client) prepare(cmd *command, addr string) error {
	if isBehindProxy(addr) {
		if err := addressBroker(cmd, addr); err != nil {
			return err
		}
	}
	if c.opts.Namespace != "" {
		c.addNamespace(cmd)
	}
	if c.signer != nil {
		c.signer.sign(cmd)
	}
	return nil
}

// conn returns the connection to an address, and starts one if there is none.
func (c *Client) conn(addr string, link Link) (*conn, peerKey, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := c.keyLocked(addr, link)
	if c.closed {
		return nil, key, ErrClosed
	}
	p := c.peers[key]
	switch {
	case p == nil && len(c.peers) >= maxPeers:
		return nil, key, fmt.Errorf("%w: %d addresses", ErrFull, len(c.peers))
	case p == nil:
		p = new(peer)
		c.peers[key] = p
	case p.conn != nil:
		return p.conn, key, nil
	case time.Now().Before(p.retryAt):
		return nil, key, fmt.Errorf("backing off after a failed connection attempt: %w", p.cause)
	}
	c.lastGeneration++
	p.conn = c.newConnLocked(key, c.lastGeneration)
	if isPooled(key) {
		p.idle = append(p.idle, p.conn)
	}
	return p.conn, key, nil
}

// newConnLocked creates a connection and starts its goroutines.
func (c *Client) newConnLocked(key peerKey, gen uint64) *conn {
	ctx, cancel := context.WithCancel(context.Background())
	cn := &conn{
		peerKey: key, gen: gen, opts: &c.opts, stats: &c.stats, client: c,
		ctx: ctx, cancel: cancel, createdAt: time.Now(),
		wake: make(chan struct{}, 1), tick: make(chan struct{}, 1),
		pending: make(map[int32]pending),
	}
	cn.heardAt.Store(int64(-time.Hour))
	c.wg.Go(func() { cn.run(&c.wg) })
	c.wg.Go(cn.watchDeadlines)
	return cn
}

// forget removes a lost connection from the table. It is idempotent. If the connection had received
// a frame, the address can be redialed immediately. Otherwise, the client backs off exponentially.
func (c *Client) forget(cn *conn, cause error) {
	c.mu.Lock()
	p := c.peers[cn.peerKey]
	others := c.leavePoolLocked(p, cn, cause)
	if p.conn == cn {
		c.disconnectLocked(p, cause)
	}
	c.mu.Unlock()
	for _, other := range others {
		other.fail(cause)
	}
}

func (c *Client) disconnectLocked(p *peer, cause error) {
	cn := p.conn
	p.conn, p.cause = nil, cause
	c.stats.lost.Add(1)
	if cn.answered.Load() || errors.Is(cause, errPathLeft) {
		p.failures, p.retryAt = 0, time.Time{}
		return
	}
	wait := min(c.opts.BackoffMin<<min(p.failures, 16), c.opts.BackoffMax)
	p.failures++
	// Wait between half and all of the backoff, so that many clients do not reconnect at the same
	// time.
	p.retryAt = time.Now().Add(wait/2 + rand.N(wait/2+1))
}
