package sessions

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
)

// intent tracks an incoming QoS 2 message of a persistent session until it is stored. The message
// is sent only after a Receive record is durable in the session log. There are then three possible
// outcomes:
//
//   - The message is stored. A Fulfilled record is written, and the client is acknowledged.
//   - The message is definitely rejected. A Refused record is written, and the client gets an
//     error.
//   - The outcome is unknown, or the message is not durable. The intent stays pending, and when the
//     client resends the message, the queue is searched for its key.
//
// As a result, the message is stored exactly once regardless of when a node crashes, and a client
// that has been acknowledged never has to resend it.
type intent struct {
	set    *intents
	client string
	id     uint16
	topic  string

	// Records the message as retained. It is nil if the message is not retained or the Recorder has
	// already been called.
	retain produce.Recorder

	outbox atomic.Pointer[produce.Outbox] // the outbox that the message goes to
	// Sequence number of the last Receive record. Completions of earlier records are ignored.
	seq atomic.Uint64
	// The last intent written to the session log; Key is empty if there was none.
	durable store.Intent

	// A connection may have loaded the session before the session log showed the message as stored,
	// and the client will then resend the message on that connection. The intent of a stored
	// message is kept for as long as that is possible. The following fields are guarded by
	// intents.mu.
	stored bool // whether the message is stored; if so, the next field holds its position
	at     store.Position
	logged bool // whether Fulfilled is durable, so that any later load of the session sees it
	loaded bool // whether the session was loaded before Fulfilled was durable

	waiters []waiter // guarded by intents.mu
	// Whether the message is being sent, rather than only pending; guarded by intents.mu.
	inFlight bool
	// Whether the session has ended, in which case the outcome is not written to the session log;
	// guarded by intents.mu.
	sessionEnded bool
}

// waiter is a publisher that is waiting for the outcome of an intent.
type waiter struct {
	done  store.Completion
	token uint64
}

// append sends an incoming QoS 2 message of a persistent session. It may block on the network if
// the client has sent the message before and that attempt had an unknown outcome.
func (rs *intents) append(m *store.Message, retain produce.Recorder, done store.Completion, token uint64) {
	r, pending, err := rs.enter(m, waiter{done, token})
	if r == nil || r.stored {
		produce.ForgetRecord(retain)
	}
	switch {
	case r != nil && r.stored:
		waiter{done, token}.notify(r.at, nil)
		return
	case err != nil:
		rs.k.producer.Refuse(m, done, token, err)
		return
	// The message is already in flight. This publisher is notified when that attempt ends.
	case r == nil:
		return
	}
	r.retain = retain
	e := produce.Item{Topic: r.topic, Origin: m.Origin, Accepted: time.Now(), Sender: r}
	if pending && rs.findStored(r, m) {
		return
	}
	if pending {
		defer rs.awaitRetry(r)
	}
	if err := rs.send(r, m, &e); err != nil {
		rs.k.producer.CountRefusal()
		// A pending intent stays pending, so that the next resend searches again.
		r.Ended(store.Position{}, err, r.durable.Key != "")
	}
}

// awaitRetry waits for a retry that has gone to its original queue although its topic now uses
// another one, because the client's next message could overtake it.
func (rs *intents) awaitRetry(r *intent) {
	ended := make(chan struct{})
	rs.mu.Lock()
	inFlight, topic, o := r.inFlight, r.topic, r.outbox.Load()
	if inFlight {
		r.waiters = append(r.waiters, waiter{done: store.ErrorFunc(func(error) { close(ended) })})
	}
	rs.mu.Unlock()
	if !inFlight || o == nil {
		return
	}
	if q, _ := rs.k.registry.SelectQueue(topic); q != o.Log.Queue {
		select {
		case <-ended:
		case <-time.After(rs.k.opts.QueueFailover):
		}
	}
}

// findStored searches the queue for the message of a pending intent. It reports whether that
// completed the intent, which happens if the message is found or the search fails. Like a send, it
// waits up to QueueFailover for an unavailable queue, unless its topic has failed over already.
func (rs *intents) findStored(r *intent, m *store.Message) bool {
	ctx, cancel := context.WithTimeout(rs.k.ctx, rs.k.opts.QueueFailover)
	defer cancel()
	at, ok, err := rs.k.findDurable(ctx, r.topic, r.durable.Key, r.durable.At, r.durable.Since)
	for wait := cluster.MinBackoff; errors.Is(err, store.ErrUnavailable); wait = min(2*wait, cluster.MaxBackoff) {
		q := rs.k.cluster.FindQueue(r.durable.At.Queue)
		if q != nil && !q.IsWritable() && (!q.Broker.MayRead() || errors.Is(err, cluster.ErrLessDurable)) {
			break
		}
		syncutil.Sleep(ctx, wait)
		if ctx.Err() != nil {
			break
		}
		at, ok, err = rs.k.findDurable(ctx, r.topic, r.durable.Key, r.durable.At, r.durable.Since)
	}
	switch {
	case errors.Is(err, errQueueGone):
		r.durable.Key, r.durable.At = "", store.Position{}
	case err != nil:
		rs.k.producer.CountRefusal()
		r.Ended(store.Position{}, fmt.Errorf("check whether message %d of %.200q is already stored: %w", r.id, r.client, err), true)
		return true
	case ok:
		if r.retain != nil {
			r.retain.Backdate(m, r.durable.Since)
		}
		r.Ended(at, nil, false)
		return true
	}
	return false
}

// send encodes a message and records in the session log that it is about to be sent.
func (rs *intents) send(r *intent, m *store.Message, e *produce.Item) error {
	p := rs.k.producer
	return p.Encode(m, r.durable.Key, func(out codec.Encoded, key string) error {
		size := int64(produce.EntrySize(out))
		if err := p.AcquireBytes(size); err != nil {
			return err
		}
		e.Size, e.HasLMQs = size, out.HasLMQs
		err := p.WithOutbox(e, func() (*cluster.Queue, error) { return rs.k.queueForRetry(r.topic, r.durable.At.Queue) },
			func(o *produce.Outbox) error { return r.sendTo(o, e, out, key) })
		if err != nil {
			p.ReleaseBytes(size)
		}
		return err
	})
}

// sendTo records in the session log that the message goes to o's queue. No message moves between
// outboxes during the call.
func (r *intent) sendTo(o *produce.Outbox, e *produce.Item, out codec.Encoded, key string) error {
	if r.set.k.producer.IsClosed() {
		return store.ErrClosed
	}
	var after codec.ResentAfter
	e.MaybeStored = r.durable.Key != "" && r.durable.At.Queue == o.Log.Key
	if e.MaybeStored {
		// The search did not find the message, but an earlier request may still be in flight.
		after = codec.ResentAfter{Offset: o.Log.Offsets.Broker(r.durable.At.Offset), Since: r.durable.Since}
	}
	raw, err := produce.EncodeEntry(out, e.MaybeStored, after)
	if err != nil {
		return err
	}
	r.durable.PacketID, r.durable.Key = r.id, key
	r.announce(o, e, raw)
	return nil
}

// announce writes a Receive record that names o's queue. The message enters o once the record is
// durable.
func (r *intent) announce(o *produce.Outbox, e *produce.Item, raw []byte) {
	seq := r.seq.Add(1)
	r.outbox.Store(o)
	if !e.MaybeStored {
		r.durable.At = store.Position{Queue: o.Log.Key, Offset: o.Log.Offsets.Logical(o.LastAcked())}
	}
	r.durable.Since = r.set.k.now()
	durable := r.durable
	o.Announce(e, raw, seq)
	r.set.k.sessionLog.Change(&store.Change{Kind: store.Receive, Client: r.client, Intent: durable}, r, seq)
}

// MoveTo implements produce.Sender. The new queue must be recorded in the session log before the
// message is sent there.
func (r *intent) MoveTo(to *produce.Outbox, e *produce.Item, raw []byte) bool {
	r.announce(to, e, raw)
	return true
}

// MaybeSentElsewhere implements produce.Sender. It always returns false, because no other node
// sends this message.
func (r *intent) MaybeSentElsewhere() (after codec.ResentAfter, maybeSent bool) { return after, false }

// Appended implements store.Completion for the Receive record.
func (r *intent) Appended(seq uint64, _ store.Position, err error) {
	o := r.outbox.Load()
	if err == nil {
		o.PutAnnounced(r, seq)
	} else if size, ok := o.Withdraw(r, seq); ok {
		r.fail(err, size)
	}
}

// fail completes r after the session log has rejected its Receive record. Nothing was sent, so only
// the client has to be notified.
func (r *intent) fail(err error, size int64) {
	rs := r.set
	rs.k.producer.CountRefusal()
	produce.ForgetRecord(r.retain)
	r.retain = nil
	for _, w := range rs.leave(r, false) {
		w.notify(store.Position{}, err)
	}
	rs.k.producer.ReleaseBytes(size)
}

// Ended implements produce.Sender. It appends the outcome to the session log before it notifies the
// publishers. The caller releases the message's bytes.
func (r *intent) Ended(at store.Position, err error, maybeStored bool) {
	retain := r.retain
	r.retain = nil
	// An error is reported on this goroutine, before the publisher's next message can overtake.
	if retain == nil || !produce.IsStored(err) {
		produce.ForgetRecord(retain)
		r.finish(at, err, maybeStored)
		return
	}
	retain.Write(at, err, maybeStored, func(err error) {
		r.set.k.cluster.Tasks.Go(func() { r.finish(at, err, true) })
	})
}

// finish is the part of Ended that runs once the retained record, if any, has been written.
func (r *intent) finish(at store.Position, err error, maybeStored bool) {
	rs := r.set
	switch known := r.durable.Key != ""; {
	case rs.hasSessionEnded(r):
	case err == nil:
		rs.markStored(r, at)
		rs.k.sessionLog.Change(&store.Change{Kind: store.Fulfilled, Client: r.client, PacketID: r.id}, fulfilledCompletion{r}, 0)
	case maybeStored:
	case known:
		rs.k.sessionLog.Change(&store.Change{Kind: store.Refused, Client: r.client, PacketID: r.id}, nil, 0)
	}
	for _, w := range rs.leave(r, err != nil && maybeStored) {
		w.notify(at, err)
	}
}

// fulfilledCompletion is notified when the Fulfilled record of a message is durable.
type fulfilledCompletion struct{ r *intent }

// Appended implements store.Completion. It ignores the error, because a failure of the session log
// stops the store.
func (c fulfilledCompletion) Appended(uint64, store.Position, error) {
	p := c.r.set
	p.mu.Lock()
	defer p.mu.Unlock()
	c.r.logged = true
	if !c.r.loaded && c.r.stored {
		p.removeLocked(c.r)
	}
}

func (w waiter) notify(at store.Position, err error) {
	if w.done != nil {
		w.done.Appended(w.token, at, err)
	}
}
