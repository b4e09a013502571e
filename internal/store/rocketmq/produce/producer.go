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
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// Producer sends messages to RocketMQ. Publishers wait at three limits: the bytes that RocketMQ has
// not acknowledged (room), the batches of each outbox, and each broker's dispatchWindow.
//
// The order of locks is gate.mu, Outbox.mu, Budget.mu. The producer holds none while it calls something that may wait:
// the client, a Sender, Options.Place, a Completion.
type Producer struct {
	opts    Options
	cluster *cluster.Cluster
	logs    *queuelog.Logs
	stats   *Stats
	began   time.Time // deadlines count from here, so the wall clock does not matter; see Elapsed

	room Budget
	gate gate // is shut while messages move to other queues

	scratches sync.Pool // of *scratch
	batches   sync.Pool // of *batch
	closed    atomic.Bool
	over      atomic.Bool // messages are not sent again but refused, because the store waits no longer

	outboxes cluster.Table[Outbox]         // of queues that messages were sent to
	windows  cluster.Table[dispatchWindow] // of their brokers

	mu    sync.Mutex
	boxes []*Outbox // the same outboxes
}

// Options configure a Producer.
type Options struct {
	Cluster   *cluster.Cluster
	Logs      *queuelog.Logs
	Stats     *Stats
	IDs       *message.IDs
	Node      string // random for each start of the process; every message has it
	Clock     func() time.Time
	Monotonic func() time.Time

	QueueFailover   time.Duration // for which a message is sent again and again
	MaxBatchBytes   int           // of one request
	MaxPendingBytes int64         // that RocketMQ has not acknowledged; beyond it publishers wait
	RequireSendOK   bool          // refuse messages that brokers have appended with weaker durability than configured

	Place          func(topic string) (*cluster.Queue, error)                                             // returns the queue of an MQTT topic; it may wait
	AddLightQueues func(e *codec.Encoder, topic string, out codec.Encoded) (with codec.Encoded, left int) // adds light queues to the message that e encoded last; left were left out
	Pulse          func() *pulse.Pulse                                                                    // whether this process was stopped; nil: it does not matter
}

// Stats are the counters of a Producer; they only grow.
type Stats struct {
	Appended    atomic.Int64 // messages that RocketMQ has acknowledged
	Sends       atomic.Int64 // requests that carried them
	Resent      atomic.Int64 // requests sent again
	Refused     atomic.Int64 // messages of QoS 1 and 2 that were refused to their publisher
	DroppedQoS0 atomic.Int64 // messages of QoS 0 that RocketMQ did not take
	NotOK       atomic.Int64 // messages that RocketMQ has with weaker durability than configured (FLUSH_DISK_TIMEOUT, ...)
	Moved       atomic.Int64 // messages that went to another broker because theirs was away
	LMQLeftOut  atomic.Int64 // light queues that messages are not in, though they should be

	DispatchWaits atomic.Int64 // publishes that waited for a broker's dispatcher
}

// New returns a Producer without outboxes.
func New(o Options) *Producer {
	g := &Producer{opts: o, cluster: o.Cluster, logs: o.Logs, stats: o.Stats, began: o.Monotonic()}
	g.room.Init(o.MaxPendingBytes, o.Cluster.BeforeWait)
	g.gate.init(o.Cluster.BeforeWait)
	g.scratches.New = func() any { return new(scratch) }
	g.batches.New = func() any { return newBatch() }
	return g
}

// scratch is what encoding a message needs.
type scratch struct {
	enc codec.Encoder
	key []byte
}

// now returns the time of this process's clock, Unix milliseconds.
func (p *Producer) now() int64 { return p.opts.Clock().UnixMilli() }

// Encode encodes m and calls use with the result, which is valid during the call. key is the message's id; "": it gets
// a new one.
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
	return use(p.addLightQueues(&sc.enc, m.Topic, out), string(sc.key))
}

// addLightQueues adds light queues to the message that e encoded last.
func (p *Producer) addLightQueues(e *codec.Encoder, topic string, out codec.Encoded) codec.Encoded {
	out, left := p.opts.AddLightQueues(e, topic, out)
	if left > 0 {
		p.stats.LMQLeftOut.Add(int64(left))
	}
	return out
}

// WithOutbox calls use with the outbox of the queue that place returns. No message moves to another queue until use
// returns.
func (p *Producer) WithOutbox(place func() (*cluster.Queue, error), use func(*Outbox) error) error {
	for {
		epoch := p.gate.epoch()
		q, err := place()
		if err != nil {
			return err
		}
		if p.gate.enter(epoch) {
			defer p.gate.leave()
			return use(p.OutboxOf(q))
		}
	}
}

// Elapsed returns the time that this process has run, for deadlines. The time in which it was stopped does not count,
// because no broker is to blame for that. It reads the clock first: if the process is stopped in between, the result is
// too early, not too late.
func (p *Producer) Elapsed() time.Duration {
	d := p.opts.Monotonic().Sub(p.began)
	return d - p.opts.Pulse().Stopped()
}

// Deadline returns until when a message that is taken now is sent to one queue; see Elapsed. One that moves to another queue then gets a new deadline.
func (p *Producer) Deadline() time.Duration { return p.Elapsed() + p.opts.QueueFailover }

// RunLater calls f on a goroutine of the store after d. Close waits for it, so d is short.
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

// NoteTruncation notes that a queue was truncated at RocketMQ's offset back.
func (p *Producer) NoteTruncation(q *cluster.Queue, back int64) {
	if o := p.outboxes.Find(q.Number); o != nil {
		o.noteTruncation(back)
	}
}

// NotifiedUpTo returns the logical offset behind the last message of a queue whose publisher was told, or is being
// told, that it is appended.
func (p *Producer) NotifiedUpTo(q *cluster.Queue) int64 {
	if o := p.outboxes.Find(q.Number); o != nil {
		return o.notifiedUpTo.Load()
	}
	return 0
}

// findOutboxes returns the outboxes that keep returns true for.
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

// Close refuses new messages, and waits at most patience until all others have ended. What is left then was not stored,
// or nobody knows; its publishers get no answer and send it again. others are closed too: records of retained messages
// follow their messages. Close is called before the store's context ends, and before the client and the changelog are
// closed. The changelog ends QoS 2 messages that wait for it.
func (p *Producer) Close(patience time.Duration, others ...*Budget) {
	p.closed.Store(true)
	rooms := append([]*Budget{&p.room}, others...)
	for _, room := range rooms {
		room.close()
	}
	for _, o := range p.findOutboxes(func(*Outbox) bool { return true }) {
		o.mu.Lock()
		o.room.Broadcast()
		o.mu.Unlock()
	}
	t := time.NewTimer(patience)
	defer t.Stop()
	defer p.over.Store(true)
	for i, room := range rooms {
		select {
		case <-room.idle:
		case <-t.C:
			if i == 0 {
				p.cluster.Log.Warn("RocketMQ has not taken all messages in time: they are left to their publishers", "waited", max(patience, 0))
			}
			return
		}
	}
}

// IsClosed reports whether new messages are refused.
func (p *Producer) IsClosed() bool { return p.closed.Load() }

// PendingBytes returns the bytes of messages that RocketMQ has not acknowledged.
func (p *Producer) PendingBytes() int64 { return p.room.used.Load() }

// WaitingPublishers returns how many publishers wait for room.
func (p *Producer) WaitingPublishers() int32 { return p.room.queued.Load() }

// TakeRoom takes room for a message of so many bytes, and waits for it.
func (p *Producer) TakeRoom(size int64) error { return p.room.Take(size) }

// GiveRoom gives room back.
func (p *Producer) GiveRoom(size int64) { p.room.Give(size) }

// BatchLimit returns how many messages of a queue one request may have now. It is lower while the broker is busy.
func (p *Producer) BatchLimit(q *cluster.Queue) int {
	o := p.OutboxOf(q)
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.limit
}
