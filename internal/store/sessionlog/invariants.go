package sessionlog

import (
	"errors"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/base/invariant"
)

// The rules in this file hold whenever writer.mu is free, and between the records of a batch. They
// are checked only in test binaries. A broken rule would otherwise show much later, as a CONNECT
// that times out or a checkpoint that is never published.

// checkChain checks the chain of a key, if it has one, in constant time.
func (w *writer) checkChain(key string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if ch := w.chains[key]; ch != nil {
		w.checkChainLocked(ch)
	}
}

// checkAfterRecordLocked checks the chain of a record's key, which has just been given the record.
func (w *writer) checkAfterRecordLocked(rec *readRecord) {
	ch := w.chains[rec.key]
	if ch == nil || rec.isAboutNode() || rec.kind == kindSnapshot || !w.local[ch.q].ready {
		return
	}

	// The head may move backward, because a new chain reads it from the view, which can be a whole
	// batch ahead. But it must never stay behind, or the next record would have an outdated base.
	if rec.accepted && ch.head.last != rec.after.last {
		invariant.Violated("chain of %q is at offset %d after the record at %d", ch.key, ch.head.last, rec.after.last)
	}
	if ch.isWaitingFor(rec) {
		invariant.Violated("chain of %q still waits for the record that was read back", ch.key)
	}
	w.checkChainLocked(ch)
}

func (w *writer) checkChainLocked(ch *chain) {
	err := w.checkRoleLocked(ch)
	// A failure of the view can interrupt any step, and the node then stops.
	if err == nil && w.local[ch.q].maySend() && w.view.keeper.Failed() == nil {
		err = w.checkProgressLocked(ch)
	}
	if err != nil {
		invariant.Violated("chain of %q in role %d: %v", ch.key, ch.role, err)
	}
}

// checkRoleLocked returns an error if the chain has state that its role would never act on, or
// lacks state that its role needs.
func (w *writer) checkRoleLocked(ch *chain) error {
	isAcquiring := ch.role == roleConnecting || ch.role == roleWaiting
	_, isTimed := w.waiting[ch]
	switch {
	case isAcquiring != (ch.request != nil):
		return errors.New("it must have a connect request exactly while it acquires the client ID")
	case isTimed != (ch.role == roleWaiting):
		return errors.New("it must have a handoff timeout exactly while it waits for a handoff")
	case ch.role != roleHandingOff && (ch.final != nil || ch.refused):
		return errors.New("its handoff has ended without being completed")
	}
	return nil
}

// checkProgressLocked returns an error unless a future event will continue the chain's work: a
// record that is read back, a handoff or its timeout, or a change of the local connection.
func (w *writer) checkProgressLocked(ch *chain) error {
	me := w.local[ch.q].nodeID
	if f := ch.inFlight; f != nil {
		if f.node != me || f.readBack != nil {
			return errors.New("it waits for a record that will not be read back")
		}
		return nil
	}

	needsNoRole := ch.lostState != nil || len(ch.withdraw) > 0 || len(ch.willSteps) > 0
	// An announced connection queues its changes until the handoff arrives.
	hasChanges := ch.final != nil || (len(ch.queued) > 0 && ch.role != roleWaiting)
	awaitsEvent := ch.role == roleWaiting || ch.role == roleOwner || ch.role == roleHandingOff
	// A record of version 0.3 can discard the key's history, which leaves it without any owner.
	isOwnedElsewhere := ch.head.owner != 0 && ch.head.owner != me
	switch {
	case needsNoRole || hasChanges:
		return errors.New("it has work, but no record in flight")
	case !awaitsEvent:
		return errors.New("it should have sent a record or been deleted")
	case isOwnedElsewhere && ch.role != roleHandingOff:
		return errors.New("another node owns its client ID")
	}
	return nil
}

// checkAllChains checks every chain, and compares the writer's totals with their contents. A change
// leaves the totals when its completion is scheduled, so they differ if a completion is dropped or
// can be reported twice. It visits all pending changes, and must not be called for each record.
func (w *writer) checkAllChains() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return
	}

	var bytes int64
	waiting := 0
	totals := make([]queueTotals, len(w.local))
	for _, ch := range w.chains {
		w.checkChainLocked(ch)
		bytes += totals[ch.q].add(ch, w.local[ch.q].checkpoint.generation)
		if ch.role == roleWaiting {
			waiting++
		}
	}

	if bytes != w.pendingBytes {
		invariant.Violated("the chains hold %d bytes of changes, but %d count as pending", bytes, w.pendingBytes)
	}
	if waiting != len(w.waiting) {
		invariant.Violated("%d chains wait for a handoff, but %d have a timeout", waiting, len(w.waiting))
	}
	for q := range w.local {
		totals[q].compare(q, &w.local[q])
	}
}

// queueTotals sums up the chains of one queue.
type queueTotals struct {
	changes  [2]int // by generation; see checkpointBuffer
	inFlight int
}

// add includes a chain, checks the order of its changes, and returns their size. newest is the
// generation of new changes.
func (t *queueTotals) add(ch *chain, newest int) (bytes int64) {
	changes, willSteps := ch.queued, ch.willSteps
	if f := ch.inFlight; f != nil {
		t.inFlight++
		if f.kind == kindWill {
			willSteps = slices.Concat(f.items, willSteps)
		} else {
			changes = slices.Concat(f.items, changes)
		}
	}

	for _, list := range [][]queuedChange{changes, willSteps} {
		for i := range list {
			// A retry must return its changes to the front, or an older position would win.
			if i > 0 && list[i-1].generation == newest && list[i].generation != newest {
				invariant.Violated("chain of %q has an older change after a newer one", ch.key)
			}
			t.changes[list[i].generation]++
			bytes += int64(len(list[i].body))
		}
	}
	return bytes
}

func (t *queueTotals) compare(q int, l *localQueue) {
	if t.changes != l.checkpoint.pending {
		invariant.Violated("queue %d has %v pending changes, but its checkpoints wait for %v", q, t.changes, l.checkpoint.pending)
	}

	// resendOvertaken repeats only the records in this list, and stops at the first newer one.
	listed := 0
	for i, s := range l.sent {
		if i > 0 && s.f.seq <= l.sent[i-1].f.seq {
			invariant.Violated("queue %d lists record %d after record %d", q, s.f.seq, l.sent[i-1].f.seq)
		}
		if s.ch.inFlight == s.f {
			listed++
		}
	}
	if listed != t.inFlight {
		invariant.Violated("queue %d has %d records in flight, but would repeat %d", q, t.inFlight, listed)
	}
}
