package quic

import (
	"context"
	"errors"
	"time"
)

// ErrExtraStream means that a client has opened more than one stream.
var ErrExtraStream = errors.New("a second stream was opened")

// offeredStreams is more than the one stream that is served. A client that is offered too few waits
// silently for more, and quic-go does not report that. It may also open several and use only the
// last. The streams share the connection's receive window.
const offeredStreams = 16

// refuseExtraStreams makes Read fail once the client opens another stream. Writes still succeed, so
// that the client can learn the reason.
func (c *Conn) refuseExtraStreams() {
	go awaitStream(c, c.conn.AcceptStream)
	go awaitStream(c, c.conn.AcceptUniStream)
}

func awaitStream[S any](c *Conn, accept func(context.Context) (S, error)) {
	if _, err := accept(c.conn.Context()); err == nil {
		c.hasExtraStream.Store(true)
		_ = c.stream.SetReadDeadline(time.Unix(1, 0)) // interrupts Read, and cannot fail
	}
}
