package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This file tells an operator why a message has not been delivered; see package waiting. It takes
// two steps. A waiting.Search picks the oldest unfinished message, and findCauseLocked infers from
// the current state of the session what that message is waiting for. Deliveries record no causes,
// so a new reason for a delivery to wait also needs a case there. Otherwise, it is reported as
// waiting.CatchUp.

// LogEnds returns how far live delivery has advanced in each queue.
func (m *Manager) LogEnds() (ends []store.Position) {
	for _, q := range m.opts.Store.Queues("#") {
		ends = append(ends, store.Position{Queue: q, Offset: m.opts.Store.Next(q)})
	}
	return ends
}

// GroupNames returns the names of the shared subscription groups on this node.
func (m *Manager) GroupNames() []string { return m.groups.Names() }

// GroupWait is share.Groups.Wait.
func (m *Manager) GroupWait(name string, q *waiting.Query) (waiting.Wait, bool) {
	return m.groups.Wait(name, q)
}

// Holdup returns what keeps a consumer from passing on a topic, or any topic if that is empty. It
// returns nil for a network client.
func (c *Client) Holdup(topic string) *waiting.Holdup {
	if own := c.consumer(); own != nil && own.opts.Holdup != nil {
		return own.opts.Holdup(topic)
	}
	return nil
}

// Wait returns the client's oldest waiting message, or false if it has none.
func (c *Client) Wait(q *waiting.Query) (waiting.Wait, bool) {
	s := waiting.Search{Query: q}
	holdup := c.Holdup(q.Topic) // a callback, so it must not run under the lock

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return s.Wait, false
	}

	var publisher fair.Leader
	if m := c.out.publishers.p; m != nil {
		publisher = m.Leader(time.Now())
	}

	// A consumer may have a message in its own memory that is older than its session's messages.
	// That message has no position, so its arrival time serves as the measure of progress.
	entry := c.out.findOldestLocked(&s)
	consumerHasOldest := holdup != nil && s.Unlogged(holdup.Since, holdup.Since.UnixMilli())
	switch {
	case consumerHasOldest:
		s.Cause = waiting.Receiver
	case s.Found():
		s.Cause, s.Err = c.findCauseLocked(c.out.cursors.Find(s.At.Queue), entry)
	default:
		return s.Wait, false
	}

	// A consumer only passes messages on, so if it is slow to take them, its receiver is the cause.
	if holdup != nil && s.Cause.IsSubscriber() {
		s.Cause, s.Holdup = waiting.Receiver, holdup
	}

	// These fields are set last, because each older candidate resets s.Wait.
	if entry != nil {
		s.Group = entry.Group
	}
	s.Client, s.Postponed, s.Publisher = c.id, int64(c.out.postponed), publisher
	_, s.Lag = c.out.cursors.Lag(c.m.opts.Store.Next)
	return s.Wait, true
}

// findOldestLocked shows all unfinished work to s. If the oldest is in the send window, it returns
// its entry.
func (out *sender) findOldestLocked(s *waiting.Search) (oldest *inflight.Entry) {
	s.Unread(out.cursors.List)

	// Retained and imported messages precede everything in the log, so they get the earliest time.
	// The number of messages written shows whether they advance. A search for a topic considers
	// only positions in the log.
	hasUnlogged := len(out.retained.replays) > 0 || out.hasImportedLocked()
	if s.Topic == "" && hasUnlogged {
		s.Unlogged(time.Unix(0, 0), out.writer.count)
	}

	// The window comes last, so that no other candidate can replace the entry that is returned.
	for e := range out.window.All() {
		if s.Unacknowledged(e.At) {
			oldest = e
		}
	}
	return oldest
}

// findCauseLocked implements linkOwner. Several causes can apply at once, and the first case wins.
// A slow store also fills the send window, so it is checked before waiting.Acknowledgment, which
// would blame the client.
func (c *Client) findCauseLocked(p *cursor.Cursor, e *inflight.Entry) (waiting.Cause, error) {
	out, retry := &c.out, c.out.resend.state.get()
	awaitsResend := e != nil && out.resend.isPendingLocked(e.PacketID)
	sent := e != nil && !awaitsResend
	queueBlocked := p != nil && p.IsBlocked()
	// retry.err stays set until the session has caught up, so by itself it may be outdated.
	awaitsRetry := !sent && retry.err != nil && (retry.retrying || awaitsResend || queueBlocked)

	switch {
	case c.conn.Full():
		return waiting.Connection, nil

	// The acknowledgment may be stuck behind the client's own publishes, or the client's PUBREC may
	// have to become durable before PUBREL is sent.
	case c.m.IsDiskSlow() && (c.in.hasPendingAcksLocked() || (sent && e.Released)):
		return waiting.Store, nil
	// A QoS 2 message enters the window before it is recorded, but is sent only afterward.
	case sent && e.QoS == 2 && out.qos2.awaitsOnlyStoreLocked():
		return waiting.Store, nil
	case awaitsRetry:
		return waiting.Store, retry.err

	// The client has to acknowledge this message, or others to make room for it.
	case sent || out.countFreeLocked() <= 0 || out.qos2.isFullLocked():
		return waiting.Acknowledgment, nil

	// The client has room, so the message is waiting for this node.
	case c.authz.remote != nil && len(c.authz.remote.reads.wanted) > 0:
		return waiting.Authorization, c.authz.remote.reads.err
	case c.m.payloads.isWaiting(&c.link):
		return waiting.Memory, nil
	case out.qos2.awaitsStoreLocked() || queueBlocked:
		return waiting.Store, nil
	case slices.ContainsFunc(out.retained.replays, (*replay).isWaitingLocked):
		return waiting.Store, nil
	}
	return waiting.CatchUp, nil
}

// awaitsOnlyStoreLocked reports whether the client has got none of the QoS 2 deliveries, because
// they have not been recorded yet.
func (q *qos2Sender) awaitsOnlyStoreLocked() bool {
	for e := range q.out.window.All() {
		if e.QoS == 2 && (e.Sent || e.Resumed || e.Released) {
			return false
		}
	}
	return q.awaitsStoreLocked()
}

// isPendingLocked reports whether a packet has yet to be resent.
func (r *resender) isPendingLocked(id uint16) bool {
	s, hasID := r.state.get(), func(e inflight.Entry) bool { return e.PacketID == id }
	return slices.ContainsFunc(s.queue, hasID) || slices.ContainsFunc(s.deferred, hasID)
}

// Inspect implements share.Member.
func (m *member) Inspect(group string, search *waiting.Search) (s share.MemberState) {
	m.mu.Lock()
	defer m.mu.Unlock()

	var oldest *inflight.Entry
	for e := range m.out.window.All() {
		if e.Group != group {
			continue
		}
		s.Unacknowledged++
		if search != nil && search.Unacknowledged(e.At) {
			oldest, s.HasOldest = e, true
		}
	}

	// The group reads the log with its own cursors, so the session's cursors do not matter. Without
	// an entry, the cause is what a new message would wait for.
	s.Cause, s.Err = m.owner.findCauseLocked(nil, oldest)
	return s
}
