package bridge

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// A broker handles the packets of a connection in order. A PINGRESP therefore proves that
// everything before the PINGREQ has arrived, however slow the link is. The relay uses pings instead
// of timeouts wherever it has to conclude something from the absence of a packet.

const (
	// pingBytes is the amount of output after which the relay sends a ping. It limits how long a
	// dead link can pass for a slow one.
	pingBytes = 64 << 10
	// calmInterval is the pause between two attempts to find the remote broker calm.
	calmInterval = 100 * time.Millisecond
)

// ping is an unanswered PINGREQ.
type ping struct {
	end      int64 // its offset in the output
	sent     time.Time
	activity int64 // remote.activity at that time, or -1 if the remote broker awaited a reply
}

func (l *link) sendPing() {
	c := l.remote
	c.send(wire.Ping{})
	p := ping{end: c.offset(), sent: l.now, activity: c.activity}
	if len(l.inbox.order) > 0 || l.inbox.refusal != nil {
		p.activity = -1
	}
	c.pings, c.lastPing = append(c.pings, p), p
}

func (r *relay) handlePong() {
	c := r.link.remote
	if len(c.pings) == 0 {
		return
	}
	p := c.pings[0]
	c.pings, c.answeredAt, c.arrived = c.pings[1:], p.sent, max(c.arrived, p.end)
	if p.activity == c.activity {
		c.quietAt = p.sent
	}
	r.noteArrived(p.end)
}

// hasAnswered reports whether the remote broker has answered a ping that was sent at t or later. If
// not, it arranges for such a ping.
func (l *link) hasAnswered(t time.Time) bool {
	c := l.remote
	switch {
	case !c.answeredAt.Before(t):
		return true
	case l.now.Before(t):
		l.wakeAt(t)
	case c.lastPing.sent.Before(t):
		l.sendPing()
	}
	return false
}

// wasQuiet reports whether a whole round trip has passed without a QoS 1 or 2 message, at t or
// later. If not, it arranges for a test.
func (l *link) wasQuiet(t time.Time) bool {
	c := l.remote
	if !c.quietAt.Before(t) {
		return true
	}
	if !c.lastPing.sent.Before(t) {
		t = c.lastPing.sent.Add(calmInterval)
	}
	if l.now.Before(t) {
		l.wakeAt(t)
	} else if len(c.pings) == 0 && len(l.inbox.order) == 0 {
		l.sendPing()
	}
	return false
}
