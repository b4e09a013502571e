package consume

import (
	"fmt"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// Only the topics that belong to MQTT are read (registry.Belongs). To readers, any other topic is
// like one that does not exist yet: it has no queues, and is tailed once it is listed. If a topic
// is removed from the list, its tailers pause and its queues are unavailable, so that sessions keep
// their positions.

// firstOffsetTTL is how long the start of a queue is remembered. Brokers delete messages rarely,
// whereas each waiting session asks once per second.
const firstOffsetTTL = time.Minute

// extent holds the broker offsets of the messages that a queue of a foreign topic had at some time.
type extent struct {
	mu         sync.Mutex // held during the requests
	at         time.Time
	first, end int64
}

// checkReadable returns an error if the topic of q does not belong to MQTT. The error is
// store.ErrUnavailable until the broker has deleted the message at the given logical offset, and
// then store.ErrExpired. Otherwise sessions would wait forever for a topic that stays unlisted.
func (s *Source) checkReadable(q *logical.Log, offset int64) error {
	if s.isReadable(q.Name.Topic) {
		return nil
	}

	x := s.extents.Add(q.Number, func() *extent { return new(extent) })
	isExpired := false
	if x.mu.TryLock() { // Other callers need not wait, because they retry.
		s.updateExtentLocked(q, x)
		isExpired = x.first > 0 && (q.Offsets.Broker(offset) < x.first || x.first == x.end)
		x.mu.Unlock()
	}
	if isExpired {
		return fmt.Errorf("%w: offset %d of %s", store.ErrExpired, offset, q.Name)
	}
	return unreadable(q)
}

func (s *Source) isReadable(topic string) bool {
	return s.registry.Belongs(topic) || topic == s.opts.RetryTopic
}

// unreadable does not wrap store.ErrTopic, because listing the topic ends the failure.
func unreadable(q *logical.Log) error {
	return fmt.Errorf("%w: the RocketMQ topic %q is not in staticFirstTopics", store.ErrUnavailable, q.Name.Topic)
}

func (s *Source) updateExtentLocked(q *logical.Log, x *extent) {
	addr, err := q.MasterAddr()
	if err != nil || time.Since(x.at) < firstOffsetTTL {
		return
	}
	x.at = time.Now()

	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	first, firstErr := s.cluster.Client.MinOffset(ctx, addr, q.Name.Topic, q.Name.ID)
	end, endErr := s.cluster.Client.MaxOffset(ctx, addr, q.Name.Topic, q.Name.ID)
	if firstErr == nil && endErr == nil {
		x.first, x.end = first, end
	}
}
