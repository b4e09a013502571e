package tools

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// source says where pub takes its payloads from.
type source byte

const (
	noSource source = iota
	fromArgument
	fromFile
	fromLines
	fromStdin
	fromNothing
)

// publisher is the handler of pub.
type publisher struct {
	*session
	template mqtt.Publish
	err      error // the first failure, which is reported after the session has ended cleanly
	// oversized is the failure for a message that exceeds the broker's size limit. It replaces err.
	oversized error
	scratch   []byte // reused by exceeds
}

func publish(ctx context.Context, o *options) error {
	payload, err := o.readPayload()
	if err != nil {
		return err
	}
	if o.source == noSource || o.publishTopic() == "" {
		if o.Mosquitto {
			o.print(help(pub, true))
		}
		return badArgument("Both topic and message must be supplied.\n")
	}
	s, err := newSession(o)
	if err != nil {
		return err
	}
	p := &publisher{session: s, template: o.publishPacket()}
	s.handler = p
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	payloads := o.lines()
	if o.source != fromLines {
		payloads = o.repeated(ctx, payload)
		if o.Mosquitto {
			// mosquitto_pub repeats a message after the previous one is acknowledged
			s.maxInFlight = 1
		}
	}
	input := make(chan func())
	s.input = input
	// not awaited, because reading standard input cannot be canceled
	go p.feed(ctx, payloads, input)
	err = s.run(ctx, func(err error) bool {
		return o.Mosquitto && o.source == fromLines && s.everOnline && isConnectionLoss(err)
	})
	if p.oversized != nil { // a broker that disconnects has given its own reason
		return cmp.Or(err, p.oversized)
	}
	return cmp.Or(p.err, err)
}

// publishTopic returns the value of the last -t, or an empty string.
func (o *options) publishTopic() string {
	if len(o.topics) == 0 {
		return ""
	}
	return o.topics[len(o.topics)-1]
}

func (o *options) publishPacket() mqtt.Publish {
	p := o.propertiesOf("publish")
	f := p.forwarded()
	return mqtt.Publish{
		Topic: []byte(o.publishTopic()), QoS: byte(o.qos), Retain: o.retain,
		HasMessageExpiry: p.has("message-expiry-interval"), MessageExpiry: p.number("message-expiry-interval", 0),
		TopicAlias: uint16(p.number("topic-alias", 0)), HasPayloadFormat: f.HasPayloadFormat, PayloadFormat: f.PayloadFormat,
		ContentType: f.ContentType, ResponseTopic: f.ResponseTopic, CorrelationData: f.CorrelationData, User: f.User,
	}
}

// repeated returns an iterator over the repetitions of a payload.
func (o *options) repeated(ctx context.Context, payload []byte) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for i := range o.repeat {
			if i > 0 && o.repeatDelay > 0 && !syncutil.Sleep(ctx, o.repeatDelay) {
				return
			}
			if !yield(payload, nil) {
				return
			}
		}
	}
}

// feed hands the payloads to the session's goroutine, and then tells it to finish.
func (p *publisher) feed(ctx context.Context, payloads iter.Seq2[[]byte, error], input chan<- func()) {
	hand := func(f func()) bool {
		select {
		case input <- f:
			return true
		case <-ctx.Done():
			return false
		}
	}
	for payload, err := range payloads {
		if !hand(func() { p.add(payload, err) }) {
			return
		}
	}
	hand(func() { p.finishing = true })
}

// fail stops publishing. The messages in flight are still completed.
func (p *publisher) fail(err error) {
	p.err, p.finishing = cmp.Or(p.err, err), true
}

func (p *publisher) add(payload []byte, err error) {
	m := p.template
	m.Payload = payload
	// mosquitto_pub drops the flag, but the subcommand lets the broker report the problem.
	if available := p.connack.RetainAvailable; p.Mosquitto && available != nil && !*available {
		m.Retain = false
	}
	err = cmp.Or(err, p.checkLimits(&m))
	if err != nil {
		p.fail(err)
		return
	}
	p.queued = append(p.queued, &m)
	// The message is still sent, so that the broker's operator learns of it too. Scripts for
	// mosquitto_pub expect no error for a QoS 0 message unless the broker disconnects.
	mayFail := m.QoS > 0 || !p.Mosquitto
	if limit := p.connack.MaximumPacketSize; mayFail && limit != nil && p.exceeds(&m, int(*limit)) {
		p.failOversized(&m, *limit)
	}
}

// exceeds reports whether the packet for m has more than limit bytes.
func (p *publisher) exceeds(m *mqtt.Publish, limit int) bool {
	header := *m
	header.Payload = nil
	if m.TopicAlias != 0 && p.aliasSent {
		header.Topic = nil
	}
	p.scratch = header.Append(p.scratch[:0], p.version)
	h, _, _ := mqtt.ParseHeader(p.scratch)
	h.Length += len(m.Payload)
	return h.PacketSize() > limit
}

// failOversized stops publishing, also in mosquitto's dialect, which ignores other refusals.
func (p *publisher) failOversized(m *mqtt.Publish, limit uint32) {
	cause := fmt.Errorf("the message of %d bytes is too large for the broker: its packets may have at most %d bytes", len(m.Payload), limit)
	p.oversized = cmp.Or[error](p.oversized, &failure{status: exitNotConnected, cause: cause, explain: true})
	p.finishing = true
}

// checkLimits returns an error if the protocol or the broker does not allow m.
func (p *publisher) checkLimits(m *mqtt.Publish) error {
	if limit := p.connack.MaximumQoS; limit != nil && m.QoS > *limit { // [MQTT-3.2.2-11]
		return &failure{
			stderr: "Error: Message QoS not supported on broker, try a lower QoS.\n",
			cause:  fmt.Errorf("the broker's maximum QoS is %d", *limit),
		}
	}
	if len(m.Payload) <= mqtt.MaxLength/2 {
		return nil
	}
	header := *m
	header.Payload = nil
	if len(header.Append(nil, p.version))+len(m.Payload) > mqtt.MaxLength {
		return badSetup("", errTooLarge)
	}
	return nil
}

// wantsMessages returns false, so that the messages of a resumed session wait for a subscriber.
func (*publisher) wantsMessages() bool { return false }

func (*publisher) connected()                    {}
func (*publisher) subscribed(*mqtt.Suback) error { return nil }
func (*publisher) received(*message) error       { return nil }

func (p *publisher) published(m *mqtt.Publish, ack *mqtt.Ack) error {
	switch {
	case ack.Code >= mqtt.UnspecifiedError:
		p.warn("Warning: Publish %d failed: %s.\n", ack.PacketID, reasonText(ack.Code))
		if !p.Mosquitto {
			p.fail(&client.Refusal{What: "the broker rejected the message", Code: ack.Code, Reason: ack.Reason})
		} else if ack.Reason != "" {
			p.warn("%s\n", ack.Reason)
		}
	case p.place:
		if _, err := p.Stdout.Write(p.escape(position(ack.User))); err != nil {
			p.fail(err)
		}
	}
	return nil
}

// position returns the line that --place prints.
func position(properties []mqtt.UserProperty) []byte {
	var parts []string
	for _, p := range properties {
		parts = append(parts, string(p.Key)+"="+string(p.Value))
	}
	return []byte(cmp.Or(strings.Join(parts, " "), "place=not reported by this broker") + "\n")
}
