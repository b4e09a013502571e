package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

const (
	// finishTimeout is how long a stopping consumer waits for results, to avoid duplicates.
	finishTimeout = time.Second
	// callBytes is the memory of a call without its messages, such as that of a TLS connection.
	callBytes = 32 << 10
)

// MaxCalls returns how many concurrent calls a consumer with the given share of memory may make.
func MaxCalls(share int) int { return max(share/callBytes, 1) }

// pump passes the messages of a session to a Sink. It acknowledges a message only after the sink
// has, so the session resends everything else after a crash.
//
// The hash of its topic assigns each message to a lane. A lane has at most one call in flight, and
// repeats it until it succeeds, which keeps each topic in order. One goroutine owns the pump.
type pump struct {
	*Attachment
	PumpOptions
	sink     Sink
	lanes    []lane
	nextLane int // lanes take turns if they cannot all have a call
	calls    int
	answered chan *lane
	taken    []session.Delivery

	limit       batchLimit
	rejections  rejections
	resumeAt    time.Time // from Failure.RetryAfter
	delivered   bool      // a call has succeeded since the last failure
	succeededAt time.Time
	state       State // as last reported
}

type lane struct {
	queue []*Message
	// batch is the number of messages, from the start of queue, in the current call. A retry has
	// the same messages, and thus the same ID.
	batch, bytes  int
	inFlight      bool
	result        error         // written by the call's goroutine
	backoff       time.Duration // not 0 while the first message is being retried
	retryAt       time.Time
	err, response string // of the last attempt, while backoff is not 0
}

// Pump implements Spec.Serve for a sink.
func (a *Attachment) Pump(ctx context.Context, sink Sink, o PumpOptions) error {
	p := &pump{
		Attachment: a, PumpOptions: o, sink: sink, lanes: make([]lane, o.Lanes), answered: make(chan *lane, o.Lanes),
		limit: batchLimit{bytes: maxBatchBytes}, state: Idle,
	}
	calls, cancel := context.WithCancel(ctx)
	err := p.run(calls)
	cancel()
	p.finishCalls()
	a.Session.Stop(err)
	p.take()
	for i := range p.lanes {
		for _, m := range p.lanes[i].queue {
			if m.PacketID == 0 { // the session keeps the others
				p.CountDrop(&m.Record, DropOffline)
			}
		}
	}
	p.Update(func(c *Condition) { c.rejections, c.failures = 0, failures{} })
	return err
}

func (p *pump) run(ctx context.Context) error {
	tick, retry := syncutil.NewTicker(time.Second), time.NewTimer(0)
	defer tick.Stop()
	defer retry.Stop()
	for ctx.Err() == nil {
		p.take()
		if wait := p.startCalls(ctx); wait > 0 {
			retry.Reset(wait)
		}
		p.reportState()
		select {
		case <-ctx.Done():
		case <-p.Session.Ended():
			return p.Session.Err()
		case l := <-p.answered:
			p.endCall(l, ctx.Err() != nil)
		case request := <-p.Discards:
			request.Count <- 0 // setting a message aside would break the order
		case now := <-tick.C:
			p.reportFailures()
			p.Tick(now, p.oldestArrival())
		case <-p.Session.Ready():
		case <-retry.C:
		}
	}
	return ctx.Err()
}

// finishCalls waits for the calls in flight, for as long as their messages can be acknowledged.
func (p *pump) finishCalls() {
	for timeout := time.After(finishTimeout); p.calls > 0; {
		select {
		case l := <-p.answered:
			p.endCall(l, true)
		case <-p.Session.Ended():
			return
		case <-timeout:
			return
		}
	}
}

// take moves the messages that the session has delivered into their lanes.
func (p *pump) take() {
	p.taken = p.Session.Take(p.taken)
	p.Counters.Held.Add(int64(len(p.taken)))
	now := time.Now()
	for i := range p.taken {
		m := &Message{Delivery: p.taken[i], arrived: now}
		switch l := &p.lanes[laneOf(m.Topic, len(p.lanes))]; {
		case !p.Session.Wants(m.Topic):
			p.LogDrop("out", m.Topic, "its changed topics no longer match the message")
			p.drop(m, DropUnmapped)
		case m.IsBorrowed() && (now.Before(l.retryAt) || now.Before(p.resumeAt)):
			p.drop(m, DropOffline)
		default:
			l.queue = append(l.queue, m)
		}
	}
}

// startCalls starts a call in each lane that is ready. It returns the time until the next retry, or
// 0 if there is none.
func (p *pump) startCalls(ctx context.Context) (next time.Duration) {
	now, first, maxCalls := time.Now(), p.nextLane, MaxCalls(p.Session.Share())
	for i := first; i < first+len(p.lanes) && p.calls < maxCalls; i++ {
		l := &p.lanes[i%len(p.lanes)]
		if l.inFlight || len(l.queue) == 0 {
			continue
		}
		if !now.Before(l.retryAt) && !now.Before(p.resumeAt) && p.fillBatch(l, now) {
			l.inFlight, p.calls, p.nextLane = true, p.calls+1, (i+1)%len(p.lanes)
			batch := l.queue[:l.batch]
			go func() {
				l.result = p.sink.Deliver(ctx, batch)
				p.answered <- l
			}()
		} else if wait := max(l.retryAt.Sub(now), p.resumeAt.Sub(now)); wait > 0 {
			next = min(cmp.Or(next, wait), wait)
		} else if len(l.queue) > 0 {
			next = min(cmp.Or(next, session.LoadInterval), session.LoadInterval)
		}
	}
	return next
}

// fillBatch chooses the messages for a lane's next call, and reports whether there are any. It does
// not wait for a batch to fill, because batches grow by themselves when the receiver is slow.
func (p *pump) fillBatch(l *lane, now time.Time) bool {
	count, limit := l.batch, maxBatchBytes
	if count == 0 {
		count, limit = p.BatchSize, p.limit.bytes
	}
	l.batch, l.bytes = 0, 0
	for l.batch < min(count, len(l.queue)) {
		m := l.queue[l.batch]
		if l.batch > 0 && (l.bytes+m.size() > limit || m.Unloaded) {
			break
		}
		switch err := p.Session.Load(&m.Delivery); {
		case m.IsExpired(now) || errors.Is(err, store.ErrExpired):
			p.drop(m, DropExpired)
			l.queue = slices.Delete(l.queue, l.batch, l.batch+1)
		case errors.Is(err, session.ErrNoMemory):
			l.batch = min(count, len(l.queue))
			return false
		case err != nil:
			p.retryLater(l, fmt.Errorf("read a message from the store: %w", err), "")
			return false
		default:
			l.batch, l.bytes = l.batch+1, l.bytes+m.size()
		}
	}
	if l.batch == 0 {
		*l = lane{}
	}
	return l.batch > 0
}

func (p *pump) endCall(l *lane, stopping bool) {
	l.inFlight, p.calls = false, p.calls-1
	if l.result == nil {
		p.noteSuccess()
		p.Counters.Sent.Add(int64(l.batch))
		p.completeBatch(l)
	} else if !stopping {
		p.handleFailure(l)
	}
}

func (p *pump) completeBatch(l *lane) {
	for _, m := range l.queue[:l.batch] {
		p.Session.Ack(&m.Delivery)
	}
	p.Counters.Held.Add(-int64(l.batch))
	clear(l.queue[:l.batch])
	*l = lane{queue: l.queue[l.batch:]}
}

// drop disposes of a message that is in no lane, or is about to leave its lane.
func (p *pump) drop(m *Message, why Drop) {
	if p.about.kind() == store.KindProgram && m.IsExpired(time.Now()) {
		p.Session.Drop(&m.Record, drop.Expired) // a subscription has no metrics of its own
	} else {
		p.CountDrop(&m.Record, why)
	}
	p.Session.Ack(&m.Delivery)
	p.Counters.Held.Add(-1)
}

// reportState ends the state Disconnected once nothing is failing. The consumer is Idle for as long
// as no call has shown that the receiver works.
func (p *pump) reportState() {
	state := Idle
	if p.delivered {
		state = Connected
	}
	if state == p.state || p.rejections.isSuspicious() {
		return
	}
	for i := range p.lanes {
		if l := &p.lanes[i]; l.backoff != 0 && (len(l.queue) > 0 || !p.delivered) {
			return
		}
	}
	p.state = state
	if state == Connected {
		p.Counters.Connects.Add(1)
	}
	p.SetState(state, p.about.Address, nil)
}

// oldestArrival returns when the oldest message in memory arrived, or the zero time.
func (p *pump) oldestArrival() (oldest time.Time) {
	for i := range p.lanes {
		if q := p.lanes[i].queue; len(q) > 0 && (oldest.IsZero() || q[0].arrived.Before(oldest)) {
			oldest = q[0].arrived
		}
	}
	return oldest
}
