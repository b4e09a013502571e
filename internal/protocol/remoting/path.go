package remoting

import "errors"

// A path is a broker together with the proxy through which the client reaches it. All requests to a
// broker use its current path, so that a probe tests the same path as the work does.
//
// The client moves on to the next proxy when a request gets no answer from the broker. That cancels
// the pulls on the old path, which could otherwise hang for half a minute. Other requests keep
// their connection, because closing it would turn a clear refusal into an unknown outcome.

var errPathLeft = errors.New("switching to another proxy")

// keyLocked returns the key of the connection that new requests to an address use.
func (c *Client) keyLocked(addr string, link Link) peerKey {
	if !isBehindProxy(addr) {
		return peerKey{addr: addr, link: link}
	}
	proxy, chosen := c.proxyOf[addr]
	if !chosen && len(c.proxyOf) < maxPeers {
		proxy = int(c.namesrv.Load())
		c.proxyOf[addr] = proxy
	}
	return peerKey{addr, link, proxy}
}

// leavePath switches a broker to the next proxy, unless it has left the given path already.
func (c *Client) leavePath(key peerKey) {
	if !isBehindProxy(key.addr) || len(c.opts.Namesrv) < 2 {
		return
	}
	var pulls *conn
	c.mu.Lock()
	if current, chosen := c.proxyOf[key.addr]; chosen && current == key.proxy {
		c.proxyOf[key.addr] = (current + 1) % len(c.opts.Namesrv)
		if p := c.peers[peerKey{key.addr, LinkPull, current}]; p != nil {
			pulls = p.conn
		}
	}
	c.mu.Unlock()
	if pulls != nil {
		pulls.fail(errPathLeft)
	}
}
