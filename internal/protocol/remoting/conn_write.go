package remoting

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// writeChunk is the maximum size of one Write. WriteTimeout applies to each chunk.
	writeChunk = 1 << 20
	// maxRetainedBuffer is the capacity of the largest write buffer that is reused.
	maxRetainedBuffer = 4 << 20
)

// run dials, and then writes the queued frames until the connection is lost. It adds the reader
// goroutine to the given WaitGroup.
func (c *conn) run(readers *sync.WaitGroup) {
	nc, err := c.dial()
	if err != nil {
		if c.cause() == nil { // otherwise the dial was canceled
			c.client.leavePath(c.peerKey)
		}
		c.fail(err)
		return
	}
	c.mu.Lock()
	if c.dead != nil {
		c.mu.Unlock()
		_ = nc.Close() // The connection failed during the dial.
		return
	}
	c.nc = nc
	c.mu.Unlock()
	readers.Go(func() { c.read(nc) })
	for {
		for buf := c.takeQueuedFrames(); buf != nil; buf = c.takeQueuedFrames() {
			if !c.write(nc, buf) {
				return
			}
		}
		select {
		case <-c.wake:
		case <-c.ctx.Done():
			return
		}
	}
}

// dial opens the TCP or TLS connection. It resolves the host name on every call.
func (c *conn) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(c.ctx, c.opts.DialTimeout)
	defer cancel()
	dial := c.opts.Dial
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	addr := c.addr
	if isBehindProxy(addr) {
		addr = c.opts.Namesrv[c.proxy]
	}
	nc, err := dial(ctx, "tcp", addr)
	if err != nil || c.opts.TLS == nil {
		return nc, err
	}
	conf := c.opts.TLS
	if conf.ServerName == "" {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			_ = nc.Close()
			return nil, fmt.Errorf("address %q: %w", c.addr, err)
		}
		conf = conf.Clone()
		conf.ServerName = host
	}
	tc := tls.Client(nc, conf)
	if err := tc.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, fmt.Errorf("TLS handshake: %w", err)
	}
	return tc, nil
}

// takeQueuedFrames returns all queued frames as one buffer. It returns nil if nothing is queued or
// the connection is lost.
func (c *conn) takeQueuedFrames() []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = 0
	if len(c.out) == 0 {
		return nil
	}
	buf := c.out
	c.out, c.spare = c.spare[:0], buf
	// A buffer that has grown in a burst is kept only while it is put to use.
	if cap(buf) > min(max(writeChunk, 8*len(buf)), maxRetainedBuffer) {
		c.spare = nil
	}
	c.base += uint64(len(buf))
	c.writing = len(buf)
	return buf
}

// write writes buf, which was returned by takeQueuedFrames, and reports whether the connection is
// still alive.
func (c *conn) write(nc net.Conn, buf []byte) bool {
	for rest := buf; len(rest) > 0; {
		if err := nc.SetWriteDeadline(time.Now().Add(c.opts.WriteTimeout)); err != nil {
			c.fail(fmt.Errorf("write: %w", err))
			return false
		}
		n, err := nc.Write(rest[:min(len(rest), writeChunk)])
		rest = rest[n:]
		if err != nil {
			c.writeFailed(nc, err, len(rest))
			return false
		}
	}
	return true
}

// writeFailed fails the connection after a write error. left is the number of bytes at the end of
// the buffer that were not written.
func (c *conn) writeFailed(nc net.Conn, err error, left int) {
	err = fmt.Errorf("write: %w", err)
	if _, ok := nc.(*net.TCPConn); !ok {
		// TLS may have sent more data than Write reports.
		c.fail(err)
		return
	}
	c.mu.Lock()
	sent := c.base - uint64(left)
	c.mu.Unlock()
	c.failAt(err, &sent)
}
