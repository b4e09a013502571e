// Package quic carries MQTT over QUIC, as EMQX and the Java proxy do: the client opens one
// bidirectional stream, and uses it like a TCP connection. There is no 0-RTT, because early data
// can be replayed.
package quic

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	quicgo "github.com/quic-go/quic-go"
)

// DefaultPort is the customary UDP port.
const DefaultPort = 14567

const (
	alpn = "mqtt"
	// linger is how long a client has to receive the end of the stream. Unlike a TCP socket, a
	// closed QUIC connection retransmits nothing.
	linger = 2 * time.Second
	// maxWindow limits the received bytes of one connection that have not been read.
	maxWindow = 1 << 20
)

// Conn is a connection with its only stream. It implements net.Conn.
type Conn struct {
	conn   *quicgo.Conn
	stream *quicgo.Stream
	// transport belongs to a dialed connection, and is nil for an accepted one.
	transport      *quicgo.Transport
	closed         atomic.Bool
	hasExtraStream atomic.Bool

	// quic-go allows one call at a time in each direction.
	readMu  sync.Mutex
	writeMu sync.Mutex
	endedAt time.Time // when CloseWrite was first called
}

// Read implements net.Conn. It returns io.EOF if the peer has closed the stream or the connection,
// and ErrExtraStream if it has opened another stream.
func (c *Conn) Read(b []byte) (int, error) {
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	if c.hasExtraStream.Load() {
		return 0, ErrExtraStream
	}
	c.readMu.Lock()
	n, err := c.stream.Read(b)
	c.readMu.Unlock()
	if err == nil {
		return n, nil
	}
	if c.hasExtraStream.Load() {
		return n, ErrExtraStream
	}
	if closing, ok := errors.AsType[*quicgo.ApplicationError](err); ok && closing.Remote {
		return n, io.EOF
	}
	return n, c.translate(err)
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	n, err := c.stream.Write(b)
	return n, c.translate(err)
}

// translate makes only the errors that Close has caused match net.ErrClosed. In quic-go, every
// error that ends a connection does.
func (c *Conn) translate(err error) error {
	switch {
	case err == nil:
	case c.closed.Load():
		return net.ErrClosed
	case errors.Is(err, net.ErrClosed):
		return errors.New("QUIC: " + err.Error())
	}
	return err
}

// CloseWrite ends the stream in the sending direction.
func (c *Conn) CloseWrite() error {
	c.endStream()
	return nil
}

func (c *Conn) endStream() (at time.Time) {
	c.writeMu.Lock()
	defer c.writeMu.Unlock()
	if c.endedAt.IsZero() {
		c.endedAt = time.Now()
		_ = c.stream.Close() // fails only if the peer has stopped reading
	}
	return c.endedAt
}

// Close implements net.Conn. It gives the peer time to receive what was written. An accepted
// connection does that in the background. A dialed one blocks, because its process may be about to
// exit.
func (c *Conn) Close() error {
	if c.closed.Swap(true) {
		return nil
	}
	if c.transport != nil {
		// The broker ends its side of the stream once it has read ours.
		defer time.AfterFunc(linger/2, c.Abort).Stop()
		_ = c.stream.SetReadDeadline(time.Time{})
		c.endStream()
		c.readMu.Lock()
		_, _ = io.Copy(io.Discard, c.stream)
		c.readMu.Unlock()
		c.Abort()
		return closeTransport(c.transport)
	}
	if c.conn.Context().Err() == nil {
		_ = c.stream.SetDeadline(time.Unix(1, 0))
		go func() {
			select {
			case <-c.conn.Context().Done():
			case <-time.After(linger - time.Since(c.endStream())):
				c.Abort()
			}
		}()
	}
	return nil
}

// Abort ends the connection, and discards the data that the peer has not received.
func (c *Conn) Abort() { _ = c.conn.CloseWithError(0, "") }

func closeTransport(t *quicgo.Transport) error { return errors.Join(t.Close(), t.Conn.Close()) }

// HasEnded reports whether either side has closed the connection, and not just its stream.
func (c *Conn) HasEnded() bool { return c.conn.Context().Err() != nil }

// TLS returns the result of the handshake.
func (c *Conn) TLS() *tls.ConnectionState { return new(c.conn.ConnectionState().TLS) }

// LocalAddr implements net.Conn.
func (c *Conn) LocalAddr() net.Addr { return c.conn.LocalAddr() }

// RemoteAddr implements net.Conn. The address can change during the connection.
func (c *Conn) RemoteAddr() net.Addr { return c.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error { return c.stream.SetDeadline(t) }

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.stream.SetReadDeadline(t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.stream.SetWriteDeadline(t) }
