package cluster

import (
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// A stored position can refer to a queue that this node has had no reason to learn about. For
// example, a session unsubscribes from a topic while one of its messages is in flight, and then
// resumes on a node that has never fetched the topic's route.

const (
	// lookupTTL is the minimum interval between two lookups of the same queue, so that the retries
	// of many sessions cost the name servers one request.
	lookupTTL = time.Second
	// maxLookups limits the remembered lookups, because stored positions can name any number of
	// queues. At the limit, all are dropped, which only costs new lookups.
	maxLookups = 1 << 14
	// searchedQueues is the minimum number of queue IDs that findName tries. An operator may have
	// created more queues than this node would, but each ID costs a hash per topic and broker.
	searchedQueues = 64
)

// lookups lets the sessions that ask about the same queue share one request.
type lookups struct {
	mu  sync.Mutex
	all map[store.Queue]*lookup
}

type lookup struct {
	once  sync.Once
	ended time.Time // zero while it is running; guarded by lookups.mu
}

// LookUpQueue is like FindQueue, but fetches the route of an unknown queue's topic. It may block on
// the name servers, and the caller must not hold a lock.
func (c *Cluster) LookUpQueue(key store.Queue) *Queue {
	if q := c.FindQueue(key); q != nil || c.refreshFailed.Load() {
		return q
	}

	l := c.lookups.current(key)
	l.once.Do(func() {
		if name, found := c.findName(key); found {
			_ = c.refreshTopic(c.Context, name.Topic) // after an error, the caller retries
		}
		c.lookups.mu.Lock()
		defer c.lookups.mu.Unlock()
		l.ended = time.Now()
	})
	return c.FindQueue(key)
}

// current returns the running or recent lookup of a queue, or else a new one.
func (ls *lookups) current(key store.Queue) *lookup {
	ls.mu.Lock()
	defer ls.mu.Unlock()
	if l := ls.all[key]; l != nil && (l.ended.IsZero() || time.Since(l.ended) < lookupTTL) {
		return l
	}
	if ls.all == nil || len(ls.all) >= maxLookups {
		ls.all = map[store.Queue]*lookup{}
	}
	ls.all[key] = new(lookup)
	return ls.all[key]
}

// findName returns the name of the queue with the given key. If no route has listed the queue since
// this process started, it tries the names that the queue could have, because a key is a hash.
func (c *Cluster) findName(key store.Queue) (name QueueName, found bool) {
	if q := c.FindQueue(key); q != nil {
		return q.Name, true
	}

	brokers := c.allBrokers()
	for _, topic := range c.opts.MessageTopics() {
		ids := max(searchedQueues, c.opts.QueuesOf(topic))
		if t := c.KnownTopic(topic); t != nil {
			ids = max(ids, int32(len(t.Queues())))
		}

		for _, b := range brokers {
			for id := range ids {
				name = (QueueName{topic, b.Name, id})
				if name.Key() == key {
					return name, true
				}
			}
		}
	}
	return name, false
}
