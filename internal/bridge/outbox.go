package bridge

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// message is an outgoing message between its delivery by the session and its acknowledgment.
type message struct {
	// The flags and the packet ID are those for the remote broker. Dup is set once it was sent.
	session.Delivery
	QoS    byte
	Retain bool
	size   int  // what a copy counts toward outbox.copyBytes
	own    bool // a copy of a retained message that retainedSync has made (compare.go)

	number  uint64 // counts the messages in the order of their delivery
	arrived time.Time
	topic   string // the topic on the remote broker
	change  string // the local topic, if the message changes its retained message
	stage   stage
	echo    *echo

	// These fields describe the current or last attempt.
	sentQoS byte      // lower than QoS if the remote broker supports no more
	resent  bool      // it had the DUP flag
	awaits  mqtt.Type // PUBACK, PUBREC, PUBCOMP or PINGRESP; 0 while it waits for the session
	end     int64     // the offset in the output at which its last packet ends
	sentAt  time.Time
	reached time.Time // when a ping proved that the packet has arrived

	failures, strikes int // the setbacks in which it was the first suspect, and the only one
	firstStrike       time.Time
	asideSince        time.Time
	at                store.Position // only while it is set aside
	retried           bool           // it has failed again since it was set aside
	reason            string
}

// stage is the progress of a QoS 2 message in the local session.
type stage byte

const (
	stagePublishing stage = iota // no remote broker has accepted the message yet
	stageReceived                // PUBREC was passed to the session, which is recording it
	stageReleased                // the session has sent PUBREL
)

var messages = sync.Pool{New: func() any { return new(message) }}

func newMessage(d *session.Delivery) *message {
	m := messages.Get().(*message)
	m.Delivery, m.QoS, m.Retain = *d, d.DeliveryQoS, d.DeliveryRetain
	return m
}

// value returns valueOf the local topic and the payload, also while that is unloaded.
func (m *message) value() uint64 {
	if m.Length == 0 {
		return 0
	}
	return combineSums(m.Topic, m.Sum())
}

func (m *message) recycle() {
	*m = message{}
	messages.Put(m)
}

// isUnaccepted reports whether the remote broker has yet to accept a message that is in flight.
func (m *message) isUnaccepted() bool { return m.awaits != 0 && m.awaits != mqtt.PUBCOMP }

func (m *message) isAwaited() bool { return m.awaits != 0 }

// isDisposable reports whether m is a QoS 0 message from the session, which is sent at most once.
func (m *message) isDisposable() bool { return m.QoS == 0 && !m.own }

// outbox holds the outgoing messages that are in memory. The session's send window limits their
// number at QoS 1 and 2, and its share of memory limits their size.
type outbox struct {
	queued    []*message // not sent on the current connection, oldest first
	flight    []*message // sent and not fully acknowledged, in the order of sending
	inFlight  [3]int     // the messages in flight by sentQoS
	last      uint64     // the number of the newest message
	copyBytes int        // the memory of the copies
	aside     aside
}

func (o *outbox) len() int { return len(o.queued) + len(o.flight) }

// countHeld is like len, but includes the messages that are set aside.
func (o *outbox) countHeld() int {
	n := o.len() + len(o.aside.messages)
	if o.aside.trying != nil {
		n--
	}
	return n
}

// contents is a view of an outbox, which is valid until the outbox changes.
type contents struct {
	queued, flight, aside []*message
	trying                *message // see aside
}

func (o *outbox) contents() contents {
	return contents{o.queued, o.flight, o.aside.messages, o.aside.trying}
}

func (o *outbox) sizeOfCopies() int { return o.copyBytes }

func (o *outbox) add(m *message, now time.Time) {
	o.last++
	o.copyBytes += m.size
	m.number, m.arrived = o.last, now
	o.queued = append(o.queued, m)
}

// putBack queues a message again, at its original position [MQTT-4.6.0-1].
func (o *outbox) putBack(m *message) {
	i, _ := slices.BinarySearchFunc(o.queued, m, func(a, b *message) int { return cmp.Compare(a.number, b.number) })
	o.queued = slices.Insert(o.queued, i, m)
}

func (o *outbox) unqueue(m *message) {
	if i := slices.Index(o.queued, m); i >= 0 {
		removeAt(&o.queued, i)
	}
}

func (o *outbox) launch(m *message) {
	o.flight = append(o.flight, m)
	o.inFlight[m.sentQoS]++
}

// land removes and returns a message in flight.
func (o *outbox) land(i int) *message {
	m := removeAt(&o.flight, i)
	o.inFlight[m.sentQoS]--
	return m
}

// find returns the index in flight of the message with the given packet ID, or -1.
func (o *outbox) find(id uint16) int {
	return slices.IndexFunc(o.flight, func(m *message) bool { return m.PacketID == id && m.sentQoS > 0 })
}

func firstOf(list []*message, ok func(*message) bool) *message {
	if i := slices.IndexFunc(list, ok); i >= 0 {
		return list[i]
	}
	return nil
}

func (o *outbox) firstUnaccepted() *message { return firstOf(o.flight, (*message).isUnaccepted) }
func (o *outbox) firstAwaited() *message    { return firstOf(o.flight, (*message).isAwaited) }

// hasBorrowed reports whether a queued message holds memory that other consumers may need.
func (o *outbox) hasBorrowed() bool { return slices.ContainsFunc(o.queued, (*message).IsBorrowed) }

func (o *outbox) countUnaccepted() (n int) {
	for _, m := range o.flight {
		if m.isUnaccepted() {
			n++
		}
	}
	return n
}

// lastAwaited returns the message whose response is expected last, or nil.
func (o *outbox) lastAwaited() (last *message) {
	for _, m := range o.flight {
		if m.isAwaited() && (last == nil || m.end > last.end) {
			last = m
		}
	}
	return last
}

// oldest returns when the message that has waited longest arrived, or the zero time. It ignores the
// messages that are set aside.
func (o *outbox) oldest() time.Time {
	isRegular := func(m *message) bool { return m.asideSince.IsZero() }
	if m := cmp.Or(firstOf(o.flight, isRegular), firstOf(o.queued, isRegular)); m != nil {
		return m.arrived
	}
	return time.Time{}
}

// removeAt removes and returns an element. It is cheap near the start of the list.
func removeAt(list *[]*message, i int) *message {
	s := *list
	m := s[i]
	copy(s[1:i+1], s[:i])
	s[0] = nil
	*list = s[1:]
	return m
}
