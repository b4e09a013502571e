package changelog

import (
	"errors"
	"time"
)

// The files legacy*.go are needed only beside nodes of 04ad1fd, which know no snapshots, and for reading
// a log that they wrote. Such a node begins in the middle of the log and guesses (legacy_guess.go), asks
// for single sessions (legacy_ask.go), and has its mistakes corrected (legacy_late.go, legacy_fork.go).
// It depends on every session being rewritten before the log drops it (legacy_renew.go).
//
// A synced node acts like a 04ad1fd node that has read the whole log: it guesses nothing, and answers
// and corrects the others. A new node guesses only if the upgrade is not finalized and the log has no
// usable snapshot, and only until the next one.
//
// The rest of the package calls nothing but Renew and the functions in this file.

// phase says whether nodes of 04ad1fd have to be supported. No record is validated by it. Heartbeats spread
// the highest phase that any node knows.
type phase byte

const (
	noUpgrade phase = iota // nothing shows that 04ad1fd has ever used the log
	upgrading
	finalized // by the operator
)

// after returns the phase after a heartbeat.
func (p phase) after(a *announcement) phase {
	if !a.supported {
		return upgrading
	}
	return max(p, a.phase)
}

// announcePhaseLocked returns the phase for this node's next heartbeat. reading and mu are held.
func (c *Changelog) announcePhaseLocked(q int) phase {
	qu := &c.queues[q]
	switch {
	case !qu.allSupportSnapshots(c.nodes[q]):
		return min(qu.snapshots.phase, upgrading)
	case c.opts.Finalize:
		return finalized
	}
	return qu.snapshots.phase
}

// legacyQueue is the part of a queue that only this code uses. queue.reading guards it.
type legacyQueue struct {
	late  lateStates
	forks forks
}

// beginGuessingLocked has an empty state built by guessing. reading is held.
func (c *Changelog) beginGuessingLocked(q int) {
	qu := &c.queues[q]
	qu.snapshots.status, qu.origin = guessing, qu.snapshots.first
	c.noteBeginTimeLocked(q)
}

// resetLegacyLocked is called when a queue was loaded from the view, or cleared. reading is held.
func (c *Changelog) resetLegacyLocked(q int) {
	c.queues[q].legacy = legacyQueue{late: lateStates{any: true}}
	c.noteBeginTimeLocked(q)
}

// checkBase applies the base rule, with the exceptions that 04ad1fd makes. h is what is known of the
// record's key. If accepted, the caller goes on from h.
func (x *txn) checkBase(r *record, h *head, o *outcome) (accepted bool, err error) {
	if r.isQuestion() && !x.isOld(r, o.was) && x.allJudgeBy(4) { // even if nobody answers: a node that returns still knows the key
		return false, nil
	}
	if x.isLost(r, o.was) {
		o.forked = o.was.last != none && !o.was.gone
		if *h, err = x.unknown(), x.removeAll(r.name); err != nil {
			return false, err
		}
	}
	accepted = h.isBase(r) || x.endsFork(r, h)
	if !x.isOld(r, o.was) {
		h.old, h.seen = false, nil
	} else if accepted, err = x.judgeOld(r, h); err != nil || !accepted {
		err = errors.Join(err, x.putOld(r.name, o.was, h))
		o.was = h
		return false, err
	}
	if !accepted && x.lives(r.node) {
		return false, x.noteOtherBase(r, o.was)
	}
	o.forked = o.forked || accepted && x.lives(r.node) && r.kind == kindState && o.was != nil && o.was.last != none && !o.was.isBase(r)
	return accepted, nil
}

// checkBeatBase applies the base rule to a heartbeat. A base that the log has dropped is believed, but
// only once, because a second record on it is rejected by nodes that have read more.
func (x *txn) checkBeatBase(base int64, p *peer) bool {
	if base == p.last {
		return true
	}
	if base >= x.origin || base <= p.below {
		return false
	}
	p.below = base
	return true
}

// checkFenceBase applies the base rule to the fence of another node.
func (x *txn) checkFenceBase(r *record, node uint64, p *peer) (bool, error) {
	if !x.knowsLast(r.base, p) {
		return false, x.doubtNamesOf(node, r)
	}
	return x.checkBeatBase(r.base, p), nil
}

// noteLegacyLocked is called for each record that was validated. reading is held.
func (c *Changelog) noteLegacyLocked(x *txn, hp *happening) error {
	qu := &c.queues[x.q]
	if hp.forked && qu.begun {
		c.stats.Forks.Add(1)
		c.log.Warn("nodes disagreed about a session; discarding this node's version", "client", hp.name, "queue", x.q, "offset", x.rec.Offset,
			"hint", "changes that only this node had accepted are lost")
	}
	qu.legacy.forks.note(x, hp)
	return qu.noteLateStateLocked(x, hp)
}

// answerLegacyLocked appends the questions and answers that a record about a key calls for. mu is held.
func (c *Changelog) answerLegacyLocked(q int, hp *happening, e *effects) {
	c.askForStateLocked(q, hp, e)
	if err := c.appendNeededStateLocked(q, hp, e); err != nil {
		c.keeper.Fail(err)
	}
}

// tickLegacyLocked corrects what other nodes have guessed wrong. reading and mu are held.
func (c *Changelog) tickLegacyLocked(q int, now time.Time, e *effects) error {
	return errors.Join(c.correctLateStatesLocked(q, now, e), c.endForksLocked(q, now, e))
}

// beginLegacyLocked is called when a queue was read to its end. reading and mu are held.
func (c *Changelog) beginLegacyLocked(q int, e *effects) error { return c.askForAllStatesLocked(q, e) }

// isUnknown reports whether this node waits to learn the key's state from others.
func (h *head) isUnknown() bool { return h.old && h.last == none }

// dropGuesses removes from h what it remembers only for guessing, and reports whether anything is left.
func (h *head) dropGuesses() bool {
	h.old, h.seen, h.below = false, nil, none
	return h.last != none
}
