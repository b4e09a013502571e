package queuelog

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Log is a queue with what its readers know of it.
type Log struct {
	*cluster.Queue
	Offsets Offsets // what its offsets mean
	resends resends // see late.go
	ends    ends
}

// LogOf returns the log of a queue.
func (l *Logs) LogOf(q *cluster.Queue) *Log {
	if l := l.queues.Find(q.Number); l != nil {
		return l
	}
	return l.queues.Add(q.Number, func() *Log { return &Log{Queue: q} })
}

// KnownLog returns the log of the queue with this key; nil: no route has named it.
func (l *Logs) KnownLog(key store.Queue) *Log {
	if q := l.cluster.FindQueue(key); q != nil {
		return l.LogOf(q)
	}
	return nil
}

// LogsOf returns the logs of a topic's queues.
func (l *Logs) LogsOf(r *cluster.Topic) []*Log {
	all := make([]*Log, 0, len(r.Queues()))
	for _, q := range r.Queues() {
		all = append(all, l.LogOf(q))
	}
	return all
}
