package produce

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/queuelog"
)

// Outbox has the messages that are to be appended to one queue. One batch is under way, and later messages collect in
// the next; there is no timer. If nothing is under way, a message is sent at once. So the queue has the order of the
// calls of Append, whatever fails: messages behind a failed batch wait for it.
//
// When a batch has MaxBatchBytes or limit messages, Append waits. Only messages that have waited elsewhere, for the
// changelog or in another outbox, make further batches; Producer.room bounds them.
type Outbox struct {
	producer *Producer
	Log      *queuelog.Log
	window   *dispatchWindow // of its broker

	mu        sync.Mutex
	room      sync.Cond // the batch that collects may have room
	waiters   int       // goroutines that wait for room
	flight    *batch    // the batch that is under way, or waits to be sent again; nil: none
	requested bool      // flight is with the client, or with the callback of its request: only that may touch it
	queue     []*batch  // the batches that follow; the last one collects
	limit     int       // messages of a batch that collects; lower while the broker is busy
	acked     int64     // RocketMQ's offset behind the last message that the broker acknowledged; 0: not known

	announced []announced // messages that are about to come, in order

	outcomes  []outcome // ends that nobody was told yet, in order
	notifying bool      // a goroutine tells them

	notifiedUpTo atomic.Int64 // logical offset behind the last message whose publisher was told, or is being told, that it is appended
}

// outcome is the end of messages.
type outcome struct {
	b     *batch // is used again; nil: is not
	items []Item
	first int64 // RocketMQ's offset of the first one, if err is nil
	err   error
}

func newOutbox(g *Producer, q *cluster.Queue) *Outbox {
	o := &Outbox{producer: g, Log: g.logs.LogOf(q), window: g.windowOf(q.Broker), limit: MaxBatchMessages}
	o.room.L = &o.mu
	return o
}

// put adds a message to the batch that collects, and waits for room. It returns false if the topic's queue may have
// changed since epoch; then it has added nothing.
func (o *Outbox) put(e *Item, out codec.Encoded, epoch uint64) (bool, error) {
	o.window.await()
	o.mu.Lock()
	b, ok := o.admitLocked(e, epoch)
	if !ok {
		o.mu.Unlock()
		if o.producer.closed.Load() {
			return false, store.ErrClosed
		}
		return false, nil
	}
	e.Due = o.producer.Deadline()
	err := b.add(e, out)
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
	return err == nil, err
}

// admitLocked waits for a batch that has room for e. It releases mu while it waits.
func (o *Outbox) admitLocked(e *Item, epoch uint64) (*batch, bool) {
	g := o.producer
	for {
		if g.closed.Load() || !g.gate.is(epoch) {
			return nil, false
		}
		if b := o.findBatchLocked(e.Size, e.LightQueues, false); b != nil {
			return b, true
		}
		g.cluster.BeforeWait()
		o.waiters++
		o.room.Wait()
		o.waiters--
	}
}

// findBatchLocked returns the batch for the next message, of size bytes. lmq: the message names light queues. If the batch
// that collects is full, it returns nil, or a new batch if extra.
func (o *Outbox) findBatchLocked(size int64, lmq, extra bool) *batch {
	if n := len(o.queue); n > 0 {
		if last := o.queue[n-1]; last.hasRoomFor(size, o.producer.opts.MaxBatchBytes, o.limit, lmq) {
			return last
		}
		if !extra {
			return nil
		}
	}
	b := o.producer.getBatch(o)
	o.queue = append(o.queue, b)
	return b
}

// takeNextBatchLocked returns the batch to send now; nil: one is under way, or there is none. The caller holds mu, and sends
// the batch after it has released that.
func (o *Outbox) takeNextBatchLocked() *batch {
	if o.flight != nil {
		return nil
	}
	for len(o.queue) > 0 {
		b := o.queue[0]
		o.queue = append(o.queue[:0], o.queue[1:]...)
		if len(b.items) > 0 { // else its message could not be encoded
			o.flight, o.requested = b, true
			o.wakeWaitersLocked()
			return b
		}
		o.producer.recycleBatch(b)
	}
	return nil
}

// wakeWaitersLocked wakes those who wait in put for room.
func (o *Outbox) wakeWaitersLocked() {
	if o.waiters > 0 {
		o.room.Broadcast()
	}
}

// A request ends when its first message is due, but not before requestMoment. Else messages behind a slow batch would
// have no chance, and nobody would know whether they are in the queue.
const (
	RequestTimeout = 3 * time.Second
	requestMoment  = time.Second
)

// send hands b to the client. b is under way. send does not block.
func (o *Outbox) send(b *batch) {
	g := o.producer
	if !g.opts.Pulse().Alive() {
		o.sendAgain(b, ErrPaused)
		return
	}
	if err := b.markDoubted(); err != nil {
		o.refuse(b, err)
		return
	}
	addr := o.Log.Broker.Addr()
	if addr == "" {
		o.sendAgain(b, errNoMaster)
		return
	}
	if b.first == 0 {
		b.first = g.now()
	}
	if b.lmq {
		o.sendSingly(b, addr)
		return
	}
	g.stats.Sends.Add(1)
	if b.tries > 0 {
		g.stats.Resent.Add(1)
	}
	b.req = remoting.SendRequest{Topic: o.Log.Name.Topic, QueueID: o.Log.Name.ID, Born: g.opts.Clock(), Body: b.buf[b.from:], Batch: true}
	g.cluster.Client.Send(addr, &b.req, time.Now().Add(o.patience(&b.items[0])), b.answered)
}

// patience returns how long to wait for an answer if e is the first message.
func (o *Outbox) patience(e *Item) time.Duration {
	moment := min(requestMoment, o.producer.opts.QueueFailover/4)
	return min(RequestTimeout, max(e.Due-o.producer.Elapsed(), moment))
}

// appended ends a batch that the broker has appended. It sends the next batch before it tells anybody, so that the
// broker does not wait for publishers' connections.
func (o *Outbox) appended(b *batch, res *remoting.SendResult) {
	n := int64(len(b.items))
	o.producer.stats.Appended.Add(n)
	o.window.noteAcked(o.Log.Queue, res.QueueOffset+n, n)
	err := o.checkStatus(len(b.items), res)
	o.mu.Lock()
	o.acked = res.QueueOffset + n
	o.limit = min(o.limit*2, MaxBatchMessages)
	o.addOutcomeLocked(outcome{b: b, items: b.items, first: res.QueueOffset, err: err})
	o.flight, o.requested = nil, false
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.send(next)
	}
	o.notify(false)
}

// addOutcomeLocked adds an end that notify is going to tell.
func (o *Outbox) addOutcomeLocked(out outcome) {
	if len(out.items) > 0 || out.b != nil {
		o.outcomes = append(o.outcomes, out)
	}
}

// notify tells the ends of messages, in order, unless another goroutine does. The client's goroutines must not wait:
// without mayWait, notify leaves slow senders to a new goroutine.
func (o *Outbox) notify(mayWait bool) {
	o.mu.Lock()
	if o.notifying {
		o.mu.Unlock()
		return
	}
	o.notifying = true
	o.notifyLocked(mayWait)
}

// notifyLocked is notify for the goroutine that tells. The caller holds mu; notifyLocked releases it.
func (o *Outbox) notifyLocked(mayWait bool) {
	for len(o.outcomes) > 0 {
		out := o.outcomes[0]
		if !mayWait && haveSenders(out.items) {
			o.mu.Unlock()
			o.producer.cluster.Tasks.Go(func() {
				o.mu.Lock()
				o.notifyLocked(true)
			})
			return
		}
		o.outcomes = append(o.outcomes[:0], o.outcomes[1:]...)
		o.mu.Unlock()
		o.notifyOutcome(&out)
		o.mu.Lock()
	}
	clear(o.outcomes[:cap(o.outcomes)]) // else they keep messages alive
	o.notifying = false
	o.mu.Unlock()
}

// notifyOutcome tells one outcome, and then gives back the messages' room.
func (o *Outbox) notifyOutcome(out *outcome) {
	g := o.producer
	var size int64
	at := store.Position{Queue: o.Log.Key}
	if n := len(out.items); n > 0 && out.err == nil {
		o.notifiedUpTo.Store(max(o.notifiedUpTo.Load(), o.Log.Offsets.Logical(out.first+int64(n-1))+1)) // no other goroutine tells
	}
	if out.err == nil && haveSenders(out.items) {
		o.ensureCurrent()
	}
	for i := range out.items {
		e := &out.items[i]
		if out.err == nil {
			at.Offset = o.Log.Offsets.Logical(out.first + int64(i))
		}
		g.notify(e, at, out.err)
		size += e.Size
	}
	if out.b != nil {
		g.recycleBatch(out.b)
	}
	g.room.Give(size)
}

// noteTruncation notes that the queue was truncated at RocketMQ's offset back. Messages that are sent now can stand
// there.
func (o *Outbox) noteTruncation(back int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acked = min(o.acked, back)
}

// ensureCurrent makes sure that positions are right before senders write them down. A new connection may lead to
// another log, and of two retained messages the one with the higher position counts. Pulls may need a moment longer
// than sends to get through.
func (o *Outbox) ensureCurrent() {
	ctx, cancel := o.producer.cluster.AskContext()
	defer cancel()
	err := o.producer.logs.EnsureCurrent(ctx, o.Log)
	for err != nil && !cluster.IsForbidden(err) && ctx.Err() == nil {
		cluster.Pause(ctx, cluster.AwayPause/10)
		err = o.producer.logs.EnsureCurrent(ctx, o.Log)
	}
	if err != nil && !cluster.IsForbidden(err) { // a node that may not read there has no positions to compare
		o.producer.cluster.Log.Warn("where messages stand in a queue is uncertain", "queue", o.Log.Name.String(), "err", err)
	}
}

// notify tells the end of one message.
func (p *Producer) notify(e *Item, at store.Position, err error) {
	switch {
	case err == nil:
	case e.qos0:
		p.stats.DroppedQoS0.Add(1)
	default:
		p.stats.Refused.Add(1)
	}
	if err != nil {
		at = store.Position{}
	}
	unsure := e.Unsure || err != nil && isAppended(err)
	switch {
	case e.From != nil:
		e.From.Ended(at, err, unsure)
	case e.done != nil:
		e.done.Appended(e.token, at, err)
	}
}

// getBatch returns an empty batch.
func (p *Producer) getBatch(o *Outbox) *batch {
	b := p.batches.Get().(*batch)
	b.o = o
	return b
}

// recycleBatch takes back a batch that nobody uses any more.
func (p *Producer) recycleBatch(b *batch) {
	clear(b.items)
	b.items, b.buf = b.items[:0], b.buf[:0]
	if cap(b.buf) > keepBatchBytes {
		b.buf = nil
	}
	b.o, b.from, b.bytes, b.lmq, b.tries, b.first, b.err = nil, 0, 0, false, 0, 0, nil
	b.req = remoting.SendRequest{}
	p.batches.Put(b)
}
