package session

import (
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// For a persistent session, a message with store.Record.Queued waits in the log even if its
// delivery has QoS 0. It then takes the path of a QoS 1 message, but is finished as soon as it is
// written to the connection. It is never held in memory, where a disconnect would lose it.

// queuing says which QoS 0 deliveries of a session wait in the log. With the zero value, none does.
type queuing struct {
	isOn bool
	// QoS 0 subscriptions have a backlog too. That costs a search of the log at each reconnect, so
	// it applies only if the store may have queued messages.
	atQoS0 bool
	// A consumer gets the messages at QoS 1 or 2, because it has yet to pass them on.
	isAcknowledged bool
}

// queuingOf returns the queuing of a persistent session. log may be nil.
func queuingOf(log store.Log, client string) queuing {
	return queuing{isOn: true, atQoS0: log != nil && log.QueuesQoS0(), isAcknowledged: store.KindOf(client).IsConsumer()}
}

// hasBacklog reports whether any messages wait in the log for s.
func (q queuing) hasBacklog(s *router.Subscription) bool { return s.QoS > 0 || q.atQoS0 }

// queues reports whether rec waits in the log for s even at QoS 0.
func (q queuing) queues(s *router.Subscription, rec *store.Record) bool {
	return rec.Queued && q.isOn && q.hasBacklog(s)
}

// takes reports whether the session has a use for this copy of a message; see store.Record.IsEarly.
func (q queuing) takes(rec *store.Record) bool {
	if rec.HasEarlyCopy {
		return q.isOn
	}
	return !q.isAcknowledged || !rec.IsEarly()
}

// deliverEarlyLocked sends the early copy of a queued message if the client is keeping up.
// Otherwise its record delivers it.
func (out *sender) deliverEarlyLocked(rec *store.Record, d *delivery) {
	at, early := rec.PublishedAt(), out.early.edit()
	p, next := out.cursors.Find(at.Queue), out.cursors.nextIn(at.Queue)
	if p != nil && at.Offset < next { // the record came first
		return
	}

	// affordsLocked comes last, because it may charge the payload budget.
	keepsUp := p != nil && p.Live && out.hasRoomForLocked(rec, d) && early.Admits(next)
	if !keepsUp || out.authz.checkReadLocked(rec.Topic) != readAllowed || !out.affordsLocked(rec) {
		early.NoteUnsent(at.Offset)
		return
	}
	early.NoteSent(at.Offset)
	out.send(rec, d)
	out.releasePayloadsLocked()
}

// noteRoutedLocked is called after a subscription has been added to the router. It has missed the
// early copies so far, and later ones must not overtake their records.
func (out *sender) noteRoutedLocked() {
	r := out.env.opts.Router
	if last := r.LastEarly(); out.subs.queuing.isOn && last > 0 && last >= r.Done(0) {
		out.early.edit().NoteUnsent(last)
	}
}

// shrinkEarlyLocked forgets the early copies of an idle client once their records have passed.
func (out *sender) shrinkEarlyLocked() {
	if e := out.early.p; e != nil && out.cursors.Live() && e.Admits(out.env.opts.Router.Done(0)) && e.IsEmpty() {
		out.early = rare[cursor.Early]{}
	}
}

// hasRoomForLocked reports whether a live message that could wait in the log may be sent now. A
// QoS 0 delivery needs no room in the send window.
func (out *sender) hasRoomForLocked(rec *store.Record, d *delivery) bool {
	if d.qos > 0 {
		return out.hasRoomLocked()
	}
	hasOlder := out.hasImportedLocked() || out.resend.countQueuedLocked() > 0 || out.followsUnsentLocked(rec)
	return !hasOlder && !out.conn.Full() && out.retained.hasRoomToNoteLocked(rec)
}

// followsUnsentLocked reports whether a queued QoS 0 delivery has to wait for an older one. It must
// not overtake a message on its topic. And until a QoS 2 delivery is recorded, the stored cursor
// stays before that message, so the next connection would repeat whatever has followed it.
func (out *sender) followsUnsentLocked(rec *store.Record) bool {
	return out.qos2.hasUnrecordedLocked() || out.order.hasUnsentLocked(rec.Topic)
}

// resumeQueuedLocked is called when a topic has no unsent delivery left. A queued message may have
// been waiting for that, in the session's own backlog or in a group.
func (out *sender) resumeQueuedLocked() {
	if out.waiting && out.subs.queuing.isOn && out.countFreeLocked() > 0 {
		out.schedule()
	}
	out.owner.roomFreedLocked()
}
