package rocketmq

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// QueuesQoS0 implements store.Log. It stays true once any node has had Options.Queued, so that a
// node without that option strands no message that is already waiting.
func (s *Store) QueuesQoS0() bool { return !s.opts.Queued.IsEmpty() || s.hasQueuedKey() }

func (s *Store) hasQueuedKey() bool {
	found, _ := s.Load(store.QueuedKey) // a view that has failed also fails the caller's next step
	return found != nil
}

// announceQueuing stores the hidden session store.QueuedKey if it is missing. If that fails, the
// next call tries again.
func (s *Store) announceQueuing() {
	if !s.opts.Queued.IsEmpty() && !s.hasQueuedKey() {
		s.Change(&store.Change{Kind: store.Connect, Client: store.QueuedKey}, nil, 0)
		s.Change(&store.Change{Kind: store.Detach, Client: store.QueuedKey}, nil, 0)
	}
}
