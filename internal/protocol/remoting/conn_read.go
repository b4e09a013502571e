package remoting

import (
	"fmt"
	"net"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// read reads responses and calls their callbacks until the connection is lost.
func (c *conn) read(nc net.Conn) {
	size := readBuffer
	if isPooled(c.peerKey) {
		size = pooledReadBuffer
	}
	r := newFrameReader(timedReader{nc, c}, c.opts.MaxFrame, size)
	for {
		h, body, err := r.next()
		if err != nil {
			c.fail(fmt.Errorf("read: %w", err))
			return
		}
		c.answered.Store(true)
		if h.flag&flagResponse == 0 {
			c.rejectRequest(&h)
			continue
		}
		p, ok := c.takePending(h.opaque)
		if h.code != CodeSuccess && c.client.IsProxied() {
			err = c.client.translateProxyError(c.addr, &h)
		}
		switch {
		case !ok:
			c.stats.stray.Add(1) // a late, duplicate or unsolicited response
		case err != nil:
			// The proxy also gives up on a send while a healthy master waits for its slave.
			if p.send == nil {
				c.client.leavePath(c.peerKey)
			}
			p.fail(err)
		default:
			p.complete(c, &h, body)
		}
	}
}

// rejectRequest responds to a request from the peer with CodeNotSupported, unless it is a one-way
// request. The requests that brokers send to consumers and producers, such as "consumer IDs
// changed" and "check transaction state", are one-way. If the write buffer is full, the response is
// dropped and the peer's request times out.
func (c *conn) rejectRequest(h *header) {
	c.stats.peerRequests.Add(1)
	if h.flag&flagOneway != 0 {
		return
	}
	cmd := command{code: CodeNotSupported, flag: flagResponse}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.dead != nil || len(c.out)+c.writing+cmd.size() > c.opts.MaxQueued {
		return
	}
	c.out = appendFrame(c.out, &cmd, h.opaque)
	syncutil.Wake(c.wake)
}
