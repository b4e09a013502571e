package changelog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A state record is late if it is stored after another record with the same base. It is rejected,
// but a node that has read less of the log mistakes it for the key's last record (legacy_guess.go).
// The writer of the late state therefore appends the state again immediately
// (appendNeededStateLocked). The writer may die before it can do so. Every node that recognizes a
// late state therefore records it in its own view, and appends the correct state if the writer is
// fenced.

// maxLateStates limits how many late states one Tick examines.
const maxLateStates = 1000

// lateStates schedules the checks of a queue's late states. queue.readMu guards it.
type lateStates struct {
	mayExist bool // the view may contain late states
	next     time.Time
}

// isLateState reports whether the record is a late state that no other state record has corrected
// yet.
func (rec *readRecord) isLateState() bool {
	return rec.kind == kindState && !rec.accepted && rec.before != nil && !rec.before.isBase(&rec.record) &&
		rec.before.needsStateSince(rec.baseTime)
}

// needsStateSince reports whether the key needs a new state record from this node. It does if the
// key is not uncertain and this node has accepted no state record for it since the given store
// time.
func (h *head) needsStateSince(at int64) bool {
	return h.last != none && !h.uncertain && h.sourceTime == 0 && h.since <= at
}

func lateKey(q uint16, key string) []byte { return append(queueKey(keyLate, q), key...) }

// noteLateStateLocked stores the writer and the base time of a late state, keeping one entry per
// key. readMu must be held.
func (qu *queue) noteLateStateLocked(x *txn, rec *readRecord) error {
	if !rec.isLateState() {
		return nil
	}
	qu.legacy.late.mayExist = true
	return x.Set(lateKey(x.q, rec.key), binary.AppendVarint(binary.BigEndian.AppendUint64(nil, rec.node), rec.baseTime))
}

// correctLateStatesLocked appends a new state record for each late state whose writer is dead. It
// runs at most once per heartbeat interval. readMu and mu must be held.
func (c *Changelog) correctLateStatesLocked(q int, now time.Time, e *effects) error {
	qu := &c.queues[q]
	if !qu.legacy.late.mayExist || now.Before(qu.legacy.late.next) || !c.readsOwnHeartbeatsLocked(q, now) {
		return nil
	}
	x := view.Begin(c.db)
	defer x.Close()
	prefix, scanned := lateKey(uint16(q), ""), 0
	err := kv.Each(c.db, prefix, func(dbKey, value []byte) error {
		if scanned++; scanned > maxLateStates {
			return kv.Stop
		}
		key, d := string(dbKey[len(prefix):]), newDecoder(value)
		writer, at := qu.peers[d.uint64()], d.Int()
		h, err := c.headOf(key)
		switch {
		case err != nil:
			return err
		case !h.needsStateSince(at):
			return x.Delete(dbKey)
		case writer == nil || writer.fenced:
			return c.appendStateLocked(c.db, key, &h, e)
		}
		return nil
	})
	qu.legacy.late = lateStates{mayExist: scanned > 0, next: now.Add(c.opts.HeartbeatInterval)}
	if err != nil {
		return err
	}
	return x.Apply()
}
