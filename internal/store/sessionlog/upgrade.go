package sessionlog

import (
	"errors"
	"fmt"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// This version serves beside version 0.3, but not beside the legacy versions 0.1 and 0.2. Those
// have no snapshots, and depend on the other nodes to rewrite sessions and to correct their
// guesses.

// version03 is the only version that has snapshots and may still serve a guessed state.
const version03 store.Version = 6

// ErrUpgrade means that this node must not join the cluster until the operator has acted. The
// wrapping error says how. The view is intact.
var ErrUpgrade = errors.New("cannot upgrade the session log")

var errLegacyNode = fmt.Errorf("%w: a node of version 0.2 or earlier is running; "+
	"either upgrade all nodes to 0.3 first, one at a time, or stop all old nodes before you start this version", ErrUpgrade)

// phase tells a node without a snapshot whether to migrate the log, and tells nodes of version 0.3
// whether to guess and to rewrite sessions. It does not affect validation. Heartbeats propagate the
// highest phase that any node has seen.
type phase byte

const (
	noUpgrade phase = iota // there is no sign that a legacy node has ever used the log
	upgrading
	finalized // snapshots have replaced the rewriting of sessions
)

// after returns the phase that results from reading a heartbeat with the given announcement.
func (p phase) after(a *announcement) phase {
	if !a.supported {
		return upgrading
	}
	return max(p, a.phase)
}

// announcedPhaseLocked returns the phase for this node's next heartbeat. The node finalizes an
// upgrade as soon as there is a snapshot, because it would not correct the guesses of a 0.3 node.
// readMu must be held.
func (qu *queue) announcedPhaseLocked() phase {
	s := &qu.snapshots
	if s.phase == upgrading && s.status == synced && s.latest.begin != none && allSupport(qu.peers, store.FeatureSnapshots) {
		return finalized
	}
	return s.phase
}

// admission decides, once per process and queue, whether this node may join. A crashed legacy node
// looks like a running one at first, so this node listens for up to Timers.FenceAfter, and writes
// no snapshot in the meantime. queue.readMu guards it.
type admission struct {
	granted    bool
	heartbeats int   // number of this node's heartbeats that it has read
	refusal    error // why this node must stop; every later Read returns it
}

// admitLocked grants the admission to the queue if no legacy node can be running. readMu must be
// held.
func (qu *queue) admitLocked() {
	a := &qu.admission
	if a.granted || a.refusal != nil {
		return
	}

	knowsAllNodes := qu.serving && allSupport(qu.peers, store.FeatureSnapshots)
	// A legacy node that has been silent for this long is dead, even if nobody has fenced it.
	hasListened := time.Duration(a.heartbeats)*qu.opts.HeartbeatInterval >= qu.opts.FenceAfter
	a.granted = knowsAllNodes || hasListened
}

// checkVersionLocked is called for every heartbeat. supported is false for a legacy node's
// heartbeat. readMu must be held.
func (qu *queue) checkVersionLocked(rec *readRecord, supported bool) {
	switch a := &qu.admission; {
	case !qu.atEnd:
	case rec.mine:
		a.heartbeats++
		qu.admitLocked()
	// only a heartbeat that follows one of this node's own shows that its writer is still running
	case supported || a.heartbeats == 0 || qu.peers[rec.node].fenced:
	case a.granted: // one node that was started by mistake must not stop the cluster
		qu.log.Error("a node of an unsupported old version has joined the cluster", "queue", qu.number,
			"hint", "stop the node of version 0.2 or earlier; its clients can lose session changes and receive duplicates")
	default:
		a.refusal = errLegacyNode
	}
}

// IsAdmitted reports whether this node has made sure that no legacy node was using queue q when it
// started. If it finds one, Read returns ErrUpgrade.
func (c *Core) IsAdmitted(q int) bool {
	c.queues[q].readMu.Lock()
	defer c.queues[q].readMu.Unlock()
	return c.queues[q].admission.granted
}
