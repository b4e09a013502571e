package java

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// retryMost is how many messages a client that comes from a Java proxy is sent again; a Java proxy has 32 of a session under way that count as read.
const retryMost = 256

// FindUnacknowledged returns where the messages are that Java proxies have sent to a client, and it has not acknowledged. Java proxies put them into RetryTopic, and a light
// queue of the client tells which are its own (org.apache.rocketmq.mqtt.cs.session.infly.RetryDriver). The store's Get returns them. Otherwise it is as FindMissed.
func (p *Proxies) FindUnacknowledged(client string) []store.Position {
	group, lmq, ok := lightQueueOf(client, "/retry/"+client)
	r := p.cluster.KnownTopic(p.opts.RetryTopic)
	if !ok || r == nil || p.opts.Dispatch == Never {
		return nil
	}
	return p.askBrokers(client, groupByBroker(p.logs.LogsOf(r)), func(ctx context.Context, queues []*queuelog.Log) ([]store.Position, error) {
		return p.findUnacknowledgedOn(ctx, queues[0].Broker, group, lmq)
	})
}

// findUnacknowledgedOn is FindUnacknowledged of one broker.
func (p *Proxies) findUnacknowledgedOn(ctx context.Context, b *cluster.Broker, group, lmq string) (found []store.Position, err error) {
	from, any, err := p.readOffset(ctx, b, group, lmq)
	if err != nil || !any {
		return nil, err
	}
	var more bool
	var settled error
	err = p.eachEntry(ctx, lightQueue{b, lmq}, from, from+retryMost+1, func(_ int64, m *message.Message) error {
		q := p.logs.KnownLog(cluster.QueueName{Topic: string(m.Topic), Broker: b.Name, ID: m.QueueID}.Key())
		switch {
		case q == nil || settled != nil:
		case len(found) == retryMost:
			more = true
		default:
			if settled = p.logs.EnsureCurrent(ctx, q); settled == nil {
				found = append(found, store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)})
			}
		}
		return nil
	})
	if more {
		p.log.Warn("a client has very many unacknowledged messages at Java proxies", "sent", retryMost, "hint", "it is not sent the rest of them")
	}
	if err == nil {
		err = settled
	}
	return found, err
}
