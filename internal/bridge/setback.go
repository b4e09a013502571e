package bridge

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// A remote broker that does not take a message answers with a reason code, closes the connection,
// or stays silent. Each of these can mean "too fast", "not now" or "not this message", so the relay
// treats them alike: it slows down, pauses, and tries again. A message that keeps failing is sent
// alone, and is finally set aside (aside.go). Only a reason code that leaves no doubt drops it.

// signal is how the remote broker did not take a message.
type signal byte

const (
	signalCode    signal = iota // an acknowledgment with an error
	signalSilence               // no acknowledgment
	signalLimit                 // a DISCONNECT that names a limit
	signalClose                 // any other end of the connection
)

const (
	// A message is set aside once it has failed alone maxStrikes times, over at least strikeTime.
	// That is longer than the interval of a rate limit.
	maxStrikes = 3
	strikeTime = 2 * time.Second

	// ackDelay is how long an acknowledgment may take before a ping checks that the message
	// arrived.
	ackDelay = 250 * time.Millisecond
	// An acknowledgment is missing if it has not come ackTimeout after the message arrived. The
	// short timeout applies if there is other evidence that the remote broker discards messages.
	ackTimeout      = time.Second
	shortAckTimeout = 500 * time.Millisecond
	// hungTimeout replaces both for rocketmqtt, which answers or closes the connection, and is
	// late only if its store is slow. The limit lets the bridge leave a node whose store hangs.
	hungTimeout = 30 * time.Second
)

// extendTimeout returns how long to wait for an answer that another broker would have sent within
// the given time, or not at all.
func (c *remote) extendTimeout(timeout time.Duration) time.Duration {
	if c.isRocketmqtt {
		return max(timeout, hungTimeout)
	}
	return timeout
}

var errNoAck = errors.New("the remote broker does not acknowledge a message")

// setbacks is the state of the attempts to get messages through.
type setbacks struct {
	// The first message that was refused with a reason code, and that refusal. Nothing is sent
	// until the other messages in flight have been answered.
	refused *message
	refusal error
	overdue bool // likewise, after a missing acknowledgment

	// After a message has failed twice, the window starts again at one message, and grows by one
	// with each message that is accepted. 0 means that it is fully open.
	window      int
	fruitless   int // setbacks since a message was accepted
	pausedUntil time.Time
	slowestAck  time.Duration // decays
}

// pause returns how long to wait after a setback, or false if quick attempts have not helped.
func (s *setbacks) pause(reconnectMin time.Duration) (d time.Duration, quick bool) {
	pauses := [...]time.Duration{
		min(50*time.Millisecond, reconnectMin), 250 * time.Millisecond, 750 * time.Millisecond, 1500 * time.Millisecond,
	}
	n := max(s.fruitless, 1)
	return pauses[min(n, len(pauses))-1], n <= len(pauses)+maxStrikes
}

// noteAccepted widens the window, which opens fully once it exceeds maxInflight.
func (s *setbacks) noteAccepted(maxInflight int) {
	s.fruitless = 0
	if s.window > 0 {
		s.window = (s.window + 1) % (maxInflight + 1)
	}
}

// isPermanent reports whether a reason code refuses the message itself.
func isPermanent(code mqtt.ReasonCode) bool {
	return code == mqtt.TopicNameInvalid || code == mqtt.PayloadFormatInvalid
}

// handleRefusal handles an acknowledgment with an error. m is no longer in flight. The exchange is
// over [MQTT-4.4.0-2], so another attempt is a new message and needs no new connection.
func (r *relay) handleRefusal(m *message, a *mqtt.Ack) {
	err := &client.Refusal{What: "the remote broker refused the message", Code: a.Code, Reason: a.Reason}
	if m.sentQoS == 2 {
		delete(r.sessions.current.outgoing, m.PacketID)
		if a.Code == mqtt.PacketIDInUse {
			r.sessions.current.outgoing[m.PacketID], r.link.setup.mustRelease = exchangeAbandoned, true
		}
	}
	r.echoes.cancel(m)
	if isPermanent(a.Code) || a.Code == mqtt.NotAuthorized {
		r.dropOutgoing(m, consumer.DropRefused, err.Error())
		return
	}
	m.Dup = false
	r.repay(m)
	r.outbox.putBack(m)
	if r.setbacks.refused == nil {
		r.setbacks.refused, r.setbacks.refusal = m, err
	}
}

// checkSetbacks acts on refusals and missing acknowledgments, once nothing else is in doubt.
func (r *relay) checkSetbacks() {
	s, o := &r.setbacks, &r.outbox
	if s.refused != nil && o.firstUnaccepted() == nil {
		r.concludeRefusal()
	}
	first := o.firstAwaited()
	s.overdue = first != nil && r.isOverdue(first)
	if !s.overdue || !r.isOverdue(o.lastAwaited()) {
		return
	}
	s.overdue = false
	// MQTT 5 allows a resend only on a new connection [MQTT-4.4.0-1].
	reconnect := r.link.remote.version == mqtt.V5 || first.failures > 0 || first.awaits == mqtt.PUBCOMP
	err := r.failFlight(signalSilence, errNoAck)
	if reconnect {
		r.reconnect(err, true)
	}
}

func (r *relay) concludeRefusal() {
	s := &r.setbacks
	m := s.refused
	s.refused = nil
	r.noteSetback(m, signalCode, true, s.refusal)
}

// isOverdue reports whether m has arrived and its acknowledgment is missing.
func (r *relay) isOverdue(m *message) bool {
	c := r.link.remote
	if m.reached.IsZero() {
		if due := m.sentAt.Add(ackDelay); r.now.Before(due) {
			r.wakeAt(due)
		} else if c.lastPing.end < m.end {
			r.link.sendPing()
		}
		return false
	}
	since, timeout := m.reached, ackTimeout
	overtaken := c.acknowledged[m.awaits] > m.end // [MQTT-4.6.0-2]
	if !overtaken {
		since = latest(since, c.lastAck)
	}
	if overtaken || r.pacer.rate > 0 {
		timeout = shortAckTimeout
	}
	const maxDoublings = 4
	timeout = max(timeout<<min(m.failures, maxDoublings), 2*r.setbacks.slowestAck)
	return r.link.hasAnswered(since.Add(c.extendTimeout(timeout)))
}

// failFlight takes back the messages in flight after a setback, and returns err with details.
func (r *relay) failFlight(how signal, err error) error {
	o := &r.outbox
	first, count := o.firstUnaccepted(), o.countUnaccepted()
	r.requeue(first)
	if r.setbacks.refused != nil {
		r.concludeRefusal()
		return err
	}
	if count == 1 {
		err = fmt.Errorf("%w after a message to %q", err, first.topic)
	}
	r.noteSetback(first, how, count == 1, err)
	return err
}

// noteSetback slows down after a failed attempt. m is the first message that was not accepted,
// which is queued again, or nil. alone means that no other message can be the cause.
func (r *relay) noteSetback(m *message, how signal, alone bool, err error) {
	s := &r.setbacks
	s.fruitless++
	if m != nil {
		r.NoteSetback(m.Topic, err)
		m.failures++
		if m.failures >= 2 {
			s.window = 1
		}
	}
	refusal := &client.Refusal{}
	errors.As(err, &refusal)
	switch {
	case m == nil:
	case alone && isPermanent(refusal.Code):
		r.outbox.unqueue(m)
		r.dropOutgoing(m, consumer.DropRefused, err.Error())
	case !m.asideSince.IsZero():
		r.setAside(m, how, err)
		s.fruitless = 0
	default:
		r.slowDown(m, how)
		if alone && r.outbox.aside.strike(m, r.now) {
			r.setAside(m, how, err)
			r.pacer.lift() // the rate was not the cause
			s.fruitless = min(r.outbox.aside.run/2, 4)
		}
	}
	d, _ := s.pause(r.config.ReconnectMin)
	s.pausedUntil = r.now.Add(d)
}

func (r *relay) slowDown(m *message, how signal) {
	was := r.pacer.currentRate()
	if how == signalClose {
		r.pacer.closed(m.sentAt, r.now)
	} else {
		r.pacer.limited(m.sentAt)
	}
	if rate := r.pacer.currentRate(); was == 0 && rate > 0 {
		r.Log.Info("bridge is slowing down for the remote broker", "bridge", r.config.Name, "messagesPerSecond", int(rate))
	}
}
