package rocketmq

import "time"

// ShortestRetention returns the lowest fileReservedTime among the brokers, as far as it is known.
func (s *Store) ShortestRetention() time.Duration { return s.registry.ShortestRetention() }
