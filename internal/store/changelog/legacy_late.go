package changelog

import (
	"encoding/binary"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// A state is late when it stands behind another record on the same base. It is void, but a node that has read less takes it for the last record (legacy_guess.go). So its writer appends
// the state again at once (appendNeededStateLocked). The writer may die before that: every node that can judge a late state notes it in its view, and appends the state when the writer is fenced.

// lateMost is how many late states are looked at in one Tick.
const lateMost = 1000

// lateStates says when the late states of a queue are looked at. queue.reading guards it.
type lateStates struct {
	any  bool // the view may have some
	next time.Time
}

// isLateState reports whether the record is a late state that no other state has made up for.
func (hp *happening) isLateState() bool {
	return hp.kind == kindState && !hp.valid && hp.was != nil && !hp.was.isBase(&hp.record) && hp.was.needsStateSince(hp.at)
}

// needsStateSince reports whether this node can judge the name, and no state of it has counted since a record that was stored at that time.
func (h *head) needsStateSince(at int64) bool {
	return h.last != none && !h.old && h.knew == 0 && h.since <= at
}

func lateKey(q uint16, name string) []byte { return append(queueKey(keyLate, q), name...) }

// noteLateStateLocked keeps the writer of a late state and the time of its base: one entry for each name. reading is held.
func (qu *queue) noteLateStateLocked(x *txn, hp *happening) error {
	if !hp.isLateState() {
		return nil
	}
	qu.legacy.late.any = true
	return x.Set(lateKey(x.q, hp.name), binary.AppendVarint(binary.BigEndian.AppendUint64(nil, hp.node), hp.at))
}

// correctLateStatesLocked appends the states that dead writers have left late, once in each Options.Beat. reading and mu are held.
func (c *Changelog) correctLateStatesLocked(q int, now time.Time, e *effects) error {
	qu := &c.queues[q]
	if !qu.legacy.late.any || now.Before(qu.legacy.late.next) || !c.hearsItselfLocked(q, now) {
		return nil
	}
	x := view.Begin(c.db)
	defer x.Close()
	prefix, looked := lateKey(uint16(q), ""), 0
	err := kv.Each(c.db, prefix, func(key, value []byte) error {
		if looked++; looked > lateMost {
			return kv.Stop
		}
		name, d := string(key[len(prefix):]), newDecoder(value)
		writer, at := qu.peers[d.uint64()], d.Int()
		h, err := c.headOf(name)
		switch {
		case err != nil:
			return err
		case !h.needsStateSince(at):
			return x.Delete(key)
		case writer == nil || writer.fenced:
			return c.appendStateLocked(c.db, name, &h, e)
		}
		return nil
	})
	qu.legacy.late = lateStates{any: looked > 0, next: now.Add(c.opts.Beat)}
	if err != nil {
		return err
	}
	return x.Apply()
}
