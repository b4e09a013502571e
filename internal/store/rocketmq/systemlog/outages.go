package systemlog

import (
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// outages makes sure that a read or write outage is logged once per broker, regardless of how many
// queues the log has there. The zero value is ready to use.
type outages struct {
	mu     sync.Mutex
	queues map[outage]int // number of failing queues in each outage
}

// outage identifies an outage that is logged once. It includes the topic, because the queues of
// replaced brokers are in separate topics.
type outage struct {
	topic, broker string
	writing       bool
}

// noteOutage records that a queue has started to fail, and reports whether it is the first queue of
// its outage.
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

// end records that a queue has recovered.
func (o *outages) end(q *cluster.Queue, writing bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	of := outage{q.Name.Topic, q.Name.Broker, writing}
	o.queues[of]--
	if o.queues[of] <= 0 {
		delete(o.queues, of)
	}
}

// AddOutages adds the brokers on which the log cannot be written, or could not be read to its end.
func (l *Log) AddOutages(failing map[*cluster.Broker]error) {
	for _, q := range l.Queues {
		if b, err := q.Reader.outage(); err != nil {
			failing[b] = err
		}
		if err := q.Writer.Outage(); err != nil {
			failing[q.Current().Broker] = err
		}
	}
}
