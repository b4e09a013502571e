package bridge

import (
	"time"

	"github.com/cespare/xxhash/v2"
)

// Some brokers send a bridge's own messages back although they have accepted No Local, and a
// message cannot be marked without changing it. The relay therefore recognizes an echo by its topic
// and payload. Another client may publish the same, so the relay first observes whether the remote
// broker echoes at all: one that does so returns every message, and at once.

// echoBehavior is what the relay has found out about a remote broker. The values are stored.
type echoBehavior byte

const (
	echoUnknown echoBehavior = iota
	echoNever
	echoAlways
)

const (
	// echoDelay is how long an echo may follow the acknowledgment of its message, unless the remote
	// broker has other messages queued. For the first message, the limit is firstEchoDelay without
	// No Local, and one round trip with it.
	echoDelay      = 2 * time.Second
	firstEchoDelay = 500 * time.Millisecond
	// maxEchoDelay applies after the last echo if the remote broker's queue never becomes empty.
	maxEchoDelay = 30 * time.Second

	// The relay changes its mind after this many consecutive messages that contradict it. It needs
	// more evidence to suppress messages, especially if the remote broker has accepted No Local.
	missesToStop, echoesToStart, echoesToStartWithNoLocal = 3, 4, 32
)

// echo is the possible return of one message.
type echo struct {
	sum      uint64
	accepted time.Time // zero while the message is in flight
	done     bool
	next     *echo // with the same sum
}

// echoes tracks the messages that may come back. Each cancels at most one incoming message.
type echoes struct {
	limit    int     // of expected; at the limit, outgoing messages wait
	expected []*echo // in the order of sending
	bySum    map[uint64]struct{ first, last *echo }
	lastSeen time.Time
	// the consecutive messages that came back, or if negative, that did not
	streak int
}

func sumOf(name string, payload []byte) uint64 { return combineSums(name, xxhash.Sum64(payload)) }

func combineSums(name string, payload uint64) uint64 {
	return (31*xxhash.Sum64String(name) + payload) | 1 // 0 means unknown
}

func (e *echoes) full() bool { return len(e.expected) >= e.limit }

// waitsForEchoes reports whether messages have to wait. The oldest echo may belong to a message
// that has to be sent again, and would then never make room.
func (r *relay) waitsForEchoes() bool {
	return r.echoes.full() && (len(r.outbox.flight) > 0 || !r.echoes.expected[0].accepted.IsZero())
}

func (e *echoes) expect(name string, payload []byte) *echo {
	x := &echo{sum: sumOf(name, payload)}
	if e.bySum == nil {
		e.bySum = map[uint64]struct{ first, last *echo }{}
	}
	list := e.bySum[x.sum]
	if list.first == nil {
		list.first = x
	} else {
		list.last.next = x
	}
	list.last = x
	e.bySum[x.sum], e.expected = list, append(e.expected, x)
	return x
}

func (e *echoes) accepted(m *message, now time.Time) {
	if m.echo != nil {
		m.echo.accepted = now
	}
}

// cancel withdraws the echo of a message that the remote broker has not taken.
func (e *echoes) cancel(m *message) {
	if m.echo != nil {
		e.finish(m.echo)
		m.echo = nil
	}
}

func (e *echoes) finish(x *echo) {
	x.done = true
	list := e.bySum[x.sum]
	for list.first != nil && list.first.done {
		list.first = list.first.next
	}
	if list.first == nil {
		delete(e.bySum, x.sum)
	} else {
		e.bySum[x.sum] = list
	}
	for len(e.expected) > 0 && e.expected[0].done {
		e.expected[0], e.expected = nil, e.expected[1:]
	}
}

// isEcho reports whether an incoming message is an echo that has to be ignored.
func (r *relay) isEcho(name string, payload []byte) bool {
	e, s := &r.echoes, r.sessions.current
	if len(e.expected) == 0 {
		return false
	}
	x := e.bySum[sumOf(name, payload)].first
	if x == nil {
		return false
	}
	needed := echoesToStart
	if r.link.remote.hasNoLocal() {
		needed = echoesToStartWithNoLocal
	}
	isFirst := x == e.expected[0] || !r.link.remote.hasNoLocal()
	e.finish(x)
	e.streak, e.lastSeen = max(e.streak, 0)+1, r.now
	if (s.echoes == echoUnknown && isFirst) || e.streak >= needed {
		r.setEchoBehavior(echoAlways)
	}
	return s.echoes == echoAlways
}

func (r *relay) setEchoBehavior(b echoBehavior) {
	if s := r.sessions.current; s.echoes != b {
		s.echoes, r.sessions.changed = b, true
		if b == echoAlways {
			r.Log.Info("the remote broker returns a bridge's messages; ignoring them", "bridge", r.config.Name)
		}
	}
}

// reviewEchoes is called for each connection. It reports whether the remote subscriptions have to
// be renewed before a message is sent, because a change of terms has added or removed No Local.
func (r *relay) reviewEchoes() (renew bool) {
	c, s := r.link.remote, r.sessions.current
	lostNoLocal := s.echoes == echoNever && !c.hasNoLocal() && !s.lacksNoLocal
	s.lacksNoLocal = !c.hasNoLocal()
	if lostNoLocal {
		r.setEchoBehavior(echoUnknown)
	}

	// continueSetup is about to assume that rocketmqtt returns nothing. With other brokers, the
	// missing echoes show that.
	return lostNoLocal || (s.echoes == echoAlways && c.hasNoLocal() && c.isRocketmqtt)
}

// expireEchoes gives up on the echoes that are overdue.
func (r *relay) expireEchoes() {
	e, s := &r.echoes, r.sessions.current
	for len(e.expected) > 0 && r.isEchoOverdue(e.expected[0]) {
		e.finish(e.expected[0])
		e.streak = min(e.streak, 0) - 1
		if s.echoes == echoUnknown || e.streak <= -missesToStop {
			r.setEchoBehavior(echoNever)
		}
	}
}

func (r *relay) isEchoOverdue(x *echo) bool {
	c, since := r.link.remote, latest(x.accepted, r.link.setup.began)
	switch behavior := r.sessions.current.echoes; {
	case x.accepted.IsZero():
		return false
	case behavior == echoNever:
		return r.now.Sub(since) >= echoDelay || r.echoes.full() // the limit must not cap the rate
	case r.now.Sub(latest(since, r.echoes.lastSeen)) >= maxEchoDelay:
		return true
	case behavior == echoAlways:
		return r.link.wasCalm(since.Add(echoDelay))
	case !c.hasNoLocal():
		return r.link.wasCalm(since.Add(firstEchoDelay))
	case c.calmAt().IsZero(): // the echo may be behind the backlog of an outage
		return r.link.wasCalm(since)
	}
	return r.link.hasAnswered(since)
}
