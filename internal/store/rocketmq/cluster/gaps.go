package cluster

import (
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
)

// A stored message contains the queue offset that it was assigned when it was written. If the
// broker's consume queue lacks some messages, later messages are served at offsets that are lower
// than the ones stored in them, and the broker's storeerror.log shows "[BUG]logic queue order maybe
// wrong". DLedger brokers of version 5.x lose messages this way when they restart after a crash
// (see dledger5). A reader that trusted the offset inside the message would skip other messages and
// eventually read past the end of the queue.

// Byte offsets of fields in a stored message. They are the same in all format versions.
const (
	sizeAt         = 0
	queueOffsetAt  = 20
	minMessageSize = queueOffsetAt + 8
)

// renumber overwrites the offset inside each message of a pull response with the offset at which
// the broker served the message, and returns the largest difference between the two. The second
// argument is the offset of the pull request. Responses from which the broker filtered out messages
// are left unchanged.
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

// eachOffset calls f with the queue offset field of each complete message in body.
func eachOffset(body []byte, f func(field []byte)) {
	for len(body) >= minMessageSize {
		size := int(int32(binary.BigEndian.Uint32(body[sizeAt:])))
		if size < minMessageSize || size > len(body) {
			return
		}
		f(body[queueOffsetAt:minMessageSize])
		body = body[size:]
	}
}

// noteGap logs, once per queue, that messages are missing.
func (c *Cluster) noteGap(q *Queue, gap int64) {
	if gap > 0 && !q.warnedGap.Swap(true) {
		c.Log.Warn("messages are missing from a RocketMQ consume queue", "topic", q.Name.Topic, "broker", q.Name.Broker,
			"queue", q.Name.ID, "messages", gap,
			"hint", "see the broker's storeerror.log; with DLedger on RocketMQ 5, use a controller instead")
	}
}
