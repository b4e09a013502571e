package produce

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
)

const (
	unbatchedMessages = 64 // in a batch that is sent message by message
	unbatchedWindow   = 16 // requests under way at once; more would make brokers busy, not faster
)

// unbatched is a batch that is sent message by message, because brokers add no light-queue entries for messages in a
// batch. Brokers handle requests side by side. So of each MQTT topic one message is under way at a time, in order.
// Messages of different topics are under way together, and come into the queue in any order. After an error no more
// requests begin. The messages that were not appended stay the batch under way, so nothing overtakes them.
type unbatched struct {
	o *Outbox
	b *batch // nobody changes it until finish

	addr string

	mu    sync.Mutex
	list  []single // by item of b
	ready []int    // items that may be sent now
	away  int      // requests under way
	stop  bool     // a request has failed
	over  bool     // finish was called
}

// single is the state of one message.
type single struct {
	next   int    // the next message of the same MQTT topic; 0: there is none
	limits int    // how often sendWithin has removed light queues
	props  []byte // properties with the remaining light queues; nil: the item's
	ended  bool
	res    remoting.SendResult
	err    error // why nobody knows that it is appended, once it has ended
	unsafe error // it is appended, but with weaker durability than demanded
}

// sendSingly sends b message by message. b is under way. sendSingly does not block.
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

// sendReady sends the messages that may be sent now. It calls finish when all requests have ended.
func (w *unbatched) sendReady() {
	for {
		i, over := w.takeNext()
		switch {
		case over:
			w.finish()
			return
		case i < 0:
			return
		}
		w.send(i)
	}
}

// takeNext returns the item to send now; -1: none. over: all have ended, and the caller calls finish.
func (w *unbatched) takeNext() (i int, over bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.stop && w.away < unbatchedWindow && len(w.ready) > 0 {
		i, w.ready = w.ready[0], w.ready[1:]
		w.away++
		return i, false
	}
	over = w.away == 0 && !w.over
	w.over = w.over || over
	return -1, over
}

func (w *unbatched) send(i int) {
	g := w.o.producer
	one, _, err := message.DecodeBatchEntry(w.b.raw(i))
	if err != nil {
		w.answered(i, remoting.SendResult{}, fmt.Errorf("a message that was encoded: %w: %w", err, remoting.ErrNotSent)) // a fault of this program
		return
	}
	if props := w.list[i].props; props != nil {
		one.Properties = props
	}
	g.stats.Sends.Add(1)
	if w.b.tries > 0 {
		g.stats.Resent.Add(1)
	}
	r := remoting.SendRequest{
		Topic: w.o.Log.Name.Topic, QueueID: w.o.Log.Name.ID, Born: g.opts.Clock(), Flag: one.Flag, Properties: string(one.Properties), Body: one.Body,
	}
	g.cluster.Client.Send(w.addr, &r, time.Now().Add(w.o.patience(&w.b.items[i])), func(res remoting.SendResult, err error) { w.answered(i, res, err) })
}

// answered is called at the end of every request, on a goroutine of the client, or on that of sendReady if the client
// refuses the request at once.
func (w *unbatched) answered(i int, res remoting.SendResult, err error) {
	if err != nil && w.list[i].limits < 2 {
		if outcome, answered := cluster.OutcomeOf(err); answered && outcome == remoting.LightQueuesFull {
			w.o.producer.cluster.Tasks.Go(func() { w.sendWithin(i) })
			return
		}
	}
	var unsafe error
	if err == nil {
		unsafe = w.o.checkStatus(1, &res)
	}
	w.mu.Lock()
	one := &w.list[i]
	one.ended, one.res, one.err, one.unsafe = true, res, err, unsafe
	w.away--
	switch {
	case err != nil:
		w.stop = true
	case one.next > 0:
		w.ready = append(w.ready, one.next)
	}
	w.mu.Unlock()
	w.sendReady()
}

// fate is what to do with the remaining messages.
type fate struct {
	again     error // send them again after a pause
	elsewhere error // the queue takes no messages any more
}

// finish ends the messages that were appended or refused, and goes on with the rest. All requests have ended.
func (w *unbatched) finish() {
	o, b := w.o, w.b
	refused, f := w.judge()
	o.mu.Lock()
	w.settleLocked(refused)
	left := len(b.items) > 0
	next := b
	if !left {
		o.producer.recycleBatch(b)
		o.flight, o.requested = nil, false
		next = o.takeNextBatchLocked()
	}
	o.mu.Unlock()
	switch {
	case left && f.elsewhere != nil:
		o.producer.cluster.Tasks.Go(func() { o.reroute(b, f.elsewhere) })
	case left && f.again != nil:
		o.sendAgain(b, f.again)
	case next != nil:
		o.send(next)
	}
	o.notify(false)
}

// judge returns the errors of messages that are refused, by index, and what to do with the rest.
func (w *unbatched) judge() (refused map[int]error, f fate) {
	refused = map[int]error{}
	for i := range w.list {
		err := w.list[i].err
		if err == nil {
			continue
		}
		switch v, _ := judge(err, 1); v {
		case sendElsewhere:
			f.elsewhere = err
		case sendAgain:
			f.again = err
		default:
			refused[i] = w.o.lastingError(err)
		}
	}
	return refused, f
}

// settleLocked tells the ends, and makes b of the remaining messages. The caller holds the outbox's mu.
func (w *unbatched) settleLocked(refused map[int]error) {
	o, b := w.o, w.b
	old := *b
	items := slices.Clone(b.items)
	b.buf, b.from, b.items, b.bytes, b.lmq = nil, 0, nil, 0, false
	after := codec.ResentAfter{Offset: o.acked, Since: b.first}
	var acked int64
	for i := range items {
		e, one := items[i:i+1:i+1], &w.list[i]
		if one.err != nil {
			_, unsure := judge(one.err, 1)
			w.endOrKeepLocked(&e[0], old.raw(i), refused[i], unsure, after)
			continue
		}
		if !one.ended {
			b.addRaw(&e[0], old.raw(i))
			continue
		}
		o.producer.stats.Appended.Add(1)
		acked = max(acked, one.res.QueueOffset+1)
		b.tries = 0
		o.addOutcomeLocked(outcome{items: e, first: one.res.QueueOffset, err: one.unsafe})
	}
	if acked > 0 { // lower than before if the queue was truncated
		o.acked = acked
	}
	if len(b.items) == 0 {
		o.limit = min(o.limit*2, MaxBatchMessages)
	}
}

// endOrKeepLocked ends a message that failed, or leaves it in the batch. The caller holds the outbox's mu.
func (w *unbatched) endOrKeepLocked(e *Item, raw []byte, refused error, unsure bool, after codec.ResentAfter) {
	if refused == nil && unsure && !e.Unsure {
		again, err := appendMarked(nil, raw, after)
		if err == nil {
			raw = again
		}
		refused = err
	}
	e.Unsure = e.Unsure || unsure
	if refused != nil {
		w.o.addOutcomeLocked(outcome{items: []Item{*e}, err: refused})
		return
	}
	w.b.addRaw(e, raw)
}
