package crash

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// link is one connection. A separate goroutine reads from it, so that the client can wait for
// packets and for other events at the same time.
type link struct {
	conn  *wire.Conn
	epoch int64    // the trial's epoch just before the connection was opened
	in    chan any // incoming packets; closed when the connection ends
	err   error    // why the connection ended; valid once in is closed

	quit, done chan struct{}
}

const (
	readAhead   = 64              // in packets; a full buffer applies backpressure to the broker
	idleTimeout = 5 * time.Minute // a connection that is idle this long is treated as closed
)

func newLink(c *wire.Conn, epoch int64) *link {
	l := &link{conn: c, epoch: epoch, in: make(chan any, readAhead), quit: make(chan struct{}), done: make(chan struct{})}
	go l.read()
	return l
}

func (l *link) read() {
	defer close(l.done)
	defer close(l.in)
	for {
		packet, err := l.conn.Read(idleTimeout)
		if err != nil {
			l.err = err
			return
		}
		select {
		case l.in <- packet:
		case <-l.quit:
			return
		}
	}
}

// close closes the connection without DISCONNECT and waits for its goroutine. It must be called
// only once.
func (l *link) close() {
	close(l.quit)
	_ = l.conn.Close() // the error no longer matters
	<-l.done
}
