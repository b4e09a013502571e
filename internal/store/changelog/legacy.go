package changelog

import (
	"errors"
	"time"
)

// The files legacy*.go are needed only to run alongside nodes of version 04ad1fd, which has no
// snapshots, and to read a log that such nodes wrote. A 04ad1fd node starts in the middle of the
// log and guesses which records were accepted (legacy_guess.go). It requests the state of
// individual sessions from other nodes (legacy_request.go), and those nodes also correct its wrong
// guesses (legacy_late.go, legacy_fork.go). It relies on every session being rewritten before the
// session's records are trimmed from the log (legacy_renew.go).
//
// A synced node behaves like a 04ad1fd node that has read the whole log: it never guesses, and it
// answers and corrects the others. A node of the current version guesses only if the upgrade is not
// finalized and the log has no usable snapshot. It stops guessing at the next snapshot.
//
// The rest of the package calls only Renew and the functions in this file.

// phase indicates whether 04ad1fd nodes must be supported. It does not affect validation.
// Heartbeats propagate the highest phase that any node has seen.
type phase byte

const (
	noUpgrade phase = iota // there is no sign that a 04ad1fd node has ever used the log
	upgrading
	finalized // the operator has finalized the upgrade
)

// after returns the phase that results from reading a heartbeat with the given announcement.
func (p phase) after(a *announcement) phase {
	if !a.supported {
		return upgrading
	}
	return max(p, a.phase)
}

// announcePhaseLocked returns the phase for this node's next heartbeat. readMu and mu must be held.
func (c *Changelog) announcePhaseLocked(q int) phase {
	qu := &c.queues[q]
	switch {
	case !qu.allSupportSnapshots(c.local[q].nodeID):
		return min(qu.snapshots.phase, upgrading)
	case c.opts.Finalize:
		return finalized
	}
	return qu.snapshots.phase
}

// legacyQueue is the per-queue state that only the legacy code uses. queue.readMu guards it.
type legacyQueue struct {
	late  lateStates
	forks forks
}

// beginGuessingLocked starts to build the state of queue q from scratch by guessing. readMu must be
// held.
func (c *Changelog) beginGuessingLocked(q int) {
	qu := &c.queues[q]
	qu.snapshots.status, qu.origin = guessing, qu.snapshots.first
	c.publishOriginTimeLocked(q)
}

// resetLegacyLocked is called after queue q has been loaded from the view or cleared. readMu must
// be held.
func (c *Changelog) resetLegacyLocked(q int) {
	c.queues[q].legacy = legacyQueue{late: lateStates{mayExist: true}}
	c.publishOriginTimeLocked(q)
}

// checkBase applies the base rule (head.isBase), with the exceptions that 04ad1fd makes. h is the
// head of the record's key, and checkBase may modify it. If the record is accepted, the caller
// applies the record to h.
func (x *txn) checkBase(r *record, h *head, o *outcome) (accepted bool, err error) {
	// Reject the request even if no node can answer it, because a node that returns later may still
	// know the key.
	if r.isStateRequest() && !x.isUncertain(r, o.before) && x.allSupportRules(4) {
		return false, nil
	}
	if x.isHistoryLost(r, o.before) {
		o.forked = o.before.last != none && !o.before.tombstone
		if *h, err = x.newHead(), x.removeAll(r.key); err != nil {
			return false, err
		}
	}
	accepted = h.isBase(r) || x.endsFork(r, h)
	if !x.isUncertain(r, o.before) {
		h.uncertain, h.candidates = false, nil
	} else if accepted, err = x.guessBase(r, h); err != nil || !accepted {
		err = errors.Join(err, x.putUncertain(r.key, o.before, h))
		o.before = h
		return false, err
	}
	if !accepted && x.isAlive(r.node) {
		return false, x.noteOtherBase(r, o.before)
	}
	o.forked = o.forked || accepted && x.isAlive(r.node) && r.kind == kindState && o.before != nil &&
		o.before.last != none && !o.before.isBase(r)
	return accepted, nil
}

// checkHeartbeatBase applies the base rule to a heartbeat. A base that has been trimmed from the
// log is assumed to be correct, but only once, because nodes that have read more of the log reject
// a second record with the same base.
func (x *txn) checkHeartbeatBase(base int64, p *peer) bool {
	if base == p.last {
		return true
	}
	if base >= x.origin || base <= p.assumedBase {
		return false
	}
	p.assumedBase = base
	return true
}

// checkFenceBase applies the base rule to a record in which one node fences another.
func (x *txn) checkFenceBase(r *record, node uint64, p *peer) (bool, error) {
	if !x.knowsLastHeartbeat(r.base, p) {
		return false, x.distrustKeysOf(node, r)
	}
	return x.checkHeartbeatBase(r.base, p), nil
}

// noteLegacyLocked is called for each record after it has been validated. readMu must be held.
func (c *Changelog) noteLegacyLocked(x *txn, rec *readRecord) error {
	qu := &c.queues[x.q]
	if rec.forked && qu.serving {
		c.stats.Forks.Add(1)
		c.log.Warn("nodes disagreed about a session; discarding this node's version", "client", rec.key,
			"queue", x.q, "offset", x.rec.Offset,
			"hint", "changes that only this node had accepted are lost")
	}
	qu.legacy.forks.note(x, rec)
	return qu.noteLateStateLocked(x, rec)
}

// answerLegacyLocked appends the state requests and state records that the record rec calls for. mu
// must be held.
func (c *Changelog) answerLegacyLocked(q int, rec *readRecord, e *effects) {
	c.requestStateLocked(q, rec, e)
	if err := c.appendNeededStateLocked(q, rec, e); err != nil {
		c.keeper.Fail(err)
	}
}

// tickLegacyLocked corrects the wrong guesses of other nodes. readMu and mu must be held.
func (c *Changelog) tickLegacyLocked(q int, now time.Time, e *effects) error {
	return errors.Join(c.correctLateStatesLocked(q, now, e), c.endForksLocked(q, now, e))
}

// beginLegacyLocked is called when queue q has been read to its end. readMu and mu must be held.
func (c *Changelog) beginLegacyLocked(q int, e *effects) error { return c.requestAllStatesLocked(q, e) }

// isUnknown reports whether this node is waiting to learn the key's state from other nodes.
func (h *head) isUnknown() bool { return h.uncertain && h.last == none }

// dropGuesses clears the fields of h that are used only for guessing. It reports whether h still
// refers to a record.
func (h *head) dropGuesses() bool {
	h.uncertain, h.candidates, h.maxBase = false, nil, none
	return h.last != none
}
