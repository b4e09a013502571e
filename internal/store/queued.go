package store

import (
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// QueuedKey is the ID of a hidden session that exists once a node of a cluster has had queued
// topics. Like a NameKey, it is not counted and never expires, and version 0.8 ignores it.
const QueuedKey = EventPrefix + "queued/"

// QueuedTopics holds the filters of queueQos0. A store marks the messages of these topics with
// Record.Queued when it writes them, so a later edit of the key changes nothing about the messages
// that already wait. The zero value has no topics.
type QueuedTopics struct{ filters *topic.Trie[struct{}] }

// NewQueuedTopics returns the topics that match one of the filters.
func NewQueuedTopics(filters []string) (q QueuedTopics) {
	if len(filters) > 0 {
		q.filters = topic.NewTrie[struct{}]()
	}
	for _, filter := range filters {
		q.filters.Update(filter, func(struct{}, bool) (struct{}, bool) { return struct{}{}, true })
	}
	return q
}

// IsEmpty reports whether there are no filters.
func (q QueuedTopics) IsEmpty() bool { return q.filters == nil }

// Has reports whether the messages of a topic are queued. Carriers and receipts never are.
func (q QueuedTopics) Has(name string) bool {
	return q.filters != nil && len(q.filters.MatchAppend(nil, name)) > 0 && !IsReservedTopic(name)
}

// MayWait reports whether a reader that has no room for r can get it from the log later.
func (r *Record) MayWait() bool { return r.QoS > 0 || (r.Queued && r.Offset >= 0) }

// IsEarly reports whether r is the early copy of a queued QoS 0 message.
//
// The embedded store passes such a message to the sink twice, so that nobody waits for its sync.
// The early copy arrives like any QoS 0 message, without an offset, and PublishedAt returns the
// position of its record. That record arrives once it is durable, with HasEarlyCopy set. It
// normally comes second, but can win the race. A recipient takes one of the two; see cursor.Early.
func (r *Record) IsEarly() bool { return r.Queued && r.Offset < 0 }
