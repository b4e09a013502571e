package session

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// No library repeats a subscription that was refused. One that a full disk refuses is therefore
// rolled back, and the node repeats the request on the client's behalf once there is room. A held
// subscription is neither routed nor stored, and nothing else in the session depends on it. Only
// its SUBACK and the caught-up marker wait.

// maxHeldFilters applies if Limits.Subscriptions is higher. It keeps link.otherAcks in range.
const maxHeldFilters = 10_000

// heldSubscriptions are the requests of one client that wait for room on the disk. link.mu guards
// the fields, and only the goroutine that has the turn changes them.
type heldSubscriptions struct {
	// turn is a lock that keeps a retry apart from the reader's SUBSCRIBE, UNSUBSCRIBE and
	// DISCONNECT, and from Closed. It is taken before link.changeMu.
	turn chan struct{}

	queue []heldSubscription // oldest first
	names map[string]int     // how often the queue has each subscription.name
	cause error              // the store's last refusal

	// A SUBSCRIBE counts with all of its filters for as long as one of them waits.
	filters int
	size    int64 // estimated bytes of heap
}

// heldSubscription is the filter at index i of a SUBSCRIBE. It counts toward suback.pending.
type heldSubscription struct {
	w *suback
	i int
}

func (e heldSubscription) request() *subscription { return e.w.subs[e.i] }

func (c *Client) mayHoldSubscriptions() bool {
	return c.policy.holdsSubscriptions && c.expiry != 0
}

// takeTurn waits for a running retry. It returns nil if the client has never had to wait.
func (c *Client) takeTurn() *heldSubscriptions {
	h := c.findHeld()
	if h != nil {
		h.turn <- struct{}{}
	}
	return h
}

func (c *Client) endTurn() {
	if h := c.findHeld(); h != nil {
		<-h.turn
	}
}

func (c *Client) findHeld() *heldSubscriptions {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.subs.held()
}

// whyHeld returns the store's refusal if an earlier request for the same filter is waiting. h may
// be nil.
func (h *heldSubscriptions) whyHeld(name string) error {
	if h == nil || h.names[name] == 0 {
		return nil
	}
	return h.cause
}

// whyMustWait returns the store's refusal if s has to wait without a first attempt.
func (c *Client) whyMustWait(s *subscription) error {
	if !c.mayHoldSubscriptions() {
		return nil
	}
	c.mu.Lock()
	earlier := c.subs.held().whyHeld(s.name())
	isNew := s.share == "" && c.subs.find(s.name()) == nil && c.checkSubscriptionQuotaLocked(s) == nil
	c.mu.Unlock()
	if earlier != nil || !isNew { // the last options must win
		return earlier
	}

	// Only groups and renewals may use the disk's reserve. Any other attempt would fail, and could
	// send retained or past messages that the retry would send again.
	if err := c.m.opts.Store.Accepting(); errors.Is(err, store.ErrFull) {
		return err
	}
	return nil
}

// requests returns the subscriptions that are waiting. h may be nil.
func (h *heldSubscriptions) requests() (all []*subscription) {
	if h != nil {
		for _, e := range h.queue {
			all = append(all, e.request())
		}
	}
	return all
}

// HeldFilters returns the filters of the client's subscriptions that wait for room on the disk.
func (c *Client) HeldFilters() (filters []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.subs.held().requests() {
		filters = append(filters, s.name())
	}
	return filters
}

// hold makes filter i of w wait, or refuses it if too much is waiting already.
func (c *Client) hold(w *suback, i int, cause error) {
	fault, name := storeFault(cause), w.subs[i].name()
	fault.LogFields = append(fault.LogFields, "filter", name)
	if !c.enqueueHeld(heldSubscription{w, i}, cause) {
		w.Codes[i] = fault.Code
		c.report(msgSubscriptionRefused, fault)
		return
	}
	fault.Code = mqtt.Success // the client is told nothing
	c.report(msgSubscriptionDelayed, fault)
	c.schedule() // the retained messages of the other filters need not wait for SUBACK
}

func (c *Client) enqueueHeld(e heldSubscription, cause error) (ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h, w, name := c.subs.makeHeld(), e.w, e.request().name()
	size := subscriptionSize(name)
	if w.held == 0 {
		if h.filters+len(w.Codes) > min(c.policy.subscriptions, maxHeldFilters) {
			return false
		}
		w.heldSize = w.estimateSize()
		size += w.heldSize
	}
	shortOfMemory := len(c.subs.all)+len(h.queue) >= fewSubscriptions && c.policy.memory.Level() >= memory.Refuse
	if shortOfMemory || c.policy.memory.CheckShare(c.principal, size) != nil {
		return false
	}

	if w.held == 0 {
		h.filters += len(w.Codes)
	}
	if h.names == nil {
		h.names = map[string]int{}
	}
	w.held++
	w.pending++
	h.queue, h.cause = append(h.queue, e), cause
	h.names[name]++
	c.m.held.Add(1)
	c.resizeHeldLocked(h, size)
	return true
}

// estimateSize returns the bytes of heap that w keeps alive.
func (w *suback) estimateSize() int64 {
	const perPacket, perFilter, perSubscription = 256, 16, 320
	size := perPacket + perFilter*len(w.Codes)
	for _, s := range w.subs {
		if s != nil {
			size += perSubscription + len(s.name())
		}
	}
	for _, u := range w.User {
		size += len(u.Value)
	}
	return int64(size)
}

func (c *Client) resizeHeldLocked(h *heldSubscriptions, by int64) {
	h.size += by
	c.recountMemoryLocked()
}

// finishHeld releases a request that has left the queue. Its reason code must be final.
func (c *Client) finishHeld(h *heldSubscriptions, e heldSubscription) {
	c.mu.Lock()
	name := e.request().name()
	h.names[name]--
	if h.names[name] == 0 {
		delete(h.names, name)
	}
	if len(h.names) == 0 {
		h.queue, h.names = nil, nil
	}
	size := subscriptionSize(name)
	e.w.held--
	if e.w.held == 0 {
		h.filters -= len(e.w.Codes)
		size += e.w.heldSize
	}
	c.m.held.Add(-1)
	c.resizeHeldLocked(h, -size)
	if !c.hasEnded() {
		c.schedule() // a marker or a replay may have waited
	}
	c.mu.Unlock()
	e.w.complete(e.i, nil)
}

// cancelHeld gives up the requests that match, which get the refusal that they were spared.
func (c *Client) cancelHeld(h *heldSubscriptions, matches func(name string) bool) {
	var canceled []heldSubscription
	c.mu.Lock()
	h.queue = slices.DeleteFunc(h.queue, func(e heldSubscription) bool {
		found := matches(e.request().name())
		if found {
			e.w.Codes[e.i], canceled = mqtt.QuotaExceeded, append(canceled, e)
		}
		return found
	})
	c.mu.Unlock()
	for _, e := range canceled {
		c.finishHeld(h, e)
	}
}

// cancelAllHeld is called at the end of the connection. No retry runs after it has returned.
func (c *Client) cancelAllHeld() {
	if h := c.takeTurn(); h != nil {
		c.cancelHeld(h, func(string) bool { return true })
		c.endTurn()
	}
}

// retryHeldSubscriptions is a periodic task. While the disk is full, it costs one call to the
// store, however many clients are waiting. It has a goroutine of its own, because a write may wait
// for the checkpoint that frees its space.
func (m *Manager) retryHeldSubscriptions() {
	if m.held.Load() == 0 || m.opts.Store.Accepting() != nil {
		return
	}
	for _, c := range m.allClients() {
		if !c.retryHeld() {
			return
		}
	}
}

// retryHeld repeats the client's requests in order. It returns false if the disk is full again.
func (c *Client) retryHeld() (hasRoom bool) {
	h := c.findHeld()
	if h == nil {
		return true
	}
	select {
	case h.turn <- struct{}{}:
		defer c.endTurn()
	default: // one client's reader must not delay all others
		return true
	}

	for len(h.queue) > 0 && c.isLive() {
		e := h.queue[0]
		if !c.retryOne(h, e) {
			return false
		}
		c.mu.Lock()
		h.queue[0], h.queue = heldSubscription{}, h.queue[1:]
		c.mu.Unlock()
		c.finishHeld(h, e)
	}
	return true
}

// retryOne reports whether e has been decided.
func (c *Client) retryOne(h *heldSubscriptions, e heldSubscription) bool {
	// The permissions may have changed. The authorization server's denials have been logged.
	name := e.request().name()
	if !c.authz.maySubscribe(name) || slices.Contains(c.authz.perms.Load().DeniedFilters(), name) {
		e.w.Codes[e.i] = mqtt.NotAuthorized
		return true
	}

	// The request must not count against the subscription that it becomes.
	c.mu.Lock()
	c.resizeHeldLocked(h, -subscriptionSize(name))
	c.mu.Unlock()
	var full error
	c.grantAll(e.w, []int{e.i}, func(i int) { full = c.grant(e.w, i, []byte(name)) })
	c.mu.Lock()
	c.resizeHeldLocked(h, subscriptionSize(name))
	c.mu.Unlock()
	return full == nil
}

// fullDiskCatcher is the store.Completion of a subscription that may be held. A store refuses a
// write for lack of space before Change returns. Any later failure is passed on.
type fullDiskCatcher struct {
	w        *suback
	returned bool // link.mu guards both
	full     error
}

// Appended implements store.Completion.
func (f *fullDiskCatcher) Appended(i uint64, at store.Position, err error) {
	f.w.c.mu.Lock()
	if !f.returned && errors.Is(err, store.ErrFull) {
		f.full, err = err, nil
	}
	f.w.c.mu.Unlock()
	f.w.Appended(i, at, err)
}

// writeUnlessFull is writeSubscription for a request that may be held. If the disk is full, it
// undoes Client.route and returns the store's error. previous is a copy of the subscription that
// the request has replaced, if any.
func (c *Client) writeUnlessFull(w *suback, i int, previous *subscription) (full error) {
	s, catcher := w.subs[i], &fullDiskCatcher{w: w}
	c.writeSubscription(s, w, catcher, uint64(i))
	c.mu.Lock()
	catcher.returned, full = true, catcher.full
	if full != nil {
		w.subs[i] = s.copyRequest()
	}
	c.mu.Unlock()

	switch {
	case full == nil:
	case s.replaces:
		c.undoReplacement(s, previous)
	default:
		c.unrouteOne(s)
	}
	return full
}

// undoReplacement gives a subscription its stored options back, so that it keeps the guarantees of
// its earlier SUBACK.
func (c *Client) undoReplacement(s, previous *subscription) {
	c.changeMu.Lock()
	defer c.changeMu.Unlock()
	c.mu.Lock()
	old := c.subs.find(s.name())
	if old == nil { // its own write has failed in the meantime
		c.mu.Unlock()
		return
	}
	old.takeOptionsLocked(previous)
	c.subs.index = nil
	// The replay stays if it has taken the place of an earlier one.
	if r := s.pendingReplay; r != nil && !r.begun && !previous.replay {
		c.retained.forgetReplayLocked(r)
		old.replay = false
	}
	upgrade := c.buildUpgradeLocked(old)
	c.mu.Unlock()
	if upgrade != nil {
		c.m.opts.Store.Change(upgrade, nil, 0)
	}
}
