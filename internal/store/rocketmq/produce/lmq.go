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

// Brokers of version 5.5 with enableLmqQuota=true keep at most maxLmqConsumeQueueNum LMQs. They
// reject a message that would create another one, without saying which LMQ is new. Storing the
// message matters more than creating the LMQ, so the producer asks which of the message's LMQs
// already exist and resends the message with only those.
//
// For example, if a message lists %LMQ%t%new% and %LMQ%t%#% and the broker has only the latter,
// Java proxy clients that subscribe to t/# still receive the message.

const lmqQueryTimeout = time.Second // timeout for checking whether one LMQ exists

// resendToExistingLMQs resends message i with only those LMQs that already exist on the broker. It
// blocks on network requests.
func (w *unbatched) resendToExistingLMQs(i int) {
	one, b := &w.list[i], w.o.Log.Broker
	has := func(name string) (bool, error) { return w.o.producer.hasLMQ(b, name) }
	// The broker rejected LMQs that existed a moment ago, so drop all of them.
	one.lmqRetries++
	if one.lmqRetries > 1 {
		has = func(string) (bool, error) { return false, nil }
	}
	entry, _, err := message.DecodeBatchEntry(w.b.raw(i))
	left := 0
	if err == nil {
		one.props, left, err = codec.FilterLMQs(entry.Properties, has)
	}
	if err != nil {
		w.handleResponse(i, remoting.SendResult{}, fmt.Errorf("check the LMQs of a message: %w: %w", remoting.ErrNotSent, err))
		return
	}
	w.o.producer.stats.LMQLeftOut.Add(int64(left))
	w.o.producer.cluster.Log.Warn("broker's LMQ quota is exhausted; Java proxy clients will miss messages", "broker", b.Name,
		"hint", "raise maxLmqConsumeQueueNum in its broker.conf")
	w.send(i)
}

// hasLMQ asks a broker whether an LMQ exists.
func (p *Producer) hasLMQ(b *cluster.Broker, name string) (bool, error) {
	ctx, cancel := context.WithTimeout(p.cluster.Context, lmqQueryTimeout)
	defer cancel()
	end, err := p.cluster.Client.MaxOffset(ctx, b.Addr(), name, 0)
	if err != nil && cluster.IsDenied(err) {
		return false, nil
	}
	return end > 0, err
}
