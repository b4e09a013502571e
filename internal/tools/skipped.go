package tools

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

// In MQTT 3, a broker with lenientMqtt never answers a message that is too large for it. A slow
// store looks the same, and some brokers acknowledge out of order, so neither a timeout nor a later
// acknowledgment proves anything. The session therefore asks the broker; see topic.Skipped.

// ackDelay is how long each step of a skipCheck gives the acknowledgment to come by itself.
const ackDelay = time.Second

// skipCheck watches one large message at a time. It sends a ping before it asks, so that a broker
// is not asked about a message that is still crossing a slow link.
type skipCheck struct {
	watched *exchange        // nil if no check is running
	due     <-chan time.Time // nil while a response is awaited
	pinged  bool
	queryID uint16 // the packet ID of the unanswered UNSUBSCRIBE, or 0
}

// watch starts a check for e, unless one is running or no broker would skip e.
func (s *session) watch(e *exchange) {
	if s.version < mqtt.V5 && s.check.watched == nil && !e.released && len(e.Topic)+len(e.Payload) > topic.NeverSkipped {
		s.check = skipCheck{watched: e, due: time.After(ackDelay)}
	}
}

// restartCheck watches any message that still awaits its first acknowledgment.
func (s *session) restartCheck() {
	s.check = skipCheck{}
	for _, e := range s.inFlight {
		s.watch(e)
	}
}

// continueCheck is called when skipCheck.due fires.
func (s *session) continueCheck() {
	c := &s.check
	c.due = nil
	switch e := c.watched; {
	case s.inFlight[e.PacketID] != e || e.released:
		s.restartCheck()
	case !c.pinged:
		c.pinged = true
		s.send(wire.Ping{}, "PINGREQ")
	default:
		c.queryID = s.nextID()
		s.send(&mqtt.Unsubscribe{PacketID: c.queryID, Filters: [][]byte{[]byte(topic.Skipped)}},
			"UNSUBSCRIBE (Mid: %d, Topic: %s)", c.queryID, topic.Skipped)
	}
}

func (c *skipCheck) notePong() {
	if c.pinged && c.due == nil && c.queryID == 0 {
		c.due = time.After(ackDelay)
	}
}

// handleSkipped fails the messages whose packet IDs the broker has listed.
func (s *session) handleSkipped(list []byte) error {
	for _, id := range topic.ParseSkipped(list) {
		e := s.inFlight[id]
		if e == nil {
			continue
		}
		delete(s.inFlight, id)
		if err := s.handler.published(e.Publish, &mqtt.Ack{PacketID: id, Code: mqtt.PacketTooLarge}); err != nil {
			return err
		}
	}
	return nil
}
