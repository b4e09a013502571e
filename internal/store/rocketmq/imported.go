package rocketmq

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
)

// SetRetained implements store.Retained. Retained messages must be enabled.
//
// A record in the retained message log needs the position of a stored message. That message is a
// carrier, so neither subscribers nor the consumers of m's RocketMQ topic receive it.
func (s *Store) SetRetained(m *store.Message, done store.Completion, token uint64) {
	wrapped := carrier.Wrap(store.ReservedLevel+"/retained", carrier.Delivery{QoS: m.QoS, Retain: true}, m)
	if err := s.CheckTopic(m.Topic); err != nil {
		s.producer.Refuse(wrapped, done, token, err)
		return
	}
	record, err := s.Admit(m)
	if err != nil {
		s.producer.Refuse(wrapped, done, token, err)
		return
	}
	s.producer.Append(wrapped, record, done, token)
}
