package consume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// tail manages the tailing of all watched topics. Each queue has a single long poll, regardless of
// how many sessions are waiting for its messages.
type tail struct {
	sink   atomic.Pointer[func([]store.Record)]
	recent atomic.Int64                // total size of all tail caches, in bytes
	next   cluster.Table[atomic.Int64] // indexed by queue; see nextOf
	outage sync.Map                    // set of the names of brokers whose pulls are failing
	tailed sync.Map                    // the keys of topics, for publishers, which must not take mu

	mu              sync.Mutex
	closed          bool
	literalWatches  map[string]int // number of watches for each literal first-level topic
	wildcardWatches int            // number of watches whose filter begins with a wildcard
	// When the number of wildcard watches last rose from zero, in Unix milliseconds.
	wildcardSince int64
	topics        map[string]*topicTail // keyed by RocketMQ topic
	stopped       map[string]*topicTail // those whose tailers have yet to finish
}

// topicTail holds the tailers of one RocketMQ topic.
type topicTail struct {
	topic string
	since int64         // when tailing began, in Unix milliseconds
	ready chan struct{} // closed when the tailers of all reachable queues have begun, or err is set
	err   error         // why tailing could not begin

	idle time.Time // when the topic became unwatched; guarded by tail.mu

	previous *topicTail // the topic's previous topicTail, which must finish first; may be nil
	running  sync.WaitGroup
	across   failoverOrder

	mu      sync.Mutex
	tailers map[store.Queue]*tailer       // guarded by mu; entries are never removed
	orders  map[*cluster.Broker]*ordering // guarded by mu
	ctx     context.Context
	stop    context.CancelFunc
}

func (t *tail) init() {
	t.literalWatches = map[string]int{}
	t.topics = map[string]*topicTail{}
	t.stopped = map[string]*topicTail{}
}

// SetSink sets the function that receives live messages; see store.Events.
func (s *Source) SetSink(sink func(batch []store.Record)) { s.tail.sink.Store(&sink) }

// IsTailing reports whether the messages of a RocketMQ topic reach the sink. It takes no lock.
func (s *Source) IsTailing(topic string) bool {
	_, tailed := s.tail.tailed.Load(topic)
	return tailed
}

// Next returns the logical offset just after the last message of q that was passed to the sink; see
// store.Store.
func (s *Source) Next(q store.Queue) int64 {
	if qu := s.cluster.FindQueue(q); qu != nil {
		return s.tail.nextOf(qu).Load()
	}
	return 0
}

// nextOf returns the counter that holds the logical offset just after the last message of q that
// was passed to the sink.
func (t *tail) nextOf(q *cluster.Queue) *atomic.Int64 {
	if next := t.next.Find(q.Number); next != nil {
		return next
	}
	return t.next.Add(q.Number, func() *atomic.Int64 { return new(atomic.Int64) })
}

// Queues returns the queues that may contain messages matching filter; see store.Store.
func (s *Source) Queues(filter string) []store.Queue {
	var all []store.Queue
	for _, topic := range s.registry.TopicsOf(filter) {
		if r := s.cluster.KnownTopic(topic); r != nil && s.registry.Belongs(topic) {
			for _, q := range r.Queues() {
				if !q.Broker.HasLeft() {
					all = append(all, q.Key)
				}
			}
		}
	}
	return all
}

// At returns the logical offset of the first message stored at or after the given time; see
// store.Store.
func (s *Source) At(key store.Queue, ms int64) (int64, error) {
	q, err := s.logs.FindLog(key)
	if err != nil {
		return 0, err
	}
	if !s.isReadable(q.Name.Topic) {
		return 0, unreadable(q)
	}
	ctx, cancel := s.cluster.QueryContext()
	defer cancel()
	if err := s.logs.EnsureCurrent(ctx, q); err != nil {
		return 0, err
	}
	at, err := s.logs.Locate(ctx, q, ms)
	return q.Offsets.Logical(at), err
}

// noteUnavailable logs, once per outage, that pulls from q's broker are failing.
func (t *tail) noteUnavailable(source *Source, q *cluster.Queue, err error) {
	if q.Broker.IsRetired() || cluster.IsMissing(err) { // Package cluster reports a missing topic.
		return
	}
	if _, known := t.outage.LoadOrStore(q.Name.Broker, struct{}{}); !known {
		source.cluster.Log.Warn("broker is not responding; its messages are delayed until it recovers",
			"broker", q.Name.Broker, "topic", q.Name.Topic, "err", err)
	}
}

// noteRecovered logs that q's broker responds again after an outage.
func (t *tail) noteRecovered(source *Source, q *cluster.Queue) {
	if _, was := t.outage.LoadAndDelete(q.Name.Broker); was {
		source.cluster.Log.Info("broker is responding again", "broker", q.Name.Broker)
	}
}

// Tidy saves checkpoints, evicts old records, and stops tailing topics that have no watches. It is
// called once per second.
func (s *Source) Tidy() {
	now := time.Now()
	for _, tl := range s.tail.tailers() {
		tl.saveCheckpoint()
		tl.recent.tidy(now)
	}
	s.logs.Tidy(now)
	s.LeaveIdle(now)
}

func (t *tail) tailers() []*tailer {
	t.mu.Lock()
	defer t.mu.Unlock()
	var all []*tailer
	for _, f := range t.topics {
		f.mu.Lock()
		all = slices.AppendSeq(all, maps.Values(f.tailers))
		f.mu.Unlock()
	}
	return all
}

// subscribed returns the topics that are being tailed, including those that do not exist yet.
func (t *tail) subscribed() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.topics))
}
