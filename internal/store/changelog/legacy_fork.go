package changelog

import (
	"encoding/binary"
	"slices"
	"time"
)

// Nodes that began to read a queue at different places can judge a record differently (legacy_guess.go). Then the name has a fork: each node builds on records that are void for the other.
// The node that has read more ends the fork, whatever has caused it. It appends its state with a second base, the last record of the other branch, and that state counts on both.
// What only the other branch had is lost. Where there is no fork, the second base is nobody's last record, and the state is as any other.

const (
	voidMost  = 256  // void records that are remembered of a queue; the oldest one makes room
	forksMost = 1000 // forks that wait for their states; one more is found again by its next record
)

// forks finds the forks of a queue. It is not stored, since no record is judged by it. queue.reading guards it.
type forks struct {
	void  []int64 // offsets
	found []fork
}

// fork is the last record of a name's other branch.
type fork struct {
	name         string
	offset, time int64
	writer       uint64
	until        time.Time // so long this node waits to hear that the writer has read less
}

// note looks whether the record that x has just applied is on another branch. So is a state of this node that has come too late to end a fork.
func (f *forks) note(x *txn, hp *happening) {
	if hp.valid || hp.was == nil || hp.was.old || !x.lives(hp.node) {
		return
	}
	_, joins := hp.secondBase()
	forked := hp.base > hp.was.last || slices.Contains(f.void, hp.base)
	f.void = append(f.void[max(0, len(f.void)+1-voidMost):], x.rec.Offset)
	if hp.mine && !joins || !hp.mine && !forked {
		return
	}
	f.found = slices.DeleteFunc(f.found, func(o fork) bool { return o.name == hp.name })
	if len(f.found) < forksMost {
		f.found = append(f.found, fork{hp.name, x.rec.Offset, x.rec.Time, hp.node, x.now.Add(2 * listenTime)})
	}
}

// endForksLocked appends the states that end the forks of queue q. reading and mu are held.
func (c *Changelog) endForksLocked(q int, now time.Time, e *effects) error {
	qu := &c.queues[q]
	found := qu.legacy.forks.found
	qu.legacy.forks.found = nil
	for _, f := range found {
		if p := qu.peers[f.writer]; f.writer != c.nodes[q] && (p == nil || p.from <= qu.origin) {
			if now.Before(f.until) {
				qu.legacy.forks.found = append(qu.legacy.forks.found, f)
			}
			continue
		}
		h, err := c.headOf(f.name)
		if err == nil && h.last != none && !h.old {
			err = c.appendStateLocked(c.db, f.name, &h, e, binary.AppendVarint(binary.AppendVarint(nil, f.offset), f.time)...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// secondBase returns the second base of a state as the base of a record. It follows the head and the dump, where earlier versions pass over it.
func (r *record) secondBase() (on record, ok bool) {
	if r.kind != kindState {
		return on, false
	}
	d := newDecoder(r.body)
	_, _, on.base, on.at = d.Bytes(), d.Bytes(), d.Int(), d.Int()
	return on, d.Err == nil
}

// endsFork reports whether r is a state whose second base is the last record here.
func (x *txn) endsFork(r *record, h *head) bool {
	on, ok := r.secondBase()
	return ok && h.isBase(&on) && x.allJudgeBy(5)
}
