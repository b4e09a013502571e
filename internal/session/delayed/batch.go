package delayed

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The functions in this file split messages, which are sorted by due time, into batches. The
// messages of a batch can be in flight together without overtaking one another.

// splitEmbedded is for the embedded log, which keeps the order within each QoS. A batch ends where
// the QoS of a topic or a publisher changes.
func splitEmbedded(page []*store.Delayed) (batches [][]*store.Delayed) {
	topics, publishers, begin := map[string]byte{}, map[string]byte{}, 0
	for i, d := range page {
		bit := byte(1) << d.Message.QoS
		if (topics[d.Message.Topic]|publishers[d.Publisher])&^bit != 0 {
			batches, begin = append(batches, page[begin:i]), i
			clear(topics)
			clear(publishers)
		}
		topics[d.Message.Topic], publishers[d.Publisher] = bit, bit
	}
	return append(batches, page[begin:])
}

// splitClustered is for RocketMQ, where a message can fail while the next one succeeds. Messages of
// one topic share a batch only if they have no order, because different publishers gave them the
// same due time.
func splitClustered(page []*store.Delayed) (batches [][]*store.Delayed) {
	type lastBatch struct {
		count      int // the number of batches with messages of the topic
		due        int64
		publishers []string
	}
	topics := map[string]lastBatch{}
	for _, d := range page {
		last := topics[d.Message.Topic]
		if last.count == 0 || last.due != d.Due || slices.Contains(last.publishers, d.Publisher) {
			last = lastBatch{count: last.count + 1, due: d.Due}
		}
		last.publishers = append(last.publishers, d.Publisher)
		topics[d.Message.Topic] = last
		if last.count > len(batches) {
			batches = append(batches, nil)
		}
		batches[last.count-1] = append(batches[last.count-1], d)
	}
	return batches
}
