package changelog

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Renew appends state records for the keys whose records the log will trim soon. The retention
// argument gives the cutoff for each queue. This node rewrites the keys that it owns, the unowned
// keys that the rendezvous hash assigns to it, and the unowned keys whose records have already been
// trimmed. One call examines a bounded number of keys, starting at the given key. It returns the
// key at which the next call should start, or "" when all keys have been examined.
//
// Renew does nothing unless an upgrade from 04ad1fd is in progress.
func (c *Changelog) Renew(from string, retention []view.RefreshCutoff) (next string, err error) {
	// limits on records appended and keys examined, so that the caller can call Tick in between
	const maxRecords, maxKeys = 500, 5000
	done, err := c.keeper.Use()
	if err != nil {
		return "", err
	}
	ready := c.findQueuesToRenew()
	if !slices.Contains(ready, true) {
		done()
		return "", nil
	}
	snap := c.db.NewSnapshot()
	var e effects
	defer func() {
		_ = snap.Close() // the snapshot is read-only
		done()
		e.run(c)
	}()
	scanned := 0
	err = kv.Range(snap, headKey(from), []byte{keyHead + 1}, func(dbKey, value []byte) error {
		key := string(dbKey[1:])
		if scanned++; scanned > maxKeys || len(e.appends) == maxRecords {
			next = key
			return kv.Stop
		}
		var h head
		if err := h.decode(value); err != nil {
			return err
		}
		if q := c.queueOf(key); !ready[q] || !c.needsRenewal(key, &h, retention[q]) {
			return nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.appendStateLocked(snap, key, &h, &e)
	})
	return next, err
}

// findQueuesToRenew reports for each queue whether its keys must be rewritten. It excludes queues
// on which this node has not caught up yet, because their view may be days old.
func (c *Changelog) findQueuesToRenew() []bool {
	defer c.lockQueues()()
	renew := make([]bool, len(c.queues))
	for q := range renew {
		renew[q] = c.queues[q].serving && c.queues[q].snapshots.phase == upgrading
	}
	return renew
}

// needsRenewal reports whether this node should rewrite a key now.
func (c *Changelog) needsRenewal(key string, h *head, retention view.RefreshCutoff) bool {
	if h.tombstone || h.prevOwner != 0 || h.since >= retention.Before {
		return false
	}
	return h.owner == 0 && h.since < retention.Dropped || c.isResponsible(key, h)
}

// revivesOldKeyLocked reports whether a record written by this node has revived an old key. Renew
// skips tombstones, so such a key has not been rewritten. mu must be held.
func (c *Changelog) revivesOldKeyLocked(q int, rec *readRecord) bool {
	retention := c.local[q].retention
	return rec.mine && rec.accepted && rec.kind != kindState && rec.before != nil && rec.before.tombstone &&
		!rec.after.tombstone && retention != nil && rec.upgrading && rec.after.since < retention.Before
}

// appendNeededStateLocked appends the state of the record's key if the record shows that some node
// needs it. The queue must not be read concurrently, and mu must be held.
func (c *Changelog) appendNeededStateLocked(q int, rec *readRecord, e *effects) error {
	needed := c.isStateRequestedLocked(q, rec) || c.revivesOldKeyLocked(q, rec) || rec.mine && rec.outdated
	ownLate := rec.mine && rec.isLateState()
	if !needed && !ownLate {
		return nil
	}
	h, err := c.headOf(rec.key)
	if err != nil || h.last == none || h.uncertain || !needed && !h.needsStateSince(rec.baseTime) {
		return err
	}
	return c.appendStateLocked(c.db, rec.key, &h, e)
}

// appendStateLocked appends a state record for a key, optionally with an encoded second base
// (legacy_fork.go). mu must be held.
func (c *Changelog) appendStateLocked(r pebble.Reader, key string, h *head, e *effects, secondBase ...byte) error {
	q := c.queueOf(key)
	body, err := stateOf(r, q, key, h)
	if err != nil {
		return err
	}
	c.seq++
	rec := record{
		kind: kindState, node: c.local[q].nodeID, seq: c.seq, base: h.last, baseTime: h.time, key: key, body: append(body, secondBase...),
	}
	e.appends = append(e.appends, pendingAppend{q, rec.append(nil)})
	return nil
}
