package sessionlog

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// advanceChains passes records that have been applied to the chains, and runs the effects.
func (w *writer) advanceChains(q int, read []readRecord) {
	var e effects
	defer e.run(w.env)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed { // a record could create a chain, which would read the closed view
		return
	}

	for i := range read {
		w.advanceChainsLocked(q, &read[i], &e)
		if invariant.Enabled {
			w.checkAfterRecordLocked(&read[i])
		}
	}
}

// advanceChainsLocked updates this node's chains for a record that has been applied. mu must be
// held.
func (w *writer) advanceChainsLocked(q int, rec *readRecord, e *effects) {
	switch {
	case rec.kind == kindSnapshot:
		return
	// The queue is being reread, so acting on a record would mean acting on the past. The chains
	// catch up when it reaches the end (reopenChainsLocked).
	case !w.local[q].ready:
		// Only the first copy counts. A duplicate is rejected, and would hide the real outcome.
		if ch := w.chains[rec.key]; ch.isWaitingFor(rec) && ch.inFlight.readBack == nil {
			ch.inFlight.readBack = &rec.outcome
		}
		return
	case rec.fencesSelf:
		w.onFenced(q, rec.mine, e)
	case rec.kind == kindHeartbeat && rec.mine:
		w.resendOvertaken(q, rec.seq, e)
	case !rec.isAboutNode():
		w.onKeyRecordLocked(q, rec, e)
	}
	w.notifyGroups(rec, e) // heartbeats and fences can change groups too
}

// isWaitingFor reports whether rec is the chain's in-flight record. ch may be nil.
func (ch *chain) isWaitingFor(rec *readRecord) bool {
	return ch != nil && rec.mine && ch.inFlight != nil && ch.inFlight.seq == rec.seq
}

// onKeyRecordLocked handles a record of a client ID or group, whichever node wrote it. mu must be
// held.
func (w *writer) onKeyRecordLocked(q int, rec *readRecord, e *effects) {
	ch := w.chains[rec.key]
	awaited := ch.isWaitingFor(rec)

	// The head comes first, because the steps below may send a record that uses it as its base.
	if ch != nil && rec.accepted {
		ch.head = *rec.after
	} else if awaited { // it was rejected, and a retry with the same base could be too
		ch.head = head{last: none}
		if rec.before != nil {
			ch.head = *rec.before
		}
	}

	if awaited {
		w.onReadBack(ch, &rec.outcome, e)
	} else if h := rec.currentHead(); h != nil && h.owner == w.local[q].nodeID && rec.mayAssignOwner() {
		w.releaseStray(rec.key, h, e)
	}

	// Those steps may have deleted the chain, which must then send nothing more.
	if ch != nil && rec.accepted && w.chains[rec.key] == ch {
		w.onAccepted(ch, rec, e)
	}
	w.notifySuperseded(q, rec, ch, e)
}

// mayAssignOwner reports whether rec can reveal an owner that no longer has the connection. That
// applies to a late duplicate of a connect record, and to a state record, which repairs a loss.
func (rec *readRecord) mayAssignOwner() bool {
	return (rec.kind == kindConnect && rec.accepted) || rec.kind == kindState
}

// notifySuperseded schedules the call to Options.Superseded, if the record calls for one. ch may be
// nil.
func (w *writer) notifySuperseded(q int, rec *readRecord, ch *chain, e *effects) {
	actsForClient := rec.accepted && (rec.kind == kindConnect || rec.kind == kindWill)
	if w.opts.Superseded == nil || rec.mine || !actsForClient {
		return
	}

	// The call would discard the publishes of a connection on this node. A will record can be about
	// an earlier connection, and an announced connection is served before its record is read.
	isOwner := rec.after.owner == w.local[q].nodeID
	isAnnounced := ch != nil && ch.role == roleConnecting && ch.request.done == nil
	if !isOwner && !isAnnounced {
		e.call(func() { w.opts.Superseded(rec.key) })
	}
}

// notifyGroups schedules a call to Options.Shared for each group that the record has changed.
func (w *writer) notifyGroups(rec *readRecord, e *effects) {
	for i := range rec.shares {
		filter := rec.shares[i].filter
		e.call(func() { w.opts.Shared(filter) })
	}
}

// onFenced is called when this node has been fenced in queue q, and therefore no longer owns any
// key there. left is true if the node fenced itself (see Leave).
func (w *writer) onFenced(q int, left bool, e *effects) {
	if !left {
		w.log.Error("this node was declared dead by other nodes; disconnecting its clients", "queue", q,
			"hint", "it did not write heartbeats to the session log in time; check for a paused process or a slow broker")
	}

	// Whatever the earlier records of this batch have appended is canceled below.
	e.appends = nil
	w.local[q].justFenced = false
	for _, ch := range w.listChainsLocked(q) {
		// the record carries the old ID, so it will be ignored when it is read back
		w.cancelInFlight(ch, e)
		// an approximation; if it is wrong, the next record is rejected and retried
		ch.head.owner, ch.head.prevOwner = 0, 0
		if ch.role == roleWaiting {
			w.yieldConnect(ch, e)
		} else {
			w.loseOwnership(ch, w.opts.Orphaned, e)
		}
		w.advance(ch, e)
	}
}

// cancelInFlight stops waiting for the chain's in-flight record. Its changes are queued again,
// unless a newer connection has asked for the client ID, in which case they are rejected.
func (w *writer) cancelInFlight(ch *chain, e *effects) {
	f := ch.inFlight
	if f == nil {
		return
	}
	ch.inFlight = nil
	// The lost state must still precede the chain's other records. A connect record would otherwise
	// start an empty session, which the repair would take for the newer state.
	if f.kind == kindState {
		w.findLostLocked(ch)
		return
	}
	if f.kind == kindWill {
		ch.willSteps = append(f.items, ch.willSteps...)
		return
	}
	if f.stale {
		for i := range f.items {
			w.completeChange(&f.items[i], false, ch.key, e)
		}
		return
	}
	ch.queued = append(f.items, ch.queued...)
}

// resendOvertaken is called when this node has read back its heartbeat with sequence number seq. A
// record that was appended before that heartbeat and is still in flight may be lost, because a
// truncation also removes records that no node has read yet. Such records are appended again. They
// are unchanged, so at most one copy of each is accepted.
func (w *writer) resendOvertaken(q int, seq uint64, e *effects) {
	list := w.local[q].sent
	var inFlight []sentRecord
	n := 0
	for ; n < len(list) && list[n].f.seq < seq; n++ {
		if s := list[n]; s.ch.inFlight == s.f {
			s.f.appendTo(q, e)
			inFlight = append(inFlight, s)
		}
	}
	inFlight = append(inFlight, list[n:]...)
	w.local[q].sent = inFlight
}

// onReadBack is called when the chain's in-flight record has been read back with outcome o.
func (w *writer) onReadBack(ch *chain, o *outcome, e *effects) {
	f := ch.inFlight
	ch.inFlight = nil
	w.local[ch.q].trimSent()
	if !o.accepted { // the role decides below whether the record is retried
		w.reconcile(ch, e)
	}
	w.noteWills(ch, f, o)

	switch {
	case f.withdraws:
	case f.kind == kindConnect:
		// ignore the record if its request was abandoned and a newer one is waiting
		if ch.role == roleConnecting && f.request == ch.request {
			w.onConnectReadBack(ch, o, e)
		}
	case f.kind == kindChanges && o.accepted:
		w.onChangesAcceptedLocked(ch, f, e)
	case f.kind == kindChanges:
		w.onChangesRejectedLocked(ch, f, e)
	case f.kind == kindWill:
		w.onWillsReadBack(ch, f, o.accepted, e)
	case f.kind == kindFinal:
		if ch.role == roleHandingOff && (o.accepted || ch.head.prevOwner != w.local[ch.q].nodeID) {
			w.finishHandoff(ch, e)
			return
		}
	case f.kind == kindLeft:
		// the role has changed if a local connection has requested the client ID in the meantime
		if ch.role == roleReleasing {
			ch.role = roleOutsider
		}
	// another node's record came first, but that node may have had an older state
	case f.kind == kindState && !o.accepted:
		w.findLostLocked(ch)
	}

	// An accepted state record may not have restored this node's ownership. Its next change would
	// then be accepted as an outsider's, and the client would stay connected.
	if ch.inFlight == nil {
		w.reconcile(ch, e)
	}
	w.advance(ch, e)
}

// onChangesAcceptedLocked completes the changes in an accepted record. mu must be held.
func (w *writer) onChangesAcceptedLocked(ch *chain, f *inFlightRecord, e *effects) {
	ended := false
	for i := range f.items {
		w.completeChange(&f.items[i], true, ch.key, e)
		ended = ended || f.items[i].endsConnection()
	}

	// The end of the connection has released the client ID, so there is nothing left to hand off.
	// In the other roles, a new connection may already be asking for the ID.
	if ended && (ch.role == roleOwner || ch.role == roleHandingOff) {
		ch.role = roleOutsider
	}
}

// onChangesRejectedLocked retries or fails the changes in a rejected record. mu must be held.
func (w *writer) onChangesRejectedLocked(ch *chain, f *inFlightRecord, e *effects) {
	// No other record came first, so an immediate retry could be rejected forever.
	if _, isGroup := shareFilter(ch.key); isGroup && f.base == ch.head.last {
		err := fmt.Errorf("the history of group %.200q is not known yet: %w", ch.key[1:], store.ErrUnavailable)
		for i := range f.items {
			w.untrackPending(ch.q, &f.items[i])
			e.call(func() { f.items[i].notifyCaller(err) })
		}
		return
	}

	// Another node's record came first, but this node may still write. The changes return to the
	// front of the queue, which keeps them in order.
	if !f.stale && w.mayChange(ch) {
		ch.queued = append(f.items, ch.queued...)
		return
	}

	for i := range f.items {
		it := &f.items[i]
		// The end of the connection carries the position that the new owner is waiting for, so it
		// is sent again as the final record.
		if ch.role == roleHandingOff && it.endsConnection() && !f.stale && ch.final == nil {
			ch.final = it
			w.untrackPending(ch.q, it)
			continue
		}
		w.completeChange(it, false, ch.key, e)
	}
	// Any changes that were queued after the rejected ones are stale too.
	if ch.role == roleOutsider {
		w.rejectQueued(ch, func(*queuedChange) bool { return true }, e)
	}
}
