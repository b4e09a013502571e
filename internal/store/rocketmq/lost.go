package rocketmq

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
)

// RocketMQ can lose all of its data while nodes are running, for example when an operator deletes a
// broker's store or restores it from a backup. Nodes recover without a restart. They recreate the
// system topics (see cluster/missing.go) and rewrite the records that they know (see
// registry/renew.go and package changelog).

// losses tracks which data losses have already been logged. The zero value is ready to use.
type losses struct {
	mu sync.Mutex
	// Generation of the connection on which each broker's last loss was seen.
	logged map[*cluster.Broker]uint64
}

// dataLost is called when q's broker has lost stored data, and logs each loss once. messages is the
// number of messages that q is known to have lost.
func (s *Store) dataLost(q *cluster.Queue, messages int64) {
	s.stats.Truncations.Add(1)
	conn := s.client.Generation(q.Broker.Addr(), remoting.LinkPull)
	l := &s.losses
	l.mu.Lock()
	if l.logged == nil {
		l.logged = map[*cluster.Broker]uint64{}
	}
	logged := l.logged[q.Broker] == conn
	l.logged[q.Broker] = conn
	l.mu.Unlock()
	if logged {
		return
	}
	s.opts.Logger.Warn("RocketMQ lost data that it had stored", "broker", q.Broker.Name, "topic", q.Name.Topic,
		"queue", q.Name.ID, "messages", messages,
		"hint", "nodes rewrite the sessions, retained messages and topic names that they know; undelivered messages are lost")
}

// newNodeLog creates a shared log with the given queues. o holds only the options that are specific
// to that log.
func (s *Store) newNodeLog(o nodelog.Options, names []cluster.QueueName) *nodelog.Log {
	o.Cluster, o.Registry, o.Logs, o.Producer, o.IDs, o.Truncated = s.cluster, s.registry, s.logs, s.producer, s.ids, s.dataLost
	return nodelog.New(o, names)
}
