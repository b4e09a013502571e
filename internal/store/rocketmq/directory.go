package rocketmq

import (
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Clients lists the clients of all nodes; see store.Directory.
func (s *Store) Clients(q *store.ClientQuery) (found []store.ClientInfo, next string, err error) {
	return s.SessionLog().Clients(q)
}

// eachSubscription implements consume.Options.EachSubscription.
func (s *Store) eachSubscription(visit func(*store.Subscription) (more bool)) {
	// The error can be ignored, because the store stops if its local view of the session log fails.
	_ = s.SessionLog().EachSubscription(visit)
}

// HasRetainedLog reports whether any node has created the retained message log.
func (s *Store) HasRetainedLog() bool { return s.registry.HasRetainedLog() }

// BrokerState is the state of a RocketMQ broker as seen by this node.
type BrokerState struct {
	Name, Address string
	Unavailable   bool // the broker is not accepting messages, so they go to other brokers
	Full          bool // the broker's disk is full
}

// Brokers returns the masters that are registered with the name servers.
func (s *Store) Brokers() []BrokerState {
	masters := s.cluster.Masters()
	all := make([]BrokerState, 0, len(masters))
	for _, b := range masters {
		all = append(all, BrokerState{
			Name: b.Name, Address: b.Addr(), Unavailable: !b.MayWrite(),
			Full: s.opts.Problems.IsRaised(health.RocketMQDiskFull, b.Addr()),
		})
	}
	return all
}

var (
	_ store.Store        = (*Store)(nil)
	_ store.Directory    = (*Store)(nil)
	_ store.TopicChecker = (*Store)(nil)
)
