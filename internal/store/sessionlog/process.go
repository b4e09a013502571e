package sessionlog

import (
	"encoding/binary"
	"maps"
	"slices"
	"time"
)

// A node has a separate ID in each queue and is fenced in each queue separately. Shared
// subscriptions are the only state that spans queues. A group's units (see share.go) are recorded
// in the group's queue, but its QoS 2 deliveries are recorded in the queues of the receiving
// sessions. A node that is fenced in the group's queue must therefore not start deliveries in other
// queues after its units have been taken over.
//
// To enforce this, each heartbeat names its process, and no node takes over the units until that
// process is fenced in all queues. By then the deliveries that the process started are in the view,
// and any later ones are rejected.
//
// A process that has been fenced in one queue continues under a new process ID. Its node IDs in the
// other queues keep the old process ID until they are fenced too.

// renewIDLocked gives this node a new ID in queue q, at startup or after it was fenced there. mu
// must be held.
func (w *writer) renewIDLocked(q int) {
	id := w.opts.NewID()
	if w.local[q].processID == w.processID {
		w.processID = id
	}
	w.local[q].nodeID, w.local[q].processID = id, w.processID
	// there is no point in repeating a heartbeat of the old ID
	w.lastHeartbeats.set(q, nil, time.Time{})
}

// processOf returns the process ID in a heartbeat, or 0 if it has none.
func processOf(r *record) uint64 {
	if len(r.key) != 8 {
		return 0
	}
	return binary.BigEndian.Uint64([]byte(r.key))
}

// isPartlyFencedLocked reports whether a process that is fenced in one queue is still alive in
// another. A live node whose process is not known yet is assumed to belong to such a process. f is
// called for each live node ID that is found. Every queue's readMu must be held.
func (qs queueSet) isPartlyFencedLocked(f func(q int, node uint64, p *peer)) (found bool) {
	fenced := qs.fencedProcessesLocked()
	for q := range qs {
		// f may append fences, whose order must be deterministic for the simulation.
		for _, node := range slices.Sorted(maps.Keys(qs[q].peers)) {
			p := qs[q].peers[node]
			mayBeFencedElsewhere := p.process == 0 || fenced[p.process]
			if !p.fenced && mayBeFencedElsewhere {
				found = true
				f(q, node, p)
			}
		}
	}
	return found
}

// fencedProcessesLocked returns the IDs of the processes that are fenced in at least one queue.
// Every queue's readMu must be held.
func (qs queueSet) fencedProcessesLocked() map[uint64]bool {
	fenced := map[uint64]bool{}
	for q := range qs {
		for node, p := range qs[q].peers {
			// A node that cannot reach a restored queue holds units there without any heartbeat.
			// Only the old node table then names its process, which may still be delivering.
			process := p.process
			if before := qs[q].lostPeers[node]; process == 0 && before != nil {
				process = before.process
			}
			if p.fenced && process != 0 {
				fenced[process] = true
			}
		}
	}
	return fenced
}

// fenceEverywhereLocked fences each partly fenced process in the queues where it is still alive,
// skipping any queue in which this node cannot read its own heartbeats. It returns false until all
// of the necessary fences have been read back. Every queue's readMu must be held.
func (qs queueSet) fenceEverywhereLocked(now time.Time, e *effects) bool {
	return !qs.isPartlyFencedLocked(func(q int, node uint64, p *peer) {
		// a node without a process ID has sent no heartbeat yet, so wait until it sends one or
		// times out
		if p.process != 0 && qs[q].readsOwnHeartbeatsLocked(now) && now.Sub(p.lastFenceAttempt) >= qs[q].opts.HeartbeatInterval {
			p.lastFenceAttempt = now
			qs[q].appendFence(node, p.last, e)
		}
	})
}

// readsOwnHeartbeatsLocked reports whether this node has recently read its own heartbeat back from
// the queue. If not, it cannot draw conclusions from the silence of other nodes. readMu must be
// held.
func (qu *queue) readsOwnHeartbeatsLocked(now time.Time) bool {
	return qu.serving && now.Sub(qu.heartbeats.lastReadAt) <= 2*qu.opts.HeartbeatInterval
}
