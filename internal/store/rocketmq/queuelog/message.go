package queuelog

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Message is a message of a queue, decoded.
type Message struct {
	codec.Decoded       // with Bad it has only StoredAt
	Bad           bool  // no client can ever get the message
	Offset        int64 // RocketMQ's, in the queue
	Place         int64 // in the broker's log of all queues
}

// decodeAll decodes the messages in the answer to a pull. An error tells that the answer is damaged behind them.
func decodeAll(body []byte, d *codec.Decoder) (all []Message, err error) {
	err = cluster.EachMessage(body, func(m *message.Message) error {
		decoded, bad := d.Decode(m)
		decoded.StoredAt = m.StoreTimestamp
		all = append(all, Message{Decoded: decoded, Bad: bad != nil, Offset: m.QueueOffset, Place: m.PhysicalOffset})
		return nil
	})
	return all, err
}
