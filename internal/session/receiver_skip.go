package session

import (
	"errors"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Many libraries resend an unacknowledged message after every reconnect, so a client that is
// disconnected at once for a message's size never gets past it. The message is skipped instead.
// MQTT 5 gets a reason code. MQTT 3 gets no answer, because any acknowledgment would say that the
// message is stored. The client may wait for one forever, so its connection is closed after the
// messages that follow have had their turn.

// skipGrace is how long an MQTT 3 connection is served after a message was left unanswered.
const skipGrace = 5 * time.Second

// dropRemedy ends the loop of an MQTT 3 client that resends a skipped message.
const dropRemedy = "set a lower maxPayloadSize, so that such messages are acknowledged and dropped"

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
	answer    mqtt.ReasonCode
	throttled bool
}

// Skip implements server.Skipper.
func (c *Client) Skip(h mqtt.Header, size, limit int) (consume func(piece []byte) bool) {
	if !c.isLive() {
		return nil
	}
	c.in.setSkipping(true)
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

	s.c.in.setSkipping(false)
	return s.c.in.answerPublish(&mqtt.Publish{QoS: s.qos, PacketID: s.packetID}, s.answer)
}

func (in *receiver) setSkipping(isSkipping bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	in.extra.edit().isSkipping = isSkipping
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

	payload, limits := s.skimmer.PayloadSize(), &in.env.opts.Limits
	in.env.stats.In.publish(p.QoS, 1, payload)
	in.count.Add(1)
	s.skimmer, s.qos, s.packetID = nil, p.QoS, p.PacketID
	switch {
	case in.env.opts.Policy.exceedsPayload(payload):
		s.answer = in.dropLargePayload(name, payload)
		return in.clearAfterDrop(p, name)
	case limits.ClosesAboveMaxPacket && s.size > limits.MaxPacket:
		e := s.fault(name)
		e.Code, e.Reason, e.Skipped = mqtt.PacketTooLarge, "the packet is too large", false
		return e
	case in.version == mqtt.V5:
		s.answer = mqtt.QuotaExceeded // PUBACK has no code for the size
	default:
		s.answer = noAnswer
	}
	in.env.stats.Rejected[RejectedLarge].Add(1)
	in.report(msgPublishRefused, s.fault(name))
	if p.QoS == 0 {
		return in.clearAfterDrop(p, name)
	}
	return nil
}

func (s *skippedPublish) fault(name string) *mqtt.Error {
	e := &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "the message exceeds maxPacketSizeInByte, and was skipped", Skipped: true}
	key, maxSize := "maxPacketSizeInByte", s.c.m.opts.Limits.MaxPacket
	if s.size <= maxSize {
		e = &mqtt.Error{Code: mqtt.QuotaExceeded, Reason: "the message is too large for memoryLimit, and was skipped", Skipped: true}
		key, maxSize = "memoryLimit", s.limit
	}
	hint := "make the message smaller, or raise " + key
	if s.c.version != mqtt.V5 && s.qos > 0 {
		hint = "the client may resend it forever; raise " + key + ", or " + dropRemedy
	}
	e.LogFields = []any{"topic", name, "size", s.size, "limit", maxSize, "key", key, "hint", hint}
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
	return in.version != mqtt.V5 && (errors.Is(err, store.ErrTooLarge) || errors.Is(err, delayed.ErrTooLarge))
}

// closeAfterSkipLocked is called for each message that gets no answer.
func (in *receiver) closeAfterSkipLocked() {
	if extra := in.extra.edit(); !extra.hasSkipped {
		extra.hasSkipped = true
		time.AfterFunc(skipGrace, in.skipGraceExpired)
	}
}

func (in *receiver) skipGraceExpired() {
	in.mu.Lock()
	defer in.mu.Unlock()
	switch {
	case !in.isLive():
	case in.extra.get().isSkipping: // on a slow link, nothing would ever get past a second one
		time.AfterFunc(skipGrace, in.skipGraceExpired)
	default:
		in.endLocked(mqtt.PacketTooLarge, "a message was too large, and MQTT 3 cannot refuse it")
	}
}
