package rocketmq

import "github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"

// queuesOf returns the number of queues per broker for a topic that this node creates.
func (s *Store) queuesOf(topic string) int32 {
	switch topic {
	case s.opts.Prefix.Registry():
		return 1
	case s.opts.Prefix.Sessions(), s.opts.Prefix.Retained():
		return registry.LogQueuesPerBroker
	}
	return s.opts.TopicQueues
}
