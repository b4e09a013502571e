package rocketmq

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/systemlog"
)

// RocketMQ can lose all of its data while nodes are running, for example when an operator deletes a
// broker's store or restores it from a backup. Nodes recover without a restart. They recreate the
// system topics (see cluster/missing.go) and rewrite the records from their local state (see
// registry/renew.go and package sessionlog).

// losses tracks which data losses have already been logged. The zero value is ready to use.
type losses struct {
	mu sync.Mutex
	// For each broker, the generation of the pull connection on which data loss was last detected.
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

// newSystemLog creates a log that all nodes share and that consists of the given queues. The caller
// sets only the log-specific options in o.
func (s *Store) newSystemLog(o systemlog.Options, names []cluster.QueueName) *systemlog.Log {
	o.Cluster, o.Registry, o.Logs, o.Producer, o.IDs, o.Truncated = s.cluster, s.registry, s.logs, s.producer, s.ids, s.dataLost
	l := systemlog.New(o, names)
	s.systemLogs = append(s.systemLogs, l)
	return l
}

// outages returns a problem for each broker because of which this node refuses or delays clients.
func (s *Store) outages() []health.Problem {
	failing := map[*cluster.Broker]error{}
	for _, l := range s.systemLogs {
		l.AddOutages(failing)
	}
	return s.cluster.Outages(failing)
}
