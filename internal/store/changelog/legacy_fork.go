package changelog

import (
	"encoding/binary"
	"slices"
	"time"
)

// Nodes that started reading a queue at different offsets can disagree about whether a record is
// accepted (legacy_guess.go). The key's history then forks, and each node builds on records that
// the other has rejected.
//
// Whatever the cause, the node that has read more of the log ends the fork. It appends its state
// with a second base, the last record of the other branch, so that the state is accepted on both
// branches. Changes that exist only on the other branch are lost. If there is no fork after all,
// the second base matches no node's last record, and the record behaves like any other state
// record.

const (
	maxRejected = 256 // rejected records remembered per queue; the oldest is evicted first
	// maxForks limits the number of unresolved forks that are remembered. Any further fork is
	// detected again at its next record.
	maxForks = 1000
)

// forks detects the forks in a queue. It is not persisted, because it does not affect validation.
// queue.readMu guards it.
type forks struct {
	rejected []int64 // offsets of recently rejected records
	found    []fork
}

// fork identifies the last record on the other branch of a key's history.
type fork struct {
	key          string
	offset, time int64
	writer       uint64
	// deadline limits how long to wait for a heartbeat showing that the writer has read less than
	// this node.
	deadline time.Time
}

// note remembers a fork if the record that x has just processed belongs to another branch. It also
// does so for a state record with which this node tried to end a fork, but which arrived too late.
func (f *forks) note(x *txn, rec *readRecord) {
	if rec.accepted || rec.before == nil || rec.before.uncertain || !x.isAlive(rec.node) {
		return
	}
	_, joins := rec.secondBase()
	forked := rec.base > rec.before.last || slices.Contains(f.rejected, rec.base)
	f.rejected = append(f.rejected[max(0, len(f.rejected)+1-maxRejected):], x.rec.Offset)
	if rec.mine && !joins || !rec.mine && !forked {
		return
	}
	f.found = slices.DeleteFunc(f.found, func(o fork) bool { return o.key == rec.key })
	if len(f.found) < maxForks {
		f.found = append(f.found, fork{rec.key, x.rec.Offset, x.rec.Time, rec.node, x.now.Add(2 * listenTime)})
	}
}

// endForksLocked appends the state records that end the forks in queue q. readMu and mu must be
// held.
func (c *Changelog) endForksLocked(q int, now time.Time, e *effects) error {
	qu := &c.queues[q]
	found := qu.legacy.forks.found
	qu.legacy.forks.found = nil
	for _, f := range found {
		if p := qu.peers[f.writer]; f.writer != c.local[q].nodeID && (p == nil || p.origin <= qu.origin) {
			if now.Before(f.deadline) {
				qu.legacy.forks.found = append(qu.legacy.forks.found, f)
			}
			continue
		}
		h, err := c.headOf(f.key)
		if err == nil && h.last != none && !h.uncertain {
			err = c.appendStateLocked(c.db, f.key, &h, e, binary.AppendVarint(binary.AppendVarint(nil, f.offset), f.time)...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// secondBase returns the second base of a state record, in the base fields of an otherwise empty
// record. The second base is encoded after the head and the session or group, where earlier
// versions ignore it.
func (r *record) secondBase() (on record, ok bool) {
	if r.kind != kindState {
		return on, false
	}
	d := newDecoder(r.body)
	_, _, on.base, on.baseTime = d.Bytes(), d.Bytes(), d.Int(), d.Int()
	return on, d.Err == nil
}

// endsFork reports whether r is a state record whose second base is the key's last accepted record
// on this node.
func (x *txn) endsFork(r *record, h *head) bool {
	on, ok := r.secondBase()
	return ok && h.isBase(&on) && x.allSupportRules(5)
}
