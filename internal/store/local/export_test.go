package local

import "github.com/rocketmqtt/rocketmqtt/internal/store"

// RaiseFloor stores the floor that version 0.3 chose when all kept messages were in flight.
func (s *Store) RaiseFloor() error {
	k := *s.kept.Load()
	k.floor = k.first
	s.topics.kept.Trim(map[store.Queue]int64{0: k.floor})
	return s.view.commitLogStart(&k)
}
