package rocketmq

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
)

// Append sends m to the RocketMQ queue that its topic maps to; see store.Store. The message is
// copied only once, when it is encoded directly into the queue's current batch.
//
// Append blocks, with no timeout, while that batch is full or MaxPendingBytes is reached. For a new
// topic, it may also block for up to QueueFailover while it looks up the queue. A QoS 0 message
// completes as soon as it is queued. If RocketMQ then does not accept the message, it is dropped
// and counted.
func (s *Store) Append(m *store.Message, done store.Completion, token uint64) {
	s.appendTo(nil, m, done, token)
}

// NewSequence implements store.Delays.
func (s *Store) NewSequence() store.AppendFunc {
	seq := new(sessions.Sequence)
	return func(m *store.Message, done store.Completion, token uint64) { s.appendTo(seq, m, done, token) }
}

// appendTo implements Append. seq is nil unless m is a delayed message.
func (s *Store) appendTo(seq *sessions.Sequence, m *store.Message, done store.Completion, token uint64) {
	g := s.producer
	var r produce.Recorder // nil unless the message is retained
	if m.Retain && s.Messages != nil {
		admitted, err := s.Admit(m)
		if err != nil {
			g.Refuse(m, done, token, err)
			return
		}
		r = admitted
	}

	limit := s.opts.MaxMessageBytes
	if store.IsReservedTopic(m.Topic) { // a carrier's payload includes a topic and properties
		limit += codec.MaxProperties
	}
	switch {
	case m.Will && m.Client != "":
		s.AppendWill(seq, m, r, done, token)
	case len(m.Payload) > limit:
		produce.ForgetRecord(r)
		g.Refuse(m, done, token, fmt.Errorf("publish to %.200q: payload of %d bytes, the limit is %d: %w",
			m.Topic, len(m.Payload), limit, store.ErrTooLarge))
	case m.Client != "":
		s.AppendQoS2(m, r, done, token)
		s.noteAppended(m)
	default:
		g.Append(m, r, done, token)
		s.noteAppended(m)
	}
}

// CheckWill implements store.WillChecker. A will is small, but its properties can grow sixfold when
// they are encoded. The producer's encoder is not used, because it would also assign LMQs.
func (s *Store) CheckWill(m *store.Message) error {
	e := codec.Encoder{TagRules: s.opts.TagRules, Apsara: s.opts.Apsara, Queued: s.opts.Queued}
	if _, err := e.Encode(m, s.node, []byte(codec.WillKey("", 0))); err != nil {
		return err
	}
	return s.CheckTopic(m.Topic)
}

// ObserveUnconsumed makes Append call observe for each message that will not reach the sink,
// because this node does not consume its topic. The call comes before RocketMQ has answered, and
// must not block or keep the message. Wills and delayed messages are omitted, because several nodes
// may append the same one. ObserveUnconsumed must be called before the first Append.
func (s *Store) ObserveUnconsumed(observe func(*store.Message)) { s.unconsumed = observe }

func (s *Store) noteAppended(m *store.Message) {
	if s.unconsumed == nil {
		return
	}
	if t := s.registry.KnownTopicOf(m.Topic); t != nil && !s.Consumes(t.Name) {
		s.unconsumed(m)
	}
}

// Consumes reports whether this node consumes a RocketMQ topic.
func (s *Store) Consumes(topic string) bool { return s.source.IsTailing(topic) }

// ReadDelays lists the queues in which live delivery is failing or behind.
func (s *Store) ReadDelays() []store.ReadDelay { return s.source.ReadDelays() }
