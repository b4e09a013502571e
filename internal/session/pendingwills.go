package session

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// mostPendingWills is how many wills this process publishes at a time. More wait, also those of other processes that have died: they are in the store.
const mostPendingWills = 256

// pendingWills are the wills that this process is publishing.
type pendingWills struct {
	slots chan struct{} // mostPendingWills

	mu       sync.Mutex
	inFlight map[string][]*willInFlight // by client ID
}

// willInFlight is a will that this process has started to publish.
type willInFlight struct {
	id   uint64
	done chan struct{}
	err  error // valid once done is closed
}

func (o *pendingWills) init() {
	o.slots = make(chan struct{}, mostPendingWills)
	o.inFlight = map[string][]*willInFlight{}
}

// begin registers a will. If it is in flight already, begin returns that entry and false.
func (o *pendingWills) begin(client string, id uint64) (w *willInFlight, isNew bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, w := range o.inFlight[client] {
		if w.id == id {
			return w, false
		}
	}
	w = &willInFlight{id: id, done: make(chan struct{})}
	o.inFlight[client] = append(o.inFlight[client], w)
	return w, true
}

// end removes a will and wakes those who wait for it.
func (o *pendingWills) end(client string, w *willInFlight, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.inFlight[client] = slices.DeleteFunc(o.inFlight[client], func(other *willInFlight) bool { return other == w })
	if len(o.inFlight[client]) == 0 {
		delete(o.inFlight, client)
	}
	w.err = err
	close(w.done)
}

// first returns the client's oldest will in flight, or nil.
func (o *pendingWills) first(client string) *willInFlight {
	o.mu.Lock()
	defer o.mu.Unlock()
	if list := o.inFlight[client]; len(list) > 0 {
		return list[0]
	}
	return nil
}

// sweepPendingWills publishes the wills that fall to this process, until it stops. It has a goroutine of its own, since it may wait for a broker that does not answer.
func (m *Manager) sweepPendingWills() {
	m.everyInterval(func() { m.publishAllPendingWills(m.stop) })
}

// publishLastWills publishes the wills of the connections that ended with this process, where clients have no time to come back.
func (m *Manager) publishLastWills(ctx context.Context) {
	if m.opts.Capabilities.Will && m.opts.WillGrace == 0 {
		m.publishAllPendingWills(ctx.Done())
	}
}

// publishAllPendingWills begins to publish all wills that are due now. It stops early when end is closed.
func (m *Manager) publishAllPendingWills(end <-chan struct{}) {
	for m.publishPendingWills(end) {
	}
}

// publishPendingWills begins to publish some of the wills that are due now. more says that there may be more of them.
func (m *Manager) publishPendingWills(end <-chan struct{}) (more bool) {
	for from := ""; ; {
		list, next, err := m.opts.Store.PendingWills(m.opts.Now(), from, sweepMost)
		if err != nil {
			m.log.Error("listing the wills that are owed failed", "err", err)
			return false
		}
		for _, o := range list {
			if o.Stopped && m.inGrace() { // other processes publish it, or the client comes back to this one
				continue
			}
			select {
			case m.wills.slots <- struct{}{}:
				more = m.beginPendingWill(o) && len(list) >= sweepMost || more
			case <-end:
				return false
			}
		}
		if next == "" {
			return more
		}
		from = next
	}
}

// publishAtOnce publishes the will of a connection whose end is durable, if nothing has to be waited for; else the sweep does.
func (m *Manager) publishAtOnce(c *Client) {
	c.mu.Lock()
	w := c.will
	c.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closing || w == nil {
		return
	}
	select {
	case m.wills.slots <- struct{}{}:
		m.beginPendingWill(store.PendingWill{Client: c.id, Principal: c.principal, Will: w})
	default:
	}
}

// beginPendingWill starts to publish a will, and returns false if it is in flight already. The
// caller has taken a slot.
func (m *Manager) beginPendingWill(o store.PendingWill) bool {
	w, isNew := m.wills.begin(o.Client, o.Will.ID)
	if !isNew {
		<-m.wills.slots
		return false
	}
	m.stopped.Go(func() {
		m.publishPendingWill(&o, w)
		<-m.wills.slots
	})
	return true
}

// publishPendingWill publishes a will, unless another process does, and then ends w.
func (m *Manager) publishPendingWill(o *store.PendingWill, w *willInFlight) {
	msg := m.willMessage(o.Client, o.Will)
	msg.Client, msg.Will, msg.WillID = o.Client, true, o.Will.ID
	if !m.stillWill(o.Client, o.Principal, o.Will) {
		msg.Withdrawn, msg.Retain = true, false
	}
	err := m.appendWill(o.Client, msg)
	switch {
	case err == nil:
	case errors.Is(err, errStopping):
		return // the store still has the message, so a sweep that listed the will must not send it again
	case errors.Is(err, store.ErrTooLarge), errors.Is(err, store.ErrTopic): // no retry can succeed
		over := m.append(&store.Message{Client: o.Client, Will: true, WillID: o.Will.ID, Withdrawn: true})
		m.log.Error("a will cannot be published", "client", o.Client, "topic", o.Will.Topic, "err", errors.Join(err, over))
		err = over
	default:
		m.log.Error("a will could not be published; it is tried again", "client", o.Client, "topic", o.Will.Topic, "err", err)
	}
	m.wills.end(o.Client, w, err)
}
