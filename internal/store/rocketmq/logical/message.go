package logical

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

// Message is a decoded message from a queue.
type Message struct {
	codec.Decoded        // only StoredAt is set if Undeliverable is not nil
	Undeliverable  error // why the message can never be delivered to a client
	Offset         int64 // broker offset within the queue
	PhysicalOffset int64 // offset in the broker's commit log, which all queues share
}

// decodeAll decodes the messages in a pull response. An error means that the response is corrupt
// after the returned messages.
func decodeAll(body []byte, d *codec.Decoder) (all []Message, err error) {
	err = cluster.EachMessage(body, func(m *message.Message) error {
		decoded, bad := d.Decode(m)
		decoded.StoredAt = m.StoreTimestamp
		all = append(all, Message{Decoded: decoded, Undeliverable: bad, Offset: m.QueueOffset, PhysicalOffset: m.PhysicalOffset})
		return nil
	})
	return all, err
}
