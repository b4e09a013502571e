package produce

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/gather"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
)

// Outbox holds the messages that are waiting to be appended to one queue. One batch is in flight at
// a time, while later messages accumulate in the next batch, called the filling batch. There is no
// timer: if nothing is in flight, a message is sent immediately. Messages wait while an earlier
// batch is retried, so the queue receives them in the order of the Append calls despite failures.
//
// Append blocks when the filling batch has reached MaxBatchBytes or the current limit on messages
// per batch. Only messages that have already waited elsewhere, for the session log or in another
// outbox, can start additional batches. Producer.budget bounds the size of those batches.
type Outbox struct {
	producer *Producer
	Log      *logical.Log
	window   *dispatchWindow // dispatch window of the queue's broker

	mu       sync.Mutex
	room     sync.Cond // signaled when the filling batch may have room
	waiters  int       // number of goroutines waiting for room
	inFlight *batch    // the batch that is in flight or waiting to be resent; nil if there is none
	// Whether a request for the in-flight batch is outstanding. If so, only the request's callback
	// may touch the batch.
	requested bool
	queue     []*batch // the batches that follow inFlight; the last one is filling
	// Maximum number of messages in a new batch; reduced while the broker is busy.
	limit int
	acked int64 // broker offset just after the last acknowledged message; 0 if unknown

	gather      gather.Policy
	gatherTimer *time.Timer // nil until a batch waits for more messages

	announced   []announced    // messages that are waiting for the session log, in order
	announcedIn map[stream]int // their number in each stream

	outcomes  []outcome // results that have not been reported yet, in order
	notifying bool      // whether a goroutine is reporting the results

	// Logical offset just after the last message whose success has been or is being reported.
	notifiedUpTo atomic.Int64
}

// outcome is the result of a run of consecutive messages.
type outcome struct {
	b        *batch // batch to recycle afterward; may be nil
	items    []Item // not empty if IsStored(err)
	first    int64  // broker offset of the first message, if IsStored(err)
	err      error
	timedOut bool // later messages of the same streams are stale until this is reported
}

func newOutbox(p *Producer, q *cluster.Queue) *Outbox {
	o := &Outbox{producer: p, Log: p.logs.LogOf(q), window: p.windowOf(q.Broker), limit: MaxBatchMessages}
	o.room.L = &o.mu
	return o
}

// put adds a message to the filling batch, waiting for room if necessary. If the barrier has closed
// since epoch was read, the topic's queue may have changed, so put adds nothing and returns false.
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
	defer o.unlockAndSend()

	// A follower gets its deadline when it is released, because it does not wait for the broker.
	isFollower := b == nil
	if isFollower {
		raw, err := EncodeEntry(out, false, codec.ResentAfter{})
		if err == nil {
			o.announceLocked(announced{Item: *e, raw: raw, isFollower: true})
		}
		return err == nil, err
	}

	e.Deadline = o.producer.Deadline()
	err := b.add(e, out)
	o.noteArrivalLocked(e)
	return err == nil, err
}

// admitLocked waits for a batch that has room for e. If e must follow an announced message, it
// waits for room among those instead, and returns no batch. It releases o.mu while it waits.
func (o *Outbox) admitLocked(e *Item, epoch uint64) (*batch, bool) {
	p := o.producer
	for {
		if p.closed.Load() || !p.barrier.openSince(epoch) {
			return nil, false
		}

		if o.mustFollowLocked(e) {
			if len(o.announced) < MaxBatchMessages {
				return nil, true
			}
		} else if b := o.findBatchLocked(e.Size, e.HasLMQs, false); b != nil {
			return b, true
		}

		p.cluster.BeforeWait() // or the publisher would stop its whole event loop
		o.waiters++
		o.room.Wait()
		o.waiters--
	}
}

// findBatchLocked returns the batch to which a message of the given size should be added. lmq says
// whether the message lists LMQs. If the filling batch is full, findBatchLocked returns nil, unless
// the extra argument allows it to start a new batch.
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

// takeNextBatchLocked returns the batch to send now, or nil if a batch is already in flight or none
// is waiting. The caller must hold o.mu, and must send the batch after releasing it.
func (o *Outbox) takeNextBatchLocked() *batch {
	if o.inFlight != nil || o.isGatheringLocked() {
		return nil
	}
	for len(o.queue) > 0 {
		b := o.queue[0]
		o.queue = append(o.queue[:0], o.queue[1:]...)
		if len(b.items) > 0 { // A batch is empty if its only message failed to encode.
			o.inFlight, o.requested = b, true
			o.wakeWaitersLocked()
			return b
		}
		o.producer.recycleBatch(b)
	}
	return nil
}

// wakeWaitersLocked wakes the goroutines that are waiting for room in put.
func (o *Outbox) wakeWaitersLocked() {
	if o.waiters > 0 {
		o.room.Broadcast()
	}
}

// send passes b, which must be the in-flight batch, to the client. It does not block.
func (o *Outbox) send(b *batch) {
	p := o.producer
	if !p.opts.Pulse().Alive() {
		o.sendAgain(b, ErrPaused)
		return
	}
	if !o.refuseStale(b) {
		return
	}
	if err := b.markPossibleDuplicates(); err != nil {
		o.refuse(b, err)
		return
	}
	addr, err := o.Log.Broker.LiveAddr()
	if err != nil {
		o.handleResponse(b, remoting.SendResult{}, err)
		return
	}
	if b.firstSentAt == 0 {
		b.firstSentAt = p.now()
	}
	b.sentAt = time.Now()
	if b.lmq {
		o.sendSingly(b, addr)
		return
	}
	p.stats.Sends.Add(1)
	if b.tries > 0 {
		p.stats.Resent.Add(1)
	}
	b.req = remoting.SendRequest{Topic: o.Log.Name.Topic, QueueID: o.Log.Name.ID, Born: p.opts.Clock(), Body: b.buf[b.from:], Batch: true}
	p.cluster.Client.Send(addr, &b.req, o.prepare(&b.req, &b.items[0]), b.onResponse)
}

// prepare completes a request whose first message is e, and returns its deadline. The request
// outlives e's own deadline if the broker is responsive, because it has probably stored e.
func (o *Outbox) prepare(r *remoting.SendRequest, e *Item) time.Time {
	return o.producer.cluster.PrepareWrite(o.Log.Broker, r, e.Deadline-o.producer.Elapsed())
}

// appended completes a batch that the broker has stored. It sends the next batch before it reports
// any results, so that the broker is not left idle while publishers are notified.
func (o *Outbox) appended(b *batch, res *remoting.SendResult) {
	n := int64(len(b.items))
	o.producer.stats.Appended.Add(n)
	o.window.noteAcked(o.Log.Queue, res.QueueOffset+n, n)
	err := o.producer.CheckStatus(o.Log.Name, len(b.items), res.Status)
	o.mu.Lock()
	o.acked = res.QueueOffset + n
	o.limit = min(o.limit*2, MaxBatchMessages)
	o.addOutcomeLocked(outcome{b: b, items: b.items, first: res.QueueOffset, err: err})
	o.inFlight, o.requested = nil, false
	o.beginGatheringLocked(b)
	next := o.takeNextBatchLocked()
	o.mu.Unlock()
	if next != nil {
		o.sendNext(next)
	}
	o.notify(false)
}

// addOutcomeLocked queues a result for notify to report.
func (o *Outbox) addOutcomeLocked(out outcome) {
	out.failSequences()
	if len(out.items) > 0 || out.b != nil {
		o.outcomes = append(o.outcomes, out)
	}
}

// notify reports the queued results in order, unless another goroutine is already doing so. The
// remoting client's goroutines must not block, so they set mayWait to false. Results that involve a
// Sender are then reported on a new goroutine.
func (o *Outbox) notify(mayWait bool) {
	o.mu.Lock()
	if o.notifying {
		o.mu.Unlock()
		return
	}
	o.notifying = true
	o.notifyLocked(mayWait)
}

// notifyLocked is the loop of the goroutine that reports the results. The caller must hold o.mu,
// which notifyLocked releases.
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
	clear(o.outcomes[:cap(o.outcomes)]) // Do not keep the messages' memory alive.
	o.notifying = false
	o.mu.Unlock()
}

// notifyOutcome reports one outcome, and then returns the messages' bytes to the budget.
func (o *Outbox) notifyOutcome(out *outcome) {
	p := o.producer
	isStored := IsStored(out.err)

	// New subscriptions start at notifiedUpTo. Failed messages have no offsets, and counting them
	// would make a subscription skip the next messages.
	if isStored {
		last := out.first + int64(len(out.items)-1)
		// There is no race, because only one goroutine reports results at a time.
		o.notifiedUpTo.Store(max(o.notifiedUpTo.Load(), o.Log.Offsets.Logical(last)+1))
	}
	if isStored && haveSenders(out.items) {
		o.ensureCurrent()
	}

	var size int64
	at := store.Position{Queue: o.Log.Key}
	for i := range out.items {
		e := &out.items[i]
		if isStored {
			at.Offset = o.Log.Offsets.Logical(out.first + int64(i))
		}
		p.notify(e, at, out.err)
		size += e.Size
	}

	// The publishers have been told, so what they send from now on is no longer stale.
	if out.timedOut {
		p.cutAfter(out.items, time.Now())
	}

	if out.b != nil {
		p.recycleBatch(out.b)
	}
	p.budget.Release(size)
}

// noteTruncation records that the queue was truncated at the given broker offset, which is where
// the broker stores the next message. Otherwise the mark of a resend would point beyond its
// original, and readers would deliver both.
func (o *Outbox) noteTruncation(truncatedAt int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acked = min(o.acked, truncatedAt)
}

// ensureCurrent brings the queue's offset mapping up to date before Senders persist positions.
// After a reconnect, the broker's log may have been truncated. Positions must reflect that, because
// the retained message with the higher position wins. ensureCurrent retries after an error, because
// the pull connection may recover a little later than the send connection.
func (o *Outbox) ensureCurrent() {
	ctx, cancel := o.producer.cluster.QueryContext()
	defer cancel()
	err := o.producer.logs.EnsureCurrent(ctx, o.Log)
	for err != nil && !cluster.IsForbidden(err) && ctx.Err() == nil {
		syncutil.Sleep(ctx, cluster.RetryDelay/10)
		err = o.producer.logs.EnsureCurrent(ctx, o.Log)
	}
	// A node that is not allowed to read the queue has no positions to compare.
	if err != nil && !cluster.IsForbidden(err) {
		o.producer.cluster.Log.Warn("failed to verify a queue's offsets; message positions may be wrong",
			"queue", o.Log.Name.String(), "err", err)
	}
}

// notify reports the result of one message.
func (p *Producer) notify(e *Item, at store.Position, err error) {
	isStored := IsStored(err)
	if isStored && (e.qos0 || e.IsWill) { // There is no acknowledgment to withhold.
		err = nil
	}
	switch {
	case err == nil:
	case e.qos0:
		p.stats.DroppedQoS0.Add(1)
	default:
		p.stats.Refused.Add(1)
	}
	if !isStored {
		at = store.Position{}
	}
	maybeStored := e.MaybeStored || (isStored && err != nil)
	switch {
	// The message may have been stored after newer ones, so it must not be retained.
	case e.Sender != nil && isStored && p.isSuperseded(e):
		e.Sender.Ended(store.Position{}, errMoved, true)
	case e.Sender != nil:
		e.Sender.Ended(at, err, maybeStored)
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

// recycleBatch returns a batch that is no longer in use to the pool.
func (p *Producer) recycleBatch(b *batch) {
	clear(b.items)
	b.items, b.buf = b.items[:0], b.buf[:0]
	if int64(cap(b.buf)) > min(maxKeptBatchBytes, p.opts.MaxPendingBytes/keptBatchDivisor) {
		b.buf = nil
	}
	b.o, b.from, b.bytes, b.lmq, b.tries, b.firstSentAt, b.err = nil, 0, 0, false, 0, 0, nil
	b.req = remoting.SendRequest{}
	p.batches.Put(b)
}
