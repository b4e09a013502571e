package cluster

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
)

// ChooseQueue returns the queue in qs that stores the messages of an MQTT topic, or nil if qs is
// empty. It uses rendezvous hashing: the queue with the highest score wins, so adding or removing a
// queue moves only the topics of that queue. Ties are broken by queue name, regardless of the order
// of qs. ChooseQueue does not allocate and is safe for concurrent use.
//
// All nodes and versions must make the same choice. Otherwise the messages of one topic would be
// split across two queues and lose their order. The score is defined as follows:
//
//	score = xxhash64(t ‖ q), compared as an unsigned number
//	t     = xxhash64(MQTT topic name as published, UTF-8), 8 bytes, little endian
//	q     = xxhash64(RocketMQ topic ‖ 0x00 ‖ broker name ‖ 0x00 ‖ decimal queue ID),
//	        8 bytes, little endian; this is QueueName.Key
//
// The seed is always 0. The score hashes the two hashes rather than the names, so the cost per
// queue does not depend on the length of the names.
func ChooseQueue(topic string, qs []*Queue) *Queue {
	var in [16]byte
	binary.LittleEndian.PutUint64(in[:8], xxhash.Sum64String(topic))

	var best *Queue
	var limit uint64
	for _, q := range qs {
		binary.LittleEndian.PutUint64(in[8:], uint64(q.Key))
		score := xxhash.Sum64(in[:])
		if best == nil || score > limit || (score == limit && q.Name.isBefore(best.Name)) {
			best, limit = q, score
		}
	}
	return best
}

// isBefore orders queue names by topic, broker and ID.
func (n QueueName) isBefore(o QueueName) bool {
	switch {
	case n.Topic != o.Topic:
		return n.Topic < o.Topic
	case n.Broker != o.Broker:
		return n.Broker < o.Broker
	}
	return n.ID < o.ID
}
