package rocketmq

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/nodelog"
)

// RocketMQ can lose all that it had while nodes run: somebody removes a broker's store, or puts yesterday's copy in its place. Nodes go on without a new start: they make the topics of the
// system again (missing.go), and write again what they know (renew.go, and package changelog).

// losses says of which losses the log tells already. The zero value is ready.
type losses struct {
	mu   sync.Mutex
	told map[*cluster.Broker]uint64 // the number of the connection over which the last one was seen
}

// dataLost is told that the broker of q has lost what was stored there, and has the log tell it once for each loss; messages is how many of q, as far as is known.
func (s *Store) dataLost(q *cluster.Queue, messages int64) {
	s.stats.WentBack.Add(1)
	conn := s.client.Generation(q.Broker.Addr(), remoting.LinkPull)
	l := &s.losses
	l.mu.Lock()
	if l.told == nil {
		l.told = map[*cluster.Broker]uint64{}
	}
	told := l.told[q.Broker] == conn
	l.told[q.Broker] = conn
	l.mu.Unlock()
	if told {
		return
	}
	s.opts.Logger.Warn("RocketMQ lost data that it had stored", "broker", q.Broker.Name, "topic", q.Name.Topic, "queue", q.Name.ID, "messages", messages,
		"hint", "sessions, retained messages and the names of topics are written again by the nodes that know them; messages that nobody had received are gone")
}

// newNodeLog returns a log that all nodes read, in these queues. o has what is special to it.
func (s *Store) newNodeLog(o nodelog.Options, names []cluster.QueueName) *nodelog.Log {
	o.Cluster, o.Registry, o.Logs, o.Producer, o.IDs, o.Truncated = s.cluster, s.registry, s.logs, s.producer, s.ids, s.dataLost
	return nodelog.New(o, names)
}
