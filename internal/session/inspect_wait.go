package session

import (
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/session/share"
	"github.com/rocketmqtt/rocketmqtt/internal/session/waiting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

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
	s, holdup := waiting.Search{Query: q}, c.Holdup(q.Topic)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasEnded() {
		return s.Wait, false
	}
	e := c.out.findOldestLocked(&s)
	switch {
	case holdup != nil && s.Unlogged(holdup.Since, holdup.Since.UnixMilli()):
		s.Cause = waiting.Receiver
	case s.Found():
		s.Cause, s.Err = c.findCauseLocked(c.out.cursors.Find(s.At.Queue), e)
	default:
		return s.Wait, false
	}
	if holdup != nil && s.Cause.IsSubscriber() {
		s.Cause, s.Holdup = waiting.Receiver, holdup
	}
	if e != nil {
		s.Group = e.Group
	}
	s.Client, s.Postponed = c.id, int64(c.out.postponed)
	_, s.Lag = c.out.cursors.Lag(c.m.opts.Store.Next)
	return s.Wait, true
}

// findOldestLocked shows all unfinished work to s. If the oldest is in the send window, it returns
// its entry.
func (out *sender) findOldestLocked(s *waiting.Search) (oldest *inflight.Entry) {
	s.Unread(out.cursors.List)
	if s.Topic == "" && (len(out.retained.replays) > 0 || out.hasImportedLocked()) {
		s.Unlogged(time.Unix(0, 0), out.writer.count) // they precede everything in the log
	}
	for e := range out.window.All() {
		if s.Unacknowledged(e.At) {
			oldest = e
		}
	}
	return oldest
}

// findCauseLocked implements linkOwner.
func (c *Client) findCauseLocked(p *cursor.Cursor, e *inflight.Entry) (waiting.Cause, error) {
	out, retry := &c.out, c.out.resend.state.get()
	sent := e != nil && !out.resend.isPendingLocked(e.PacketID)
	switch {
	case c.conn.Full():
		return waiting.Connection, nil
	// The acknowledgment may be stuck behind the client's own publishes.
	case c.m.IsDiskSlow() && (c.in.hasPendingAcksLocked() || (sent && e.Released)), sent && e.QoS == 2 && out.qos2.awaitsOnlyStoreLocked():
		return waiting.Store, nil
	case !sent && retry.err != nil && (retry.retrying || e != nil || (p != nil && p.IsBlocked())):
		return waiting.Store, retry.err
	case sent || out.countFreeLocked() <= 0 || out.qos2.isFullLocked():
		return waiting.Acknowledgment, nil
	case c.authz.remote != nil && len(c.authz.remote.reads.wanted) > 0:
		return waiting.Authorization, c.authz.remote.reads.err
	case c.m.payloads.isWaiting(&c.link):
		return waiting.Memory, nil
	case out.qos2.awaitsStoreLocked() || (p != nil && p.IsBlocked()),
		slices.ContainsFunc(out.retained.replays, (*replay).isWaitingLocked):
		return waiting.Store, nil
	}
	return waiting.CatchUp, nil
}

// awaitsOnlyStoreLocked reports whether none of the QoS 2 deliveries has been recorded yet.
func (q *qos2Sender) awaitsOnlyStoreLocked() bool {
	unsent := len(q.state.get().unrecorded) + q.state.get().recording
	for e := range q.out.window.All() {
		if e.QoS == 2 {
			unsent--
		}
	}
	return unsent >= 0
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
	var held *inflight.Entry
	for e := range m.out.window.All() {
		if e.Group != group {
			continue
		}
		s.Unacknowledged++
		if search != nil && search.Unacknowledged(e.At) {
			held, s.HasOldest = e, true
		}
	}
	s.Cause, s.Err = m.owner.findCauseLocked(nil, held)
	return s
}
