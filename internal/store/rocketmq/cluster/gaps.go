package cluster

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A message contains the offset that it got when it was written. If the broker's index of the queue lacks messages,
// later ones have lower offsets there, and the broker's storeerror.log has "[BUG]logic queue order maybe wrong".
// DLedger brokers of 5.x lose messages in this way when they start after a crash (dledger5). A reader that trusted the
// offset in the message would skip others, and end up beyond the end.

// Positions of fields in a stored message of any version.
const (
	sizeAt        = 0
	queueOffsetAt = 20
	leastMessage  = queueOffsetAt + 8
)

// renumber writes the broker's offsets into the messages of an answer to a pull at offset, and returns by how much they
// differed. It leaves answers alone from which messages were filtered.
func renumber(res *remoting.PullResult, offset int64) (gap int64) {
	n := int64(0)
	eachOffset(res.Body, func([]byte) { n++ })
	if n != res.NextOffset-offset {
		return 0
	}
	eachOffset(res.Body, func(field []byte) {
		gap = max(gap, int64(binary.BigEndian.Uint64(field))-offset)
		binary.BigEndian.PutUint64(field, uint64(offset))
		offset++
	})
	return gap
}

// eachOffset calls f with the offset field of each whole message.
func eachOffset(body []byte, f func(field []byte)) {
	for len(body) >= leastMessage {
		size := int(int32(binary.BigEndian.Uint32(body[sizeAt:])))
		if size < leastMessage || size > len(body) {
			return
		}
		f(body[queueOffsetAt:leastMessage])
		body = body[size:]
	}
}

// noteGap logs that messages are missing, once for each queue.
func (c *Cluster) noteGap(q *Queue, gap int64) {
	if gap > 0 && !q.gap.Swap(true) {
		c.Log.Warn("RocketMQ's index of a queue lacks messages", "topic", q.Name.Topic, "broker", q.Name.Broker, "queue", q.Name.ID, "messages", gap,
			"hint", "see storeerror.log of the broker; with DLedger on RocketMQ 5, use a controller instead")
	}
}
