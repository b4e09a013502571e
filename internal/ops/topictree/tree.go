// Package topictree keeps the last value, the message count, the rate and the retained state of
// every topic whose messages reach the router or ObserveMessage, within a memory limit.
//
// Recording a message must cost almost nothing, because it happens on the event loops whether or
// not anyone ever looks at the result. The work is therefore split into two stages:
//
//  1. Observe adds the message to a combiner, a small buffer that in practice belongs to one core.
//     Repeated messages on a topic are combined there, so a busy topic takes no shared lock.
//  2. When the combiner is full, or after flushDelay, another goroutine moves its contents to
//     a sharded hash table. Doing so in bulk lets the CPU overlap the cache misses of a large
//     table.
//
// The table is flat, and its memory holds no pointers for the garbage collector to scan. The
// hierarchy of topics exists only in the results of Browse, which scans the table. Queries thus pay
// for the hierarchy instead of publishers, and their time grows with the number of topics.
//
// Every query flushes the combiners first, so counts are exact. The time of a message is that of
// the first message in its combiner, which is up to flushDelay too early.
package topictree

import (
	"hash/maphash"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// MaxName is the length of the longest topic that the tree keeps, in bytes. Messages on longer
	// topics are only counted, in Stats.TooLong.
	MaxName = 4096
	// MinBytes is the smallest memory limit. A lower limit other than 0 is raised to it.
	MinBytes = 4 << 20
	// ForgetOrigin is the store.Message.Origin of a message with which an operator clears a
	// retained message. It removes the topic from the tree of every node that receives it.
	ForgetOrigin = 1<<64 - 1

	flushDelay = 50 * time.Millisecond
	// window is the length of a counting period in milliseconds. Rates cover the current period and
	// the previous one.
	window = 30_000

	shardCount   = 16
	stripeCount  = 2048
	combinerBits = 6
)

// Tree records the topics of a node. It is safe for concurrent use.
type Tree struct {
	limit     int64
	seed      maphash.Seed
	started   time.Time
	combiners []combiner

	// stripes order the messages of a topic across combiners; see sequence.
	stripes [stripeCount]atomic.Uint64
	shards  [shardCount]shard

	flushPending atomic.Bool // a timer will flush the combiners
	tooLong      atomic.Int64
	omitted      atomic.Int64 // see Stats.RetainedOmitted

	scanMu sync.Mutex // serializes scans, so that queries use at most one core
}

// Attach returns a tree that observes all messages of r and uses at most maxBytes, plus up to 500
// KB for each combiner in use. If maxBytes is 0, the tree stays empty and costs nothing. Attach
// must be called before r delivers its first message.
func Attach(r *router.Router, maxBytes int64) *Tree {
	t := &Tree{seed: maphash.MakeSeed(), started: time.Now()}
	if maxBytes <= 0 {
		return t
	}
	t.limit = max(maxBytes, MinBytes)
	t.combiners = make([]combiner, min(2*runtime.GOMAXPROCS(0), 1<<combinerBits))
	for i := range t.shards {
		t.shards[i].limit = t.limit / shardCount
	}
	r.SetObserver(t)
	return t
}

// now returns the tree's time, which is the monotonic number of milliseconds since it was created.
func (t *Tree) now() int64 { return time.Since(t.started).Milliseconds() }

// Observe implements router.Observer.
func (t *Tree) Observe(batch []store.Record, hint *int) {
	c := t.lockCombiner(hint)
	b := &c.filling
	for i := range batch {
		rec := &batch[i]
		if rec.HasEarlyCopy { // that copy is counted
			continue
		}
		if len(rec.Topic) > MaxName {
			t.tooLong.Add(1)
			continue
		}
		if len(b.items) == 0 {
			t.beginLocked(b)
		}
		it := b.previous // a publisher often sends several messages to the same topic
		if it == nil || string(b.name(it)) != rec.Topic {
			it = b.itemFor(rec.Topic, maphash.String(t.seed, rec.Topic))
			b.previous = it
		}
		it.sequence = t.sequence(it.hash, *hint)
		if full := b.add(it, rec); full {
			t.handOffLocked(c)
		}
	}
	c.mu.Unlock()
}

// hints gives the callers of ObserveMessage what the router gives the callers of Observe.
var hints = sync.Pool{New: func() any { return new(int) }}

// ObserveMessage records a message that will not reach the router.
func (t *Tree) ObserveMessage(m *store.Message) {
	if t.limit == 0 {
		return
	}
	hint := hints.Get().(*int)
	rec := store.Record{Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, NotRetained: m.NotRetained, Origin: m.Origin}
	t.Observe([]store.Record{rec}, hint)
	hints.Put(hint)
}

// lockCombiner locks the combiner that the caller used last. If that combiner is busy, the
// caller moves to another one for good, so callers on different cores soon stop meeting.
func (t *Tree) lockCombiner(hint *int) *combiner {
	if *hint >= len(t.combiners) { // the hint comes from another tree in this process
		*hint = 0
	}
	for range t.combiners {
		if c := &t.combiners[*hint]; c.mu.TryLock() {
			return c
		}
		*hint = (*hint + 1) % len(t.combiners)
	}
	c := &t.combiners[*hint]
	c.mu.Lock()
	return c
}

// sequence returns a number that tells which of two combiners has the later message of a topic.
// For example, a client publishes "on", its goroutine moves to another core, and it publishes
// "off". The combiners may be flushed in either order, but the last value must be "off".
//
// Reading the clock for every message would cost as much as all the rest. Instead, each stripe of
// topics remembers which combiner used it last, and counts the changes of combiner. As long as a
// topic stays in one combiner, the stripe is only read.
func (t *Tree) sequence(hash uint64, combiner int) uint64 {
	const combinerMask = 1<<combinerBits - 1
	stripe := &t.stripes[hash%stripeCount]
	for {
		old := stripe.Load()
		if old&combinerMask == uint64(combiner) {
			return old
		}
		if next := (old | combinerMask) + 1 + uint64(combiner); stripe.CompareAndSwap(old, next) {
			return next
		}
	}
}

// beginLocked prepares an empty buffer for its first message. The timer runs only while there is
// traffic, so an idle tree never wakes the process.
func (t *Tree) beginLocked(b *buffer) {
	b.began = t.now()
	if b.slots == nil {
		b.slots = new([combinerSlots]uint16)
	}
	if !t.flushPending.Load() && t.flushPending.CompareAndSwap(false, true) {
		time.AfterFunc(flushDelay, func() {
			t.flushPending.Store(false)
			t.flush()
		})
	}
}

// handOffLocked lets another goroutine drain the combiner's full buffer, which keeps the cache
// misses of a large table off the event loop. It waits if the previous buffer is still draining, so
// no message is lost and a combiner's buffers reach the table in order.
func (t *Tree) handOffLocked(c *combiner) {
	c.drainMu.Lock()
	c.filling, c.draining = c.draining, c.filling
	go func() {
		defer c.drainMu.Unlock()
		t.drain(&c.draining)
	}()
}

// flush moves the contents of all combiners to the table.
func (t *Tree) flush() {
	for i := range t.combiners {
		c := &t.combiners[i]
		c.mu.Lock()
		c.drainMu.Lock()
		if len(c.filling.items) > 0 {
			t.drain(&c.filling)
		}
		c.drainMu.Unlock()
		c.mu.Unlock()
	}
}

// drain empties a buffer into the table. It visits the shards that are free first, so it rarely
// waits for another combiner or for a query.
func (t *Tree) drain(b *buffer) {
	for _, wait := range [...]bool{false, true} {
		for i := range t.shards {
			s := &t.shards[i]
			switch {
			case len(b.byShard[i]) == 0:
				continue
			case wait:
				s.mu.Lock()
			case !s.mu.TryLock():
				continue
			}
			s.prefetch(b, b.byShard[i])
			for _, n := range b.byShard[i] {
				s.apply(b, &b.items[n])
			}
			s.mu.Unlock()
			b.byShard[i] = b.byShard[i][:0]
		}
	}
	b.reset()
}

// shardOf and tagOf use different bits of the hash than the stripes and the combiners' slots do.
func shardOf(hash uint64) uint64 { return hash >> 16 % shardCount }
func tagOf(hash uint64) uint32   { return uint32(hash >> 32) }

// Stats describe the size and the coverage of a tree.
type Stats struct {
	Since           time.Time
	Topics          int64
	Bytes           int64
	MaxBytes        int64 // 0 if the tree is off
	Evicted         int64 // how often a topic was removed to make room for another
	TooLong         int64 // messages whose topics are longer than MaxName
	RetainedOmitted int64 // retained messages that the last MergeRetained could not add
	RateSeconds     float64
}

// Stats returns the current statistics.
func (t *Tree) Stats() Stats {
	t.flush()
	st := Stats{
		Since: t.started, MaxBytes: t.limit, TooLong: t.tooLong.Load(), RetainedOmitted: t.omitted.Load(),
		RateSeconds: t.clock().seconds,
	}
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.RLock()
		st.Topics += int64(s.count)
		st.Bytes += s.bytes()
		st.Evicted += s.evicted
		s.mu.RUnlock()
	}
	return st
}
