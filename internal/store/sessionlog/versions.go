package sessionlog

import (
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog/migrate"
)

// AllSupport reports whether every live node supports the feature, as far as this node has read. It
// does not block, so a CONNECT can ask.
func (c *Core) AllSupport(f store.Feature) bool {
	for q := range c.queues {
		if !store.Version(c.queues[q].oldestVersion.Load()).Supports(f) {
			return false
		}
	}
	return true
}

// noteVersionsLocked makes a change of the node table visible to Core.AllSupport. readMu must be
// held.
func (qu *queue) noteVersionsLocked() { qu.oldestVersion.Store(int64(oldestVersion(qu.peers))) }

// allSupport is Core.AllSupport for one queue, as of the last applied record. All nodes get the
// same answer at the same offset.
func allSupport(peers map[uint64]*peer, f store.Feature) bool {
	return oldestVersion(peers).Supports(f)
}

// oldestVersion returns the lowest version of a live node. It ignores a node without a heartbeat,
// or else every node that starts would interrupt the order of groups and move their units.
func oldestVersion(peers map[uint64]*peer) store.Version {
	oldest := store.CurrentVersion
	for _, p := range peers {
		if !p.fenced && p.hasHeartbeat() {
			oldest = min(oldest, p.version)
		}
	}
	return oldest
}

// AllValidateWith reports whether a feature applies to the validation of this record. Nodes of
// different versions must accept the same records, so it is stricter than allSupport: a node
// without a heartbeat counts as old, until enough has been read to see one from every live node.
func (x *txn) AllValidateWith(f store.Feature) bool {
	mayMissHeartbeats := x.rec.Time < x.firstTime+migrate.MaxSilence
	for _, p := range x.peers {
		if !p.fenced && !p.version.Supports(f) && (p.hasHeartbeat() || mayMissHeartbeats) {
			return false
		}
	}
	return true
}
