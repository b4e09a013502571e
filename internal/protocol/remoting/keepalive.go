package remoting

import (
	"io"
	"time"
)

// Keepalive tells a slow peer from a dead one while a request waits for its response. A master
// holds a send for as long as it waits for its slave, and a long poll for even longer, so their
// deadlines come too late to detect a failure.
//
// When the connection has been silent for half of Silence, the client asks for an offset of Topic.
// If nothing at all arrives during the other half, the connection is lost. The zero value turns
// this off.
type Keepalive struct {
	Topic   string
	Silence time.Duration
}

// pingDue returns when p calls for a ping, if the peer was last heard or pinged at the given time.
// It returns the deadline of p if that comes first.
func (p *pending) pingDue(last time.Time) time.Time {
	if last.Before(p.queuedAt) {
		last = p.queuedAt
	}
	if due := last.Add(p.keepalive.Silence / 2); p.keepalive.Silence > 0 && due.Before(p.deadline) {
		return due
	}
	return p.deadline
}

// ping queues a request whose only purpose is to make the peer respond. If the connection has no
// room for it, the next check tries again.
func (c *conn) ping(k Keepalive, now time.Time) {
	cmd := queueCommand(codeMaxOffset, k.Topic, 0)
	p := pending{call: func(reply, error) {}, code: cmd.code, isPing: true, queuedAt: now, deadline: now.Add(k.Silence / 2)}
	if c.client.prepare(&cmd, c.addr) == nil {
		_, _ = c.enqueue(&cmd, &p)
	}
}

// timedReader records when bytes arrive, so that a large response on a slow network does not count
// as silence.
type timedReader struct {
	io.Reader
	conn *conn
}

func (r timedReader) Read(b []byte) (int, error) {
	n, err := r.Reader.Read(b)
	if n > 0 {
		r.conn.heardAt.Store(int64(time.Since(r.conn.createdAt)))
	}
	return n, err
}

// lastHeard returns when the last bytes arrived, or a time before the first request if none have.
func (c *conn) lastHeard() time.Time { return c.createdAt.Add(time.Duration(c.heardAt.Load())) }
