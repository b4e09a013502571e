package nodelog

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// outages has the log tell once that a log cannot be read, or written to, on a broker, however many queues it has there. The zero value is ready.
type outages struct {
	mu     sync.Mutex
	queues map[outage]int // that do not answer
}

// outage is what is told once. The parts of replaced brokers are in topics of their own.
type outage struct {
	topic, broker string
	writing       bool
}

// noteOutage is told of a queue that does not answer any more, and reports whether it is the first.
func (o *outages) noteOutage(q *cluster.Queue, writing bool) (first bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.queues == nil {
		o.queues = map[outage]int{}
	}
	of := outage{q.Name.Topic, q.Name.Broker, writing}
	o.queues[of]++
	return o.queues[of] == 1
}

// end is told that it answers again.
func (o *outages) end(q *cluster.Queue, writing bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	of := outage{q.Name.Topic, q.Name.Broker, writing}
	if o.queues[of]--; o.queues[of] <= 0 {
		delete(o.queues, of)
	}
}
