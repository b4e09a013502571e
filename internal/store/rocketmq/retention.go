package rocketmq

import "time"

// ShortestRetention returns how long all brokers keep a message, as far as it is known.
func (s *Store) ShortestRetention() time.Duration { return s.registry.ShortestRetention() }
