package session

import (
	"encoding/binary"
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Many libraries resend an unacknowledged message after every reconnect, so a client that is
// disconnected for a message's size never gets past it. With lenientMqtt, the message is skipped
// instead. MQTT 5 gets a reason code. MQTT 3 gets no answer at all, because any acknowledgment
// would say that the message is stored.

// noAnswer completes an entry of an acknowledgment ring without sending anything. No PUBACK or
// PUBREC can have this code.
const noAnswer = mqtt.PacketTooLarge

// skippedPublish is a PUBLISH that is being skipped. Only the reader goroutine uses it.
type skippedPublish struct {
	c           *Client
	header      mqtt.Header
	size, limit int // of the whole packet, in bytes
	left        int // bytes of the body that have not arrived

	skimmer   *mqtt.Skimmer // nil once packetID is known
	qos       byte
	packetID  uint16
	throttled bool
}

// Skip implements server.Skipper.
func (c *Client) Skip(h mqtt.Header, size, limit int) (consume func(piece []byte) bool) {
	allowed := c.policy.lenient.SkipUnstorablePublishes
	if size > c.m.opts.Limits.MaxPacket {
		allowed = c.policy.lenient.SkipLargePublishes
	}
	if !allowed || !c.isLive() {
		return nil
	}
	s := &skippedPublish{c: c, header: h, size: size, limit: limit, left: h.Length, skimmer: mqtt.NewSkimmer(c.version, h)}
	return s.consume
}

// consume takes the next piece of the body, and reports whether to keep reading.
func (s *skippedPublish) consume(piece []byte) bool {
	s.c.BeginBatch()
	if err := s.handle(piece); err != nil && s.c.isLive() {
		s.c.InvalidPacket(err)
	}
	s.c.EndBatch()
	return s.c.isLive()
}

func (s *skippedPublish) handle(piece []byte) error {
	s.left -= len(piece)
	if s.skimmer != nil {
		p, err := s.skimmer.Feed(piece)
		if p != nil {
			err = s.refuse(p)
		}
		if err != nil {
			return err
		}
	}
	if err := s.throttle(len(piece)); err != nil || s.left > 0 {
		return err
	}

	code := noAnswer
	if s.c.version == mqtt.V5 {
		code = mqtt.QuotaExceeded // PUBACK has no code for the size
	}
	return s.c.in.answerPublish(&mqtt.Publish{QoS: s.qos, PacketID: s.packetID}, code)
}

// refuse registers the topic alias of p, and reports the message. That does not wait for the end
// of the packet, which a client on a slow link may never reach.
func (s *skippedPublish) refuse(p *mqtt.Publish) error {
	in := &s.c.in
	if err := s.header.Check(in.version); err != nil {
		return err
	}
	if p.QoS > in.policy.MaxQoS { // [MQTT-3.2.2-11]
		return in.policy.qosTooHigh()
	}
	name, err := in.topicOf(p)
	if err != nil {
		return err
	}

	in.env.stats.In.publish(p.QoS, 1, s.skimmer.PayloadSize())
	in.env.stats.Rejected[RejectedLarge].Add(1)
	in.count.Add(1)
	in.report(msgPublishRefused, s.fault(name))
	s.skimmer, s.qos, s.packetID = nil, p.QoS, p.PacketID
	return nil
}

func (s *skippedPublish) fault(name string) *mqtt.Error {
	e := &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "the message exceeds maxPacketSizeInByte, and was skipped", Skipped: true}
	key, maxSize := "maxPacketSizeInByte", s.c.m.opts.Limits.MaxPacket
	if s.size <= maxSize {
		e = &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "the message is too large for memoryLimit, and was skipped", Skipped: true}
		key, maxSize = "memoryLimit", s.limit
	}
	e.LogFields = []any{
		"topic", name, "size", s.size, "limit", maxSize, "key", key, "hint", "make the message smaller, or raise " + key,
	}
	return e
}

// throttle charges n bytes to the rate limit as they are read. They cost as much as they would in
// messages of the largest size, so a limit on the number of messages also limits the skipped bytes.
func (s *skippedPublish) throttle(n int) error {
	in := &s.c.in
	largest := limit.PublishCost(s.limit, in.policy.publishRate, in.policy.publishBytes)
	if !in.exceedsRate(time.Duration(float64(largest) * float64(n) / float64(s.limit))) {
		return nil
	}
	if !s.throttled {
		s.throttled = true
		in.env.stats.Throttled.Add(1)
	}
	return in.awaitRate()
}

// skipsUnstorable reports whether a message that the store has refused with err gets no answer.
func (in *receiver) skipsUnstorable(err error) bool {
	return in.version != mqtt.V5 && in.policy.lenient.SkipUnstorablePublishes &&
		(errors.Is(err, store.ErrTooLarge) || errors.Is(err, delayed.ErrTooLarge))
}

// listSkipped answers an UNSUBSCRIBE from topic.Skipped, if there is anything to list.
func (in *receiver) listSkipped(h mqtt.Header, body []byte) {
	in.mu.Lock()
	defer in.mu.Unlock()
	skipped := in.extra.get().refused
	if in.version == mqtt.V5 || len(skipped) == 0 {
		return
	}
	var p mqtt.Unsubscribe
	if p.Decode(in.version, h.Flags, body) != nil || string(p.Filters[0]) != topic.Skipped {
		return
	}

	list := &mqtt.Publish{Topic: []byte(topic.Skipped)}
	for id := range skipped.All() {
		list.Payload = binary.BigEndian.AppendUint16(list.Payload, id)
	}
	in.extra.edit().refused = nil
	in.sendPacketLocked(list)
}
