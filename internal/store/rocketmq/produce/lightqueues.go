package produce

import (
	"context"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Brokers of 5.5 with enableLmqQuota=true keep at most maxLmqConsumeQueueNum light queues. They refuse a message that
// would make one more, and do not say which queue is too many. The message matters more than the queue. So the producer
// asks which of its light queues the broker has, and sends it for these.
//
// Example: a message names %LMQ%t%new% and %LMQ%t%#%, and the broker has only the second one. Then clients of Java
// proxies that subscribe to t/# get the message.

const lmqAskPatient = time.Second // to ask whether a broker has one light queue

// sendWithin sends message i again, for the light queues that the broker has. It waits for the network.
func (w *unbatched) sendWithin(i int) {
	one, b := &w.list[i], w.o.Log.Broker
	has := func(name string) (bool, error) { return w.o.producer.hasLMQ(b, name) }
	if one.limits++; one.limits > 1 { // the broker had the remaining queues a moment ago, and now has not
		has = func(string) (bool, error) { return false, nil }
	}
	entry, _, err := message.DecodeBatchEntry(w.b.raw(i))
	left := 0
	if err == nil {
		one.props, left, err = codec.LimitLightQueues(entry.Properties, has)
	}
	if err != nil {
		w.answered(i, remoting.SendResult{}, fmt.Errorf("light queues of a message: %w: %w", remoting.ErrNotSent, err))
		return
	}
	w.o.producer.stats.LMQLeftOut.Add(int64(left))
	w.o.producer.cluster.Log.Warn("a broker makes no more light queues: clients of Java proxies miss messages", "broker", b.Name,
		"hint", "raise maxLmqConsumeQueueNum in its broker.conf")
	w.send(i)
}

// hasLMQ asks a broker whether it has a light queue.
func (p *Producer) hasLMQ(b *cluster.Broker, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(p.cluster.Context, lmqAskPatient)
	defer cancel()
	end, err := p.cluster.Client.MaxOffset(ctx, b.Addr(), name, 0)
	if err != nil && cluster.IsDenied(err) {
		return false, nil
	}
	return end > 0, err
}
