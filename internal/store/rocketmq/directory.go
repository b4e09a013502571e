package rocketmq

import (
	"cmp"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
)

// Clients lists the clients of all nodes; see store.Directory.
func (s *Store) Clients(q *store.ClientQuery) (found []store.Known, next string, err error) {
	if l := s.SharedLog(); l != nil {
		return l.Clients(q)
	}
	return nil, "", nil
}

// eachSubscription is consume.Options.EachSubscription.
func (s *Store) eachSubscription(visit func(*store.Subscription) (more bool)) {
	if l := s.SharedLog(); l != nil {
		_ = l.EachSubscription(visit) // a view that fails ends the store
	}
}

// CompareClients orders client ids as Clients does.
func (s *Store) CompareClients(a, b string) int { return cmp.Compare(a, b) }

// Nodes lists the other nodes that live, as far as this one knows.
func (s *Store) Nodes() []changelog.Node {
	if l := s.SharedLog(); l != nil {
		return l.Nodes()
	}
	return nil
}

// BrokerState is what this node knows of a RocketMQ broker.
type BrokerState struct {
	Name, Address string
	Away          bool // it takes no messages: they go to other brokers
	Full          bool // its disk is full
}

// Brokers lists the masters that are registered at the name servers.
func (s *Store) Brokers() []BrokerState {
	masters := s.cluster.Masters()
	all := make([]BrokerState, 0, len(masters))
	for _, b := range masters {
		all = append(all, BrokerState{Name: b.Name, Address: b.Addr(), Away: b.HasFailed(), Full: s.opts.Troubles.HasFullDisk(b.Addr())})
	}
	return all
}

var (
	_ store.Store     = (*Store)(nil)
	_ store.Directory = (*Store)(nil)
)
