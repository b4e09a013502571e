package produce

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// Producer sends messages to RocketMQ. Publishers can block on three limits: the budget of bytes
// that RocketMQ has not acknowledged, the batch size of each outbox, and each broker's
// dispatchWindow.
//
// The lock order is moveBarrier.mu, Outbox.mu, Budget.mu. The producer holds no lock while it calls
// anything that may block: the client, a Sender, Options.SelectQueue or a Completion.
type Producer struct {
	opts    Options
	cluster *cluster.Cluster
	logs    *logical.Logs
	stats   *Stats
	// Reference point for all deadlines, so that they are independent of the wall clock; see
	// Elapsed.
	began time.Time

	budget  Budget
	barrier moveBarrier // closed while messages move to other queues
	cutoffs cutoffs

	scratches sync.Pool // pool of *scratch
	batches   sync.Pool // pool of *batch
	closed    atomic.Bool
	abandoned atomic.Bool // Close has stopped waiting, so messages fail instead of being resent

	outboxes cluster.Table[Outbox]         // outboxes of the queues that messages have been sent to
	windows  cluster.Table[dispatchWindow] // dispatch windows of the brokers of those queues

	mu    sync.Mutex
	boxes []*Outbox // the same outboxes, as a list
}

// Options configures a Producer.
type Options struct {
	Cluster   *cluster.Cluster
	Logs      *logical.Logs
	Stats     *Stats
	IDs       *message.IDs
	Node      string // random ID of this process run, stored in every message
	Clock     func() time.Time
	Monotonic func() time.Time
	TagRules  []store.TagRule
	Apsara    bool // see codec.Encoder
	Queued    store.QueuedTopics

	QueueFailover   time.Duration // how long a failed message keeps being resent
	MaxBatchBytes   int           // maximum size of one request
	MaxPendingBytes int64         // limit on unacknowledged bytes, beyond which publishers block

	// SelectQueue returns the queue for an MQTT topic. It may block.
	SelectQueue func(topic string) (*cluster.Queue, error)
	// AddLMQs adds the list of LMQs to the message that e encoded last, and returns the number of
	// LMQs that had to be omitted.
	AddLMQs func(e *codec.Encoder, topic string, out codec.Encoded) (with codec.Encoded, left int)
	// Pulse returns the detector of process pauses, or nil if pauses do not matter.
	Pulse func() *pulse.Pulse
}

// Stats holds the monotonic counters of a Producer.
type Stats struct {
	Appended    atomic.Int64 // messages that RocketMQ has acknowledged
	Sends       atomic.Int64 // send requests
	Resent      atomic.Int64 // send requests that were retries
	Refused     atomic.Int64 // QoS 1 and 2 messages whose failure was reported to the publisher
	DroppedQoS0 atomic.Int64 // QoS 0 messages that RocketMQ did not accept
	// Messages stored with weaker durability than configured, as reported by a status such as
	// FLUSH_DISK_TIMEOUT.
	NotOK      atomic.Int64
	Moved      atomic.Int64 // messages moved to another broker because theirs was unavailable
	LMQLeftOut atomic.Int64 // LMQs that had to be omitted from messages

	DispatchWaits atomic.Int64 // publishes that waited for a broker's dispatcher
}

// New returns a Producer that has no outboxes yet.
func New(o Options) *Producer {
	p := &Producer{opts: o, cluster: o.Cluster, logs: o.Logs, stats: o.Stats, began: o.Monotonic()}
	p.budget.Init(o.MaxPendingBytes, o.Cluster.BeforeWait)
	p.barrier.init(o.Cluster.BeforeWait)
	p.scratches.New = func() any {
		return &scratch{enc: codec.Encoder{TagRules: o.TagRules, Apsara: o.Apsara, Queued: o.Queued}}
	}
	p.batches.New = func() any { return newBatch() }
	return p
}

// scratch holds the reusable buffers for encoding a message.
type scratch struct {
	enc codec.Encoder
	key []byte
}

// now returns the current time in Unix milliseconds.
func (p *Producer) now() int64 { return p.opts.Clock().UnixMilli() }

// Encode encodes m and passes the result to the callback. The result is valid only until the
// callback returns. key is the message ID. If it is empty, a new ID is generated.
func (p *Producer) Encode(m *store.Message, key string, use func(out codec.Encoded, key string) error) error {
	sc := p.scratches.Get().(*scratch)
	defer p.scratches.Put(sc)
	if key != "" {
		sc.key = append(sc.key[:0], key...)
	} else {
		sc.key = p.opts.IDs.AppendNext(sc.key[:0])
	}
	out, err := sc.enc.Encode(m, p.opts.Node, sc.key)
	if err != nil {
		return err
	}
	return use(p.addLMQs(&sc.enc, m.Topic, out), string(sc.key))
}

// addLMQs adds the list of LMQs to the message that e encoded last.
func (p *Producer) addLMQs(e *codec.Encoder, topic string, out codec.Encoded) codec.Encoded {
	out, left := p.opts.AddLMQs(e, topic, out)
	if left > 0 {
		p.stats.LMQLeftOut.Add(int64(left))
	}
	return out
}

// WithOutbox calls the use callback with the outbox of the queue that selectQueue returns for e. No
// message moves to another queue until the callback returns.
func (p *Producer) WithOutbox(e *Item, selectQueue func() (*cluster.Queue, error), use func(*Outbox) error) error {
	for {
		epoch := p.barrier.epoch()
		q, err := p.SelectInOrder(e, selectQueue)
		if err != nil {
			return err
		}
		if p.barrier.enter(epoch) {
			defer p.barrier.leave()
			return use(p.OutboxOf(q))
		}
	}
}

// Elapsed returns how long this process has been running, and is the clock for all deadlines. It
// excludes time during which the process was paused, so that a pause is not mistaken for a slow
// broker. Elapsed reads the clock first and the total pause time second, so that a pause between
// the two reads makes the result too small rather than too large.
func (p *Producer) Elapsed() time.Duration {
	d := p.opts.Monotonic().Sub(p.began)
	return d - p.opts.Pulse().Stopped()
}

// Deadline returns the deadline, on the clock of Elapsed, for sending a message that is accepted
// now. A message that moves to another queue gets a new deadline.
func (p *Producer) Deadline() time.Duration { return p.Elapsed() + p.opts.QueueFailover }

// SystemTime returns the time for use with pulse.Elapsed. Unlike Elapsed it includes pauses, and
// unlike Options.Clock it follows the wall clock at once, which alone reveals a suspended machine.
func (p *Producer) SystemTime() time.Time { return p.opts.Monotonic() }

// RunLater calls f on a store goroutine after the delay d. Closing the store waits for the call, so
// d must be short.
func (p *Producer) RunLater(d time.Duration, f func()) {
	p.cluster.Tasks.Go(func() {
		t := time.NewTimer(d)
		defer t.Stop()
		<-t.C
		f()
	})
}

// OutboxOf returns the outbox of a queue.
func (p *Producer) OutboxOf(q *cluster.Queue) *Outbox {
	if o := p.outboxes.Find(q.Number); o != nil {
		return o
	}
	return p.outboxes.Add(q.Number, func() *Outbox {
		o := newOutbox(p, q)
		p.mu.Lock()
		defer p.mu.Unlock()
		p.boxes = append(p.boxes, o)
		return o
	})
}

// NoteTruncation records that a queue was truncated at the broker offset truncatedAt.
func (p *Producer) NoteTruncation(q *cluster.Queue, truncatedAt int64) {
	if o := p.outboxes.Find(q.Number); o != nil {
		o.noteTruncation(truncatedAt)
	}
}

// NotifiedUpTo returns the logical offset just after the last message in q whose success has been,
// or is being, reported to its publisher.
func (p *Producer) NotifiedUpTo(q *cluster.Queue) int64 {
	if o := p.outboxes.Find(q.Number); o != nil {
		return o.notifiedUpTo.Load()
	}
	return 0
}

// findOutboxes returns the outboxes for which keep returns true.
func (p *Producer) findOutboxes(keep func(*Outbox) bool) []*Outbox {
	p.mu.Lock()
	defer p.mu.Unlock()
	var boxes []*Outbox
	for _, o := range p.boxes {
		if keep(o) {
			boxes = append(boxes, o)
		}
	}
	return boxes
}

// Close rejects new messages and waits up to timeout for the pending ones to complete. Messages
// that are still pending after that were either not stored or have an unknown outcome. Their
// publishers get no acknowledgment and will resend them.
//
// Close also closes the additional budgets that are passed to it and waits for them to drain,
// because the record of a retained message is written after the message itself. Close must be
// called before the store's context is canceled, and before the client and the session log are
// closed. QoS 2 messages that are waiting for the session log are completed by the session log.
func (p *Producer) Close(timeout time.Duration, others ...*Budget) {
	p.closed.Store(true)
	budgets := append([]*Budget{&p.budget}, others...)
	for _, budget := range budgets {
		budget.close()
	}
	for _, o := range p.findOutboxes(func(*Outbox) bool { return true }) {
		o.mu.Lock()
		o.room.Broadcast()
		o.mu.Unlock()
	}
	t := time.NewTimer(timeout)
	defer t.Stop()
	defer p.abandoned.Store(true)
	for i, budget := range budgets {
		select {
		case <-budget.idle:
		case <-t.C:
			if i == 0 {
				p.cluster.Log.Warn("timed out flushing messages to RocketMQ; publishers have to resend the rest", "waited", max(timeout, 0))
			}
			return
		}
	}
}

// IsClosed reports whether the producer rejects new messages.
func (p *Producer) IsClosed() bool { return p.closed.Load() }

// PendingBytes returns the total size of the messages that RocketMQ has not acknowledged.
func (p *Producer) PendingBytes() int64 { return p.budget.used.Load() }

// AcquireBytes takes size bytes from the budget of pending messages, blocking until they are
// available.
func (p *Producer) AcquireBytes(size int64) error { return p.budget.Acquire(size) }

// ReleaseBytes returns size bytes to the budget of pending messages.
func (p *Producer) ReleaseBytes(size int64) { p.budget.Release(size) }
