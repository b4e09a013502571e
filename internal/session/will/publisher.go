package will

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Options configure a Publisher.
type Options struct {
	Store store.Store
	Log   *throttle.Logger
	Now   func() time.Time
	// Grace is how long clients have to reconnect after their node has stopped.
	Grace time.Duration
	// BatchBytes is the memory for the wills that are being published, or 0 if there is plenty.
	BatchBytes int64
	// Stop is closed when the node no longer waits for the store.
	Stop <-chan struct{}
	// KeepWaiting, if not nil, reports whether Await continues after its timeout.
	KeepWaiting func() bool
	// Allowed reports whether the client may still publish its will.
	Allowed func(client, principal string, w *store.Will) bool
	// ApplyRetainQuota sets NotRetained if a message cannot be retained, and returns the reason.
	ApplyRetainQuota func(*store.Message) error
	// Append stores a message and waits until it is durable. Once Stop is closed, it returns
	// ErrStopping. With delay, it stores a delayed message; see store.Will.Delayed.
	Append func(m *store.Message, delay bool) error
	// Discarded is called when a will is dropped because the disk is full.
	Discarded func(client string)
}

// ErrStopping means that the node stopped before it knew whether a message was stored.
var ErrStopping = errors.New("the server is shutting down")

// maxListed is the number of due wills that are read from the store at a time.
const maxListed = 1000

// Publisher publishes the wills that the store reports as due.
type Publisher struct {
	opts     Options
	started  time.Time
	slots    chan struct{} // holds a token for each will in flight
	running  sync.WaitGroup
	failures atomic.Int64 // number of attempts that left their will pending

	closeMu sync.Mutex // held while PublishNow or Await starts to publish a will; taken before mu
	closing bool

	mu       sync.Mutex
	inFlight map[string][]*willInFlight // by client ID

	held heldIndex
	// notHeld has the due times of the other wills that ScanHeld has seen, by client ID. Only that
	// method uses it.
	notHeld map[string]int64
}

// NewPublisher returns a Publisher. The caller has to call PublishDue regularly.
func NewPublisher(opts Options) *Publisher {
	slots := int64(maxInFlight)
	if opts.BatchBytes > 0 {
		slots = min(slots, max(opts.BatchBytes/largeWill, 1))
	}
	return &Publisher{
		opts: opts, started: opts.Now(),
		slots: make(chan struct{}, slots), inFlight: map[string][]*willInFlight{},
	}
}

// InGrace reports whether the node is within the grace period after startup, in which clients that
// were connected before the restart may still reconnect. A clock that is set back by hours does not
// extend the period.
func (p *Publisher) InGrace() bool { return p.opts.Now().Sub(p.started).Abs() < p.opts.Grace }

// BeginShutdown stops PublishNow and Await from publishing more wills. PublishDue is not affected.
func (p *Publisher) BeginShutdown() {
	p.closeMu.Lock()
	defer p.closeMu.Unlock()
	p.closing = true
}

// Wait blocks until no will is in flight.
func (p *Publisher) Wait() { p.running.Wait() }

// PublishNow starts to publish the will of a connection whose disconnect has been stored durably.
// If too many wills are in flight, it leaves this one to PublishDue.
func (p *Publisher) PublishNow(w store.PendingWill) {
	p.closeMu.Lock()
	defer p.closeMu.Unlock()
	if p.closing {
		return
	}
	select {
	case p.slots <- struct{}{}:
		p.beginPendingWill(w)
	default:
	}
}

// maxInFlight is the number of wills that this node publishes concurrently. Further wills,
// including those of dead nodes, wait in the store.
const maxInFlight = 256

// largeWill is the size in bytes to plan for a will. It is the limit of a whole CONNECT.
const largeWill = 16 << 10

// willInFlight is a will that this node has started to publish.
type willInFlight struct {
	id   uint64
	done chan struct{}
	err  error // valid once done is closed
}

// begin registers a will as in flight. If the will is already in flight, begin returns the existing
// entry and false.
func (p *Publisher) begin(client string, id uint64) (w *willInFlight, isNew bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, w := range p.inFlight[client] {
		if w.id == id {
			return w, false
		}
	}
	w = &willInFlight{id: id, done: make(chan struct{})}
	p.inFlight[client] = append(p.inFlight[client], w)
	return w, true
}

// end unregisters a will and wakes the goroutines that wait for it.
func (p *Publisher) end(client string, w *willInFlight, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inFlight[client] = slices.DeleteFunc(p.inFlight[client], func(other *willInFlight) bool { return other == w })
	if len(p.inFlight[client]) == 0 {
		delete(p.inFlight, client)
	}
	w.err = err
	if err != nil {
		p.failures.Add(1)
	}
	close(w.done)
}

// first returns the client's oldest will in flight, or nil.
func (p *Publisher) first(client string) *willInFlight {
	p.mu.Lock()
	defer p.mu.Unlock()
	if list := p.inFlight[client]; len(list) > 0 {
		return list[0]
	}
	return nil
}

// PublishDue starts to publish the wills that are due, beginning at the page from, or at the first
// one if that is "". It returns early if the given channel is closed.
//
// Once the store has refused a will, PublishDue only finishes its page, and returns the page at
// which the next call should begin. Refused wills thus neither keep the node busy nor block the
// wills behind them.
func (p *Publisher) PublishDue(from string, end <-chan struct{}) string {
	failuresBefore := p.failures.Load()
	for {
		list, next, err := p.opts.Store.PendingWills(p.opts.Now(), from, maxListed)
		if err != nil {
			if !errors.Is(err, store.ErrClosed) { // a shutdown that runs out of time does not wait
				p.opts.Log.Error("failed to list pending will messages", "err", err)
			}
			return ""
		}
		if !p.beginPage(list, end) {
			return ""
		}

		// The wills are published concurrently, so a refusal may show only after a later page.
		anyRefused := p.failures.Load() != failuresBefore
		if next == "" || anyRefused {
			return next
		}
		from = next
	}
}

// beginPage starts to publish the given wills, and waits for a free slot before each one. It
// returns false if end is closed first.
func (p *Publisher) beginPage(list []store.PendingWill, end <-chan struct{}) bool {
	for _, o := range list {
		// the client may still reconnect, or another node may publish the will
		if o.Stopped && p.InGrace() {
			continue
		}
		select {
		case p.slots <- struct{}{}:
			p.beginPendingWill(o)
		case <-end:
			return false
		}
	}
	return true
}

// beginPendingWill starts to publish a will, unless it is in flight already. The caller has taken a
// slot.
func (p *Publisher) beginPendingWill(o store.PendingWill) {
	w, isNew := p.begin(o.Client, o.Will.ID)
	if !isNew {
		<-p.slots
		return
	}
	p.running.Go(func() {
		p.publishPendingWill(&o, w)
		<-p.slots
	})
}

// publishPendingWill publishes a will, unless another node is doing so, and then marks w as done.
func (p *Publisher) publishPendingWill(o *store.PendingWill, w *willInFlight) {
	msg := p.willMessage(o)
	msg.Client, msg.Will, msg.WillID = o.Client, true, o.Will.ID
	if !p.opts.Allowed(o.Client, o.Principal, o.Will) {
		msg.Withdrawn, msg.Retain = true, false
	}
	err := p.appendWill(o, msg)
	switch {
	case err == nil, errors.Is(err, store.ErrClosed): // after a shutdown, the will is still pending
	case errors.Is(err, ErrStopping):
		// the append is still pending, so w stays registered to keep PublishDue from publishing the
		// will again
		return
	// No retry can succeed soon, and the client cannot reconnect while its will is pending.
	case errors.Is(err, store.ErrTooLarge), errors.Is(err, store.ErrTopic), errors.Is(err, store.ErrDelayedQuota):
		withdrawErr := p.opts.Append(&store.Message{Client: o.Client, Will: true, WillID: o.Will.ID, Withdrawn: true}, false)
		p.opts.Log.Error("failed to publish a will message; dropping it", "client", o.Client, "topic", o.Will.Topic,
			"err", errors.Join(err, withdrawErr))
		err = withdrawErr
	default:
		p.opts.Log.Error("failed to publish a will message; will retry", "client", o.Client, "topic", o.Will.Topic, "err", err)
	}
	p.end(o.Client, w, err)
}

// appendWill appends msg, which is the client's will.
func (p *Publisher) appendWill(o *store.PendingWill, msg *store.Message) error {
	if o.Will.Delayed && !msg.Withdrawn { // it needs room only when it is due
		return p.opts.Append(msg, true)
	}
	if err := p.opts.ApplyRetainQuota(msg); err != nil {
		p.opts.Log.Warn("no room to retain a will message; publishing it and clearing the old value", "client", o.Client,
			"topic", msg.Topic, "err", err)
	}
	return p.opts.Append(msg, false)
}
