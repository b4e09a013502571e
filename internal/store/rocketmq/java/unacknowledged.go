package java

import (
	"context"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// maxRetries is the maximum number of unacknowledged messages that are redelivered to a client that
// moves here from a Java proxy. A Java proxy keeps up to 32 messages per session in flight, and
// treats them as consumed.
const maxRetries = 256

// FindUnacknowledged returns the positions of the messages that Java proxies sent to a client but
// that the client has not acknowledged. Java proxies store such messages in RetryTopic, and list
// them in the client's retry LMQ (org.apache.rocketmq.mqtt.cs.session.infly.RetryDriver). The
// store's Get method can read them. Timeouts and errors are handled as in FindMissed.
func (p *Proxies) FindUnacknowledged(client string) []store.Position {
	group, lmq, ok := lmqOf(client, "/retry/"+client)
	r := p.cluster.KnownTopic(p.opts.RetryTopic)
	if !ok || r == nil || p.opts.Dispatch == Never {
		return nil
	}
	return p.queryBrokers(client, groupByBroker(p.logs.LogsOf(r)),
		func(ctx context.Context, queues []*logical.Log) ([]store.Position, error) {
			return p.findUnacknowledgedOn(ctx, queues[0].Broker, group, lmq)
		})
}

// findUnacknowledgedOn implements FindUnacknowledged for one broker.
func (p *Proxies) findUnacknowledgedOn(ctx context.Context, b *cluster.Broker, group, lmq string) (found []store.Position, err error) {
	from, hasOffset, err := p.readOffset(ctx, b, group, lmq)
	if err != nil || !hasOffset {
		return nil, err
	}
	var more bool
	var mapErr error
	err = p.eachEntry(ctx, lmqRef{b, lmq}, from, from+maxRetries+1, func(_ int64, m *message.Message) error {
		q := p.logs.KnownLog(cluster.QueueName{Topic: string(m.Topic), Broker: b.Name, ID: m.QueueID}.Key())
		switch {
		case q == nil || mapErr != nil:
		case len(found) == maxRetries:
			more = true
		default:
			mapErr = p.logs.EnsureCurrent(ctx, q)
			if mapErr == nil {
				found = append(found, store.Position{Queue: q.Key, Offset: q.Offsets.Logical(m.QueueOffset)})
			}
		}
		return nil
	})
	if more {
		p.log.Warn("a client has too many unacknowledged messages on Java proxies", "sent", maxRetries,
			"hint", "the remaining messages are not redelivered")
	}
	if err == nil {
		err = mapErr
	}
	return found, err
}
