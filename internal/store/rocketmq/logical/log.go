package logical

import (
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Log is a queue together with the state that its readers share.
type Log struct {
	*cluster.Queue
	Offsets Offsets // mapping between broker offsets and logical offsets
	resends resends // see late.go
	ends    endQueries
	start   atomic.Pointer[start] // nil until Locate needs it
}

// LogOf returns the Log of a queue.
func (l *Logs) LogOf(q *cluster.Queue) *Log {
	if l := l.queues.Find(q.Number); l != nil {
		return l
	}
	return l.queues.Add(q.Number, func() *Log { return &Log{Queue: q} })
}

// KnownLog returns the Log of the queue with the given key, or nil if no route has listed the
// queue.
func (l *Logs) KnownLog(key store.Queue) *Log {
	if q := l.cluster.FindQueue(key); q != nil {
		return l.LogOf(q)
	}
	return nil
}

// LogsOf returns the Logs of all queues of a topic.
func (l *Logs) LogsOf(r *cluster.Topic) []*Log {
	all := make([]*Log, 0, len(r.Queues()))
	for _, q := range r.Queues() {
		all = append(all, l.LogOf(q))
	}
	return all
}
