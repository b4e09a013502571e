package session

import (
	"context"
	"errors"
	"strconv"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// mostPendingWills is how many wills this process publishes at a time. More wait, also those of other processes that have died: they are in the store.
const mostPendingWills = 256

// pendingWills are the wills that this process is publishing.
type pendingWills struct {
	slots chan struct{} // mostPendingWills

	mu   sync.Mutex
	busy map[string]struct{} // by client id and will
}

func (o *pendingWills) init() {
	o.slots = make(chan struct{}, mostPendingWills)
	o.busy = map[string]struct{}{}
}

// markUnderWay has a will be on its way; false: it is already.
func (o *pendingWills) markUnderWay(name string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if _, is := o.busy[name]; is {
		return false
	}
	o.busy[name] = struct{}{}
	return true
}

func (o *pendingWills) give(name string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.busy, name)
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

// beginPendingWill begins to publish a will; false: it is on its way already. The caller has taken a slot.
func (m *Manager) beginPendingWill(o store.PendingWill) bool {
	name := strconv.FormatUint(o.Will.ID, 16) + o.Client
	if !m.wills.markUnderWay(name) {
		<-m.wills.slots
		return false
	}
	m.stopped.Go(func() {
		defer func() { <-m.wills.slots }()
		if m.publishPendingWill(&o) { // else the store still has its message: a sweep that has listed it before would publish it twice
			m.wills.give(name)
		}
	})
	return true
}

// publishPendingWill publishes a will, unless another process does. answered is false when this process stops before the store has answered: then the next one goes on, if there
// is still something to do.
func (m *Manager) publishPendingWill(o *store.PendingWill) (answered bool) {
	msg := m.willMessage(o.Client, o.Will)
	msg.Client, msg.Will, msg.WillID = o.Client, true, o.Will.ID
	if !m.stillWill(o.Client, o.Principal, o.Will) {
		msg.Withdrawn, msg.Retain = true, false
	}
	err := m.appendWill(o.Client, msg)
	switch {
	case err == nil:
	case errors.Is(err, errStopping):
		return false
	case errors.Is(err, store.ErrTooLarge): // for ever
		over := m.append(&store.Message{Client: o.Client, Will: true, WillID: o.Will.ID, Withdrawn: true})
		m.log.Error("a will cannot be published", "client", o.Client, "topic", o.Will.Topic, "err", errors.Join(err, over))
	default:
		m.log.Error("a will could not be published; it is tried again", "client", o.Client, "topic", o.Will.Topic, "err", err)
	}
	return true
}
