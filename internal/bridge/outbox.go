package bridge

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
)

// message is an outgoing message between its delivery by the session and its acknowledgment.
type message struct {
	mqtt.Publish        // as the session delivered it; Dup is set once it has been sent
	buffer       []byte // the memory that Publish refers to, except for a large payload
	size         int
	malformed    bool

	number  uint64 // counts the messages in the order of their delivery
	arrived time.Time
	topic   string // the topic on the remote broker
	sentQoS byte   // lower than QoS if the remote broker supports no more
	wasSent bool
	stage   stage
}

// stage is the progress of a message.
type stage byte

const (
	stagePublishing stage = iota // the remote broker has not accepted the message yet
	stageReceived                // PUBREC was passed to the session, which is recording it
	stageReleased                // the session has sent PUBREL
)

var messages = sync.Pool{New: func() any { return new(message) }}

func newMessage(header, payload []byte) *message {
	m := messages.Get().(*message)
	m.buffer = append(m.buffer[:0], header...)
	if len(payload) <= server.CopiedPayload { // the store reuses the memory of a small payload
		m.buffer = append(m.buffer, payload...)
		payload = m.buffer[len(header):]
	} else {
		m.size = len(payload)
	}
	h, n, err := mqtt.ParseHeader(header)
	if err == nil {
		err = m.Decode(mqtt.V5, h.Flags, m.buffer[n:len(header)])
	}
	m.Payload, m.size, m.malformed = payload, m.size+cap(m.buffer)+messageOverhead, err != nil
	return m
}

func (m *message) recycle() {
	*m = message{buffer: m.buffer}
	messages.Put(m)
}

// outbox holds the outgoing messages that are in memory. The session's send window limits their
// number at QoS 1 and 2, and maxHeldBytes limits their size.
type outbox struct {
	queued []*message // not sent on the current connection, oldest first
	flight []*message // sent and not fully acknowledged, in the order of sending
	last   uint64     // the number of the newest message
}

func (o *outbox) len() int { return len(o.queued) + len(o.flight) }

func (o *outbox) add(m *message, now time.Time) {
	o.last++
	m.number, m.arrived = o.last, now
	o.queued = append(o.queued, m)
}

// inFlight returns the index in flight of the message with the given packet ID, or -1.
func (o *outbox) inFlight(id uint16) int {
	return slices.IndexFunc(o.flight, func(m *message) bool { return m.PacketID == id })
}

// firstUnaccepted returns the first message in flight that the remote broker has not accepted.
func (o *outbox) firstUnaccepted() *message {
	if i := slices.IndexFunc(o.flight, func(m *message) bool { return m.stage == stagePublishing }); i >= 0 {
		return o.flight[i]
	}
	return nil
}

// requeue prepares the messages that the remote broker has not accepted to be sent again, in their
// original order [MQTT-4.6.0-1].
func (o *outbox) requeue() {
	o.flight = slices.DeleteFunc(o.flight, func(m *message) bool {
		if m.stage == stagePublishing {
			o.queued = append(o.queued, m)
		}
		return m.stage == stagePublishing
	})
	slices.SortFunc(o.queued, func(a, b *message) int { return cmp.Compare(a.number, b.number) })
}

// oldest returns when the message that has waited longest arrived, or the zero time.
func (o *outbox) oldest() time.Time {
	switch {
	case len(o.flight) > 0:
		return o.flight[0].arrived
	case len(o.queued) > 0:
		return o.queued[0].arrived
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
