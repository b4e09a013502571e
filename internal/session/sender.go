package session

import (
	"errors"

	"github.com/rocketmqtt/rocketmqtt/internal/base/fair"
	"github.com/rocketmqtt/rocketmqtt/internal/session/cursor"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// sender sends messages to a client, and tracks them until they are acknowledged. It decides when
// there is room for a message, and leaves each further step to one of its parts. Only the methods
// of a part change its fields.
type sender struct {
	*link
	subs     *subscriptionSet
	authz    *authorizer
	retained *retainedDelivery

	window   sendWindow
	cursors  logCursors
	writer   publishWriter
	order    ordering
	qos2     qos2Sender
	resend   resender
	progress progressRecorder
	early    rare[cursor.Early]
	imported *importedBacklog // nil unless the session has messages from an import

	payloads rare[[]store.Position] // the payloads that this client holds in the payloadBudget

	merged rare[mergeBuffers]

	// These counters may wrap around. See State and waiting.Wait.
	acked, postponed uint32
	publishers       rare[fair.Majority] // of the postponed messages
	// a delivery is waiting for room, so an acknowledgment must schedule the task
	waiting bool
}

// mergeBuffers is reused by mergeMatchingLocked, and for subscriptions that have identifiers.
type mergeBuffers struct {
	matched      []*router.Subscription
	ids, copyIDs []uint32
	copies       []delivery
}

func (out *sender) init(l *link, subs *subscriptionSet, authz *authorizer, retained *retainedDelivery) {
	*out = sender{
		link: l, subs: subs, authz: authz, retained: retained,
		cursors:  logCursors{env: l.env},
		writer:   publishWriter{link: l},
		order:    ordering{out: out},
		qos2:     qos2Sender{out: out},
		resend:   resender{out: out},
		progress: progressRecorder{out: out},
	}
}

// resumeLocked restores the deliveries of a stored session. Its subscriptions must be loaded.
func (out *sender) resumeLocked(old *store.Session) {
	out.resend.resumeLocked(old)
	out.qos2.resumeLocked(old.ValidSent2())
	out.cursors.resume(out.subs, old.Cursor)
	out.imported = newImportedBacklog(out, old)
	if len(old.SentEarly) > 0 {
		out.early.edit().Resume(old.SentEarly)
	}
}

// freezeLocked is called when deliveries have stopped for good. It freezes the cursors, because the
// router keeps passing messages to the client until Closed is called, and the stored session must
// not count those messages as sent.
func (out *sender) freezeLocked() {
	out.cursors.Freeze(out.env.opts.Router.Done)
	out.order.discardLocked()
	out.releasePayloadsLocked()
}

// shrinkLocked frees the buffers that an idle client does not need.
func (out *sender) shrinkLocked() {
	out.window.Shrink()
	out.resend.shrinkLocked()
	out.shrinkEarlyLocked()
	out.merged = rare[mergeBuffers]{}
	if out.postponed == 0 {
		out.publishers.p = nil
	}
}

// hasRoomLocked reports whether one more QoS 1 or 2 message may be sent [MQTT-3.3.4-9].
func (out *sender) hasRoomLocked() bool {
	// An imported backlog is older than anything that catch-up or a group can deliver.
	return out.hasWindowRoomLocked() && len(out.retained.overtaken) < maxOvertaken && !out.hasImportedLocked()
}

// hasWindowRoomLocked reports whether the send window and the connection have room for another
// message. It is used instead of hasRoomLocked for messages that take priority over new ones, such
// as retained messages.
func (out *sender) hasWindowRoomLocked() bool {
	// Queued resends do not count as unacknowledged, but they have their packet IDs, and go first.
	if out.resend.countQueuedLocked() > 0 {
		return false
	}
	return out.countFreeLocked() > 0 && !out.qos2.isFullLocked() && !out.order.isFullLocked() && !out.conn.Full()
}

// countFreeLocked returns how many more messages may be sent without an acknowledgment.
func (out *sender) countFreeLocked() int {
	return out.currentWindow() - out.countUnacknowledgedLocked()
}

// countUnacknowledgedLocked returns the number of unacknowledged messages that were sent on this
// connection.
func (out *sender) countUnacknowledgedLocked() int {
	return out.window.Len() - out.resend.countQueuedLocked()
}

// awaitRoomLocked makes the next call of continueDeliveryLocked schedule the client's task.
func (out *sender) awaitRoomLocked() { out.waiting = true }

func (out *sender) stopAwaitingRoomLocked() { out.waiting = false }

func (out *sender) noteCaughtUpLocked() {
	out.postponed = 0
	out.resend.noteCaughtUpLocked()
}

// continueDeliveryLocked resumes the deliveries that were waiting for room. It is called after an
// acknowledgment, for example.
func (out *sender) continueDeliveryLocked() {
	out.order.sendCopiesLocked()
	if out.waiting {
		out.waiting = false
		out.schedule()
	}
	out.owner.roomFreedLocked()
}

// readFailed handles a failed read from the store. An unavailable queue is retried later and does
// not block the others. Any other error ends the connection. It reports whether the task should run
// again immediately.
func (out *sender) readFailed(from store.Position, err error) (again bool) {
	if errors.Is(err, store.ErrUnavailable) {
		out.mu.Lock()
		defer out.mu.Unlock()
		out.cursors.markUnavailable(from.Queue)
		out.resend.retryLaterLocked(err)
		return true
	}
	out.mu.Lock()
	defer out.mu.Unlock()
	out.endForStoreLocked(err)
	return false
}
