package produce

import (
	"fmt"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	unbatchedMessages = 64 // maximum size of a batch whose messages are sent individually
	// Maximum number of concurrent requests; more would overload brokers without adding throughput.
	unbatchedWindow = 16
)

// unbatched sends the messages of a batch individually, because brokers do not create LMQ entries
// for batched messages.
//
// Brokers process requests concurrently, so to preserve the order within an MQTT topic, only one
// message per topic is in flight at a time. Messages with different topics are sent concurrently
// and may be stored in any order. After an error, no new requests are started. The messages that
// were not stored stay in the outbox's in-flight batch, so later messages cannot overtake them.
type unbatched struct {
	o *Outbox
	b *batch // not modified until finish is called

	addr string

	mu       sync.Mutex
	list     []single // state of each item in b
	ready    []int    // indexes of the items that may be sent now
	inFlight int      // number of requests in flight
	failed   bool     // whether a request has failed
	finished bool     // whether finish has been called
}

// single is the state of one individually sent message.
type single struct {
	next       int    // index of the next message with the same MQTT topic; 0 if there is none
	lmqRetries int    // number of times that resendToExistingLMQs has removed LMQs
	props      []byte // properties with the reduced list of LMQs; nil to use the item's own
	ended      bool
	res        remoting.SendResult
	err        error // error of the request, once it has completed
	notDurable error // set if the message was stored with weaker durability than required
}

// sendSingly sends the messages of b, which must be the in-flight batch, individually. It does not
// block.
func (o *Outbox) sendSingly(b *batch, addr string) {
	w := &unbatched{o: o, b: b, addr: addr, list: make([]single, len(b.items))}
	last := make(map[string]int, len(b.items))
	for i := range b.items {
		topic := b.items[i].Topic
		if before, ok := last[topic]; ok {
			w.list[before].next = i
		} else {
			w.ready = append(w.ready, i)
		}
		last[topic] = i
	}
	w.sendReady()
}

// sendReady sends every message that may be sent now. It calls finish once all requests have
// completed.
func (w *unbatched) sendReady() {
	for {
		i, finished := w.takeNext()
		switch {
		case finished:
			w.finish()
			return
		case i < 0:
			return
		}
		w.send(i)
	}
}

// takeNext returns the index of the item to send now, or -1 if there is none. finished is true if
// all requests have completed and the caller must call finish.
func (w *unbatched) takeNext() (i int, finished bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.failed && w.inFlight < unbatchedWindow && len(w.ready) > 0 {
		i, w.ready = w.ready[0], w.ready[1:]
		w.inFlight++
		return i, false
	}
	finished = w.inFlight == 0 && !w.finished
	w.finished = w.finished || finished
	return -1, finished
}

func (w *unbatched) send(i int) {
	p := w.o.producer
	one, _, err := message.DecodeBatchEntry(w.b.raw(i))
	if err != nil {
		// This would be a bug, because the producer encoded the entry itself.
		w.handleResponse(i, remoting.SendResult{}, fmt.Errorf("decode a batch entry: %w: %w", err, remoting.ErrNotSent))
		return
	}
	if props := w.list[i].props; props != nil {
		one.Properties = props
	}
	p.stats.Sends.Add(1)
	if w.b.tries > 0 {
		p.stats.Resent.Add(1)
	}
	r := remoting.SendRequest{
		Topic: w.o.Log.Name.Topic, QueueID: w.o.Log.Name.ID, Born: p.opts.Clock(), Flag: one.Flag,
		Properties: string(one.Properties), Body: one.Body,
	}
	p.cluster.Client.Send(w.addr, &r, w.o.prepare(&r, &w.b.items[i]),
		func(res remoting.SendResult, err error) { w.handleResponse(i, res, err) })
}

// handleResponse is called when a request completes. It runs on a goroutine of the remoting client,
// or on the goroutine of sendReady if the client rejects the request immediately.
func (w *unbatched) handleResponse(i int, res remoting.SendResult, err error) {
	w.o.producer.cluster.NoteWrite(w.o.Log.Broker, res.Status, err)
	if err != nil && w.list[i].lmqRetries < 2 {
		if outcome, answered := cluster.OutcomeOf(err); answered && outcome == remoting.LMQQuotaExceeded {
			w.o.producer.cluster.Tasks.Go(func() { w.resendToExistingLMQs(i) })
			return
		}
	}
	var notDurable error
	if err == nil {
		notDurable = w.o.producer.CheckStatus(w.o.Log.Name, 1, res.Status)
	}
	w.mu.Lock()
	one := &w.list[i]
	one.ended, one.res, one.err, one.notDurable = true, res, err, notDurable
	w.inFlight--
	switch {
	case err != nil, notDurable != nil:
		w.failed = true
	case one.next > 0:
		w.ready = append(w.ready, one.next)
	}
	w.mu.Unlock()
	w.sendReady()
}

// retryPlan says how to proceed with the messages that remain in the batch.
type retryPlan struct {
	resend  error // if set, resend them after a backoff
	reroute error // if set, the queue no longer accepts messages
}

// finish reports the results of the messages that were stored or rejected, and continues with the
// rest. It is called after all requests have completed.
func (w *unbatched) finish() {
	o, b := w.o, w.b
	refused, f := w.classifyFailures()
	o.mu.Lock()
	w.settleLocked(refused)
	left := len(b.items) > 0
	next := b
	if !left {
		o.producer.recycleBatch(b)
		o.inFlight, o.requested = nil, false
		next = o.takeNextBatchLocked()
	}
	o.mu.Unlock()
	switch {
	case left && f.reroute != nil:
		o.producer.cluster.Tasks.Go(func() { o.reroute(b, f.reroute) })
	case left && f.resend != nil:
		o.sendAgain(b, f.resend)
	case next != nil:
		o.sendNext(next)
	}
	o.notify(false)
}

// classifyFailures returns the errors of the permanently rejected messages by index, and how to
// proceed with the rest.
func (w *unbatched) classifyFailures() (refused map[int]error, f retryPlan) {
	refused = map[int]error{}
	for i := range w.list {
		err := w.list[i].err
		if err == nil {
			continue
		}
		switch v, _ := classifyFailure(err, 1); v {
		case actionReroute:
			f.reroute = err
		case actionResend:
			f.resend = err
		default:
			refused[i] = w.o.permanentError(err)
		}
	}
	return refused, f
}

// settleLocked queues the results of the completed messages and rebuilds the batch from the
// remaining ones. The caller must hold the outbox's mutex.
func (w *unbatched) settleLocked(refused map[int]error) {
	o, b := w.o, w.b
	old := *b
	items := slices.Clone(b.items)
	b.buf, b.from, b.items, b.bytes, b.lmq = nil, 0, nil, 0, false
	after := codec.ResentAfter{Offset: o.acked, Since: b.firstSentAt}

	var acked int64
	for i := range items {
		e, one := items[i:i+1:i+1], &w.list[i]
		if one.err != nil {
			_, maybeStored := classifyFailure(one.err, 1)
			w.endOrKeepLocked(&e[0], old.raw(i), refused[i], maybeStored, after)
			continue
		}
		if !one.ended {
			b.addRaw(&e[0], old.raw(i))
			continue
		}
		o.producer.stats.Appended.Add(1)
		acked = max(acked, one.res.QueueOffset+1)
		b.tries = 0
		o.addOutcomeLocked(outcome{items: e, first: one.res.QueueOffset, err: one.notDurable})
	}

	if acked > 0 { // The new value can be lower than the old one if the queue was truncated.
		o.acked = acked
	}
	if len(b.items) == 0 { // Otherwise the batches would stay small after the broker was busy.
		o.limit = min(o.limit*2, MaxBatchMessages)
	}
}

// endOrKeepLocked handles a message whose request failed, either by failing it or by keeping it in
// the batch for a retry. The caller must hold the outbox's mutex.
func (w *unbatched) endOrKeepLocked(e *Item, raw []byte, refused error, maybeStored bool, after codec.ResentAfter) {
	if refused == nil && maybeStored && !e.MaybeStored {
		resend, err := appendMarked(nil, raw, after)
		if err == nil {
			raw = resend
		}
		refused = err
	}
	e.MaybeStored = e.MaybeStored || maybeStored
	if refused != nil {
		w.o.addOutcomeLocked(outcome{items: []Item{*e}, err: refused})
		return
	}
	w.b.addRaw(e, raw)
}
