package remoting

import (
	"errors"
	"slices"
)

// RocketMQ's proxy silently discards a response while more than 64 KiB wait to be written to the
// same connection (AbstractRemotingActivity.writeResponse). One large pull would thus stall the
// others until they time out. Each pull therefore gets a connection to itself.
//
// The connections to one broker share the generation of the first one, and fail together.

const (
	maxIdlePulls = 32 // per broker
	// pooledReadBuffer is small because there are many connections, and large bodies bypass it.
	pooledReadBuffer = 8 << 10
)

var errIdle = errors.New("the connection is no longer needed")

// pullPool holds the pull connections to a broker behind a proxy. Client.mu guards it.
type pullPool struct {
	extra []*conn // all except peer.conn
	idle  []*conn // oldest first, so that the proxy closes none for being idle
}

func isPooled(key peerKey) bool { return key.link == LinkPull && isBehindProxy(key.addr) }

// borrow returns an idle or new connection from the pool of first. At Options.MaxProxyPulls, it
// returns first for shared use, and false.
func (c *Client) borrow(first *conn) (cn *conn, exclusive bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := first.peerKey
	p := c.peers[key]
	switch {
	case p.conn != first || c.closed: // the request will notice that the connection is lost
		return first, false
	case len(p.idle) > 0:
		cn = p.idle[0]
		p.idle = slices.Delete(p.idle, 0, 1)
	case c.pooled >= c.opts.MaxProxyPulls:
		c.sharedPulls.Add(1)
		return first, false
	default:
		cn = c.newConnLocked(key, first.gen)
		p.extra = append(p.extra, cn)
		c.pooled++
	}
	return cn, true
}

// giveBack ends the exclusive use of a connection.
func (c *Client) giveBack(cn *conn) {
	c.mu.Lock()
	p := c.peers[cn.peerKey]
	keep := cn == p.conn || (len(p.idle) < maxIdlePulls && slices.Contains(p.extra, cn))
	if keep {
		p.idle = append(p.idle, cn)
	}
	c.mu.Unlock()
	if !keep {
		cn.fail(errIdle)
	}
}

// leavePoolLocked removes a lost connection from its pool, and returns the connections that have to
// fail with it.
func (c *Client) leavePoolLocked(p *peer, cn *conn, cause error) (others []*conn) {
	if cn == p.conn {
		others, p.pullPool = p.extra, pullPool{}
		c.pooled -= len(others)
		return others
	}
	if !slices.Contains(p.extra, cn) {
		return nil
	}
	isLost := func(other *conn) bool { return other == cn }
	p.extra, p.idle = slices.DeleteFunc(p.extra, isLost), slices.DeleteFunc(p.idle, isLost)
	c.pooled--
	// With one request at a time, silence shows only that this request was slow.
	if errors.Is(cause, errIdle) || errors.Is(cause, errSilent) {
		return nil
	}
	return []*conn{p.conn}
}

// SharedPulls returns how many pulls have had to share a connection to a proxy.
func (c *Client) SharedPulls() int64 { return c.sharedPulls.Load() }
