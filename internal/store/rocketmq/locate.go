package rocketmq

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// Location identifies a message in the terms that RocketMQ's own tools use.
type Location struct {
	Topic, Broker string
	Queue         int32
	Offset        int64
}

// Locate returns the RocketMQ location of a position. It returns false if this node does not know
// the queue.
func (s *Store) Locate(at store.Position) (Location, bool) {
	q := s.logs.KnownLog(at.Queue)
	if q == nil {
		return Location{}, false
	}
	return Location{q.Name.Topic, q.Name.Broker, q.Name.ID, q.Offsets.Broker(at.Offset)}, true
}
