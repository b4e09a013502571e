package session

import (
	"math"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/session/inflight"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The checks in this file run only in tests; see package invariant. Those for a single message take
// constant time. The others run when progress is stored, which visits the whole window anyway.

// checkAdmissionLocked is called before a new delivery enters the send window.
func (out *sender) checkAdmissionLocked() {
	switch {
	case out.window.Len() >= out.window.limit: // it would get the packet ID 0
		invariant.Violated("client %q starts a delivery with %d of %d messages in flight", out.id, out.window.Len(), out.window.limit)
	case out.resend.countQueuedLocked() > 0:
		invariant.Violated("client %q starts a delivery before its resends", out.id)
	case out.qos2.state.get().mqtt3.heldBytes > maxHeldBytes, out.order.state.get().unsentBytes > maxUnsentBytes:
		invariant.Violated("client %q starts a delivery although its unsent messages exceed their budget", out.id)
	}
}

// checkWriteLocked is called before a PUBLISH packet is written.
func (w *publishWriter) checkWriteLocked(rec *store.Record, d *delivery, id uint16) {
	if c, ok := w.owner.(*Client); ok {
		c.out.checkPublishLocked(rec, d, id)
	}
}

func (out *sender) checkPublishLocked(rec *store.Record, d *delivery, id uint16) {
	if (d.qos == 0) != (id == 0) {
		invariant.Violated("client %q gets a QoS %d message with the packet ID %d", out.id, d.qos, id)
	}
	if d.qos == 0 {
		return
	}

	switch e := out.window.Get(id); {
	case e == nil || e.Released: // [MQTT-4.3.3-6]
		invariant.Violated("client %q gets the message at %v, but its packet ID %d is not in flight", out.id, rec.Position, id)
	case d.qos == 2 && !d.dup && out.expiry != 0 && !e.Recorded:
		invariant.Violated("client %q gets the QoS 2 message at %v before its delivery is recorded", out.id, rec.Position)
	}

	// A consumer can shrink its window while deliveries are waiting.
	sent := out.countUnacknowledgedLocked() - len(out.order.state.get().copies)
	if sent > out.window.limit && out.consumer() == nil { // [MQTT-3.3.4-9]
		invariant.Violated("client %q has %d unacknowledged messages, and a limit of %d", out.id, sent, out.window.limit)
	}
}

// checkProgressLocked verifies that a session that is resumed from the Progress change ch gets
// every unacknowledged message of its own again: it either resends the message, or reads it.
func (out *sender) checkProgressLocked(ch *store.Change) {
	out.cursors.CheckInvariants()

	var room [(math.MaxUint16 + 1) / 64]uint64
	listed := inflight.IDSet(room[:0])
	for _, in := range ch.Inflight {
		listed.Add(in.PacketID)
	}

	for e := range out.window.All() {
		// Each Progress change replaces the stored QoS 1 messages.
		if e.Group == "" && e.QoS == 1 && e.Recorded != listed.Has(e.PacketID) {
			invariant.Violated("client %q is wrong about whether its progress lists %+v", out.id, *e)
		}
	}
	out.checkNotPassedLocked("progress", ch.Cursor)
}

// checkCheckpointLocked is called once the session has been added to the checkpoint v. ch is the
// Progress change that it is about to store, if any.
func (out *sender) checkCheckpointLocked(v []store.Position, ch *store.Change) {
	if ch != nil && ch.Follows != out.progress.follows {
		invariant.Violated("client %q is wrong about whether checkpoints advance its session", out.id)
	}
	if out.progress.follows {
		out.checkNotPassedLocked("checkpoint", v)
	}
}

// checkNotPassedLocked panics if storing the positions v as the session's progress would lose a
// message in a crash, because it is either unread, or in flight without a record.
func (out *sender) checkNotPassedLocked(what string, v []store.Position) {
	for _, c := range out.cursors.List {
		if next := (store.Position{Queue: c.Queue, Offset: c.Next}); !c.Live && next.Below(v) {
			invariant.Violated("the %s %v of client %q passes the unread message at %v", what, v, out.id, next)
		}
	}
	for e := range out.window.All() {
		// A group tracks its own messages, and a replay is repeated until it has been recorded.
		isFromCursor := e.Group == "" && !e.Retained
		if isFromCursor && !e.Recorded && e.At.Below(v) {
			invariant.Violated("the %s %v of client %q passes the unacknowledged message at %v", what, v, out.id, e.At)
		}
	}
}

// checkInvariantsLocked compares the counters of a live connection with what they count.
func (out *sender) checkInvariantsLocked() {
	out.cursors.CheckInvariants()
	out.window.CheckInvariants()
	out.checkMQTT3WindowLocked()
	out.checkUnsentLocked()
	out.checkHeldQoS0Locked()
}

// checkMQTT3WindowLocked verifies the QoS 2 window of an MQTT 3 client. A packet ID that stays in
// it after its delivery has ended would shrink the window for the rest of the connection.
func (out *sender) checkMQTT3WindowLocked() {
	w := out.qos2.state.get().mqtt3
	for id := range w.unreleased {
		if out.window.Get(id) == nil {
			invariant.Violated("client %q awaits PUBREC for the packet ID %d, which is not in flight", out.id, id)
		}
	}

	bytes := 0
	for i := range w.held {
		bytes += len(w.held[i].rec.Payload)
	}
	if bytes != w.heldBytes {
		invariant.Violated("client %q counts %d bytes of held QoS 2 messages, but holds %d", out.id, w.heldBytes, bytes)
	}
	if len(w.held) > 0 && len(w.unreleased) < out.env.opts.Limits.OldSendWindow {
		invariant.Violated("client %q holds QoS 2 messages although it has room for them", out.id)
	}
}

// checkUnsentLocked verifies that every delivery that counts as unsent is still waiting somewhere.
// Otherwise the later messages on its topic would wait forever.
func (out *sender) checkUnsentLocked() {
	order, qos2 := out.order.state.get(), out.qos2.state.get()
	waiting := len(qos2.unrecorded) + qos2.recording + len(qos2.mqtt3.held) + min(len(order.copies), 1)

	unsent := 0
	for _, t := range order.unsent {
		unsent += int(t.begun - t.sent)
	}
	if unsent != waiting || (unsent == 0) != (order.unsentBytes == 0) {
		invariant.Violated("client %q counts %d unsent deliveries of %d bytes, but %d are waiting",
			out.id, unsent, order.unsentBytes, waiting)
	}
}

// checkHeldQoS0Locked verifies that the held QoS 0 messages are charged to their budget, and are
// within it.
func (out *sender) checkHeldQoS0Locked() {
	s := out.order.state.get()
	bytes, inBacklog := 0, 0
	for _, t := range s.unsent {
		for i := range t.held {
			if t.held[i].qos == 0 {
				bytes += heldSize(&t.held[i].rec)
			}
		}
	}
	for _, queue := range s.backlog {
		inBacklog += len(queue)
		for _, h := range queue {
			bytes += heldSize(&h.rec)
		}
	}
	for i := range s.unchecked {
		bytes += heldSize(&s.unchecked[i].rec)
	}

	checkTopicCounts(s.backlogTopics, inBacklog)
	checkTopicCounts(s.uncheckedTopics, len(s.unchecked))
	if bytes != s.bytes || bytes > maxHeldQoS0 {
		invariant.Violated("client %q counts %d bytes of held QoS 0 messages, but holds %d", out.id, s.bytes, bytes)
	}
}

// checkTopicCounts verifies an index of held messages. A topic that stayed in it after its last
// message would take memory that no budget covers.
func checkTopicCounts(counts map[string]int, held int) {
	for name, n := range counts {
		if n <= 0 {
			invariant.Violated("topic %q is listed with %d held messages", name, n)
		}
		held -= n
	}
	if held != 0 {
		invariant.Violated("the counts by topic are off by %d held messages", held)
	}
}
