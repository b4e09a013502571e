package cluster

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// QueueName identifies a queue within a RocketMQ cluster.
type QueueName struct {
	Topic  string // RocketMQ topic
	Broker string // broker name, which a master shares with its slaves
	ID     int32
}

// Key returns the identifier that other packages use for the queue. It must be the same on all
// nodes and in all versions, because stored positions contain it.
func (n QueueName) Key() store.Queue {
	return store.Queue(xxhash.Sum64String(n.Topic + "\x00" + n.Broker + "\x00" + strconv.Itoa(int(n.ID))))
}

// String returns the name in the form topic/broker/ID.
func (n QueueName) String() string {
	return n.Topic + "/" + n.Broker + "/" + strconv.Itoa(int(n.ID))
}

// Queue is a RocketMQ queue. It is created when a route first lists it and is never removed, so it
// keeps its state while its broker is unavailable. Other packages keep their per-queue state in a
// Table.
type Queue struct {
	Name   QueueName
	Key    store.Queue // cached result of Name.Key
	Number int         // index of the queue in this process, from 0; see Table
	Broker *Broker
	topic  *Topic // nil unless a route lists the queue
	// see HasOtherWriters; shared by the topic's queues; nil if only nodes write to it
	Spread    *atomic.Bool
	warnedGap atomic.Bool // whether missing messages have been logged for this queue
}

// Siblings returns all queues of q's topic, including q. The caller must not modify the slice.
func (q *Queue) Siblings() []*Queue {
	if q.topic == nil {
		return nil
	}
	return q.topic.Queues()
}

// SiblingKeys returns the keys of Siblings. The caller must not modify the slice.
func (q *Queue) SiblingKeys() []store.Queue {
	if q.topic != nil {
		if keys := q.topic.keys.Load(); keys != nil {
			return *keys
		}
	}
	return nil
}

// Keys returns the keys of the queues.
func Keys(qs []*Queue) []store.Queue {
	keys := make([]store.Queue, len(qs))
	for i, q := range qs {
		keys[i] = q.Key
	}
	return keys
}

// SiblingsByBroker is like Siblings, but groups the queues by broker. No group is empty.
func (q *Queue) SiblingsByBroker() [][]*Queue {
	if q.topic != nil {
		if groups := q.topic.byBroker.Load(); groups != nil {
			return *groups
		}
	}
	return nil
}

// LastSwitch returns when the writable queues of q's topic last changed, which moves MQTT topics
// between queues. It returns the zero time if they never have.
func (q *Queue) LastSwitch() time.Time {
	if q.topic != nil {
		if at := q.topic.switched.Load(); at != nil {
			return *at
		}
	}
	return time.Time{}
}

// IsMisplaced reports whether this node would send the messages of an MQTT topic to a broker other
// than q's.
func (q *Queue) IsMisplaced(topic string) bool {
	hasOtherBroker := len(q.SiblingsByBroker()) > 1
	if !hasOtherBroker {
		return false
	}
	chosen := ChooseQueue(topic, q.topic.Writable())
	return chosen != nil && chosen.Broker != q.Broker
}

// IsWritable reports whether new messages of q's topic may go to q.
func (q *Queue) IsWritable() bool { return q.topic != nil && slices.Contains(q.topic.Writable(), q) }

// HasOtherWriters reports whether RocketMQ applications or Java proxies write to q's topic. Unlike
// nodes, they spread the messages of one MQTT topic over all queues.
func (q *Queue) HasOtherWriters() bool { return q.Spread != nil && q.Spread.Load() }

// NoteOtherWriters records that RocketMQ applications or Java proxies write to q's topic.
func (q *Queue) NoteOtherWriters() {
	if q.Spread != nil {
		q.Spread.Store(true)
	}
}

// MasterAddr is like Broker.LiveAddr for the queue's broker, but its error is retryable.
func (q *Queue) MasterAddr() (string, error) {
	addr, err := q.Broker.LiveAddr()
	if err != nil {
		return "", q.unavailable(err)
	}
	return addr, nil
}

func (q *Queue) unavailable(err error) error {
	return fmt.Errorf("%w: topic %s on broker %s: %w", store.ErrUnavailable, q.Name.Topic, q.Name.Broker, err)
}
