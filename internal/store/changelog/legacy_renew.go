package changelog

import (
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// Renew appends what is known of names again for which a record is needed that is due, by queue: of those that this node owns, and of those without owner that it is chosen for, or whose
// record is dropped. It considers names above from, a bounded number, and returns where to go on; "" when it is through.
//
// It does nothing unless an upgrade from 04ad1fd is in progress.
func (c *Changelog) Renew(from string, due []view.Due) (next string, err error) {
	const most, heads = 500, 5000 // records, and names that are looked at: whoever calls this has to Tick in between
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
		_ = snap.Close() // it only reads
		done()
		e.run(c)
	}()
	looked := 0
	err = kv.Range(snap, headKey(from), []byte{keyHead + 1}, func(key, value []byte) error {
		name := string(key[1:])
		if looked++; looked > heads || len(e.appends) == most {
			next = name
			return kv.Stop
		}
		var h head
		if err := h.decode(value); err != nil {
			return err
		}
		if q := c.queueOf(name); !ready[q] || !c.isDue(name, &h, due[q]) {
			return nil
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.appendStateLocked(snap, name, &h, &e)
	})
	return next, err
}

// findQueuesToRenew leaves out a queue that is still being read, because its view may be days old.
func (c *Changelog) findQueuesToRenew() []bool {
	defer c.lockQueues()()
	renew := make([]bool, len(c.queues))
	for q := range renew {
		renew[q] = c.queues[q].begun && c.queues[q].snapshots.phase == upgrading
	}
	return renew
}

// isDue says whether this node is to renew a name now.
func (c *Changelog) isDue(name string, h *head, due view.Due) bool {
	if h.gone || h.former != 0 || h.since >= due.Before {
		return false
	}
	return h.owner == 0 && h.since < due.Dropped || c.isMine(name, h)
}

// revivesDueLocked reports whether a record of this node has put a name to use again that Renew has passed over, since it was over then. mu is held.
func (c *Changelog) revivesDueLocked(q int, hp *happening) bool {
	return hp.mine && hp.valid && hp.kind != kindState && hp.was != nil && hp.was.gone && !hp.is.gone && c.due != nil && hp.upgrading && hp.is.since < c.due[q].Before
}

// appendNeededStateLocked appends the state of a record's name if the record shows that a node needs it. Its queue is not read meanwhile. mu is held.
func (c *Changelog) appendNeededStateLocked(q int, hp *happening, e *effects) error {
	needed := c.isAskedLocked(q, hp) || c.revivesDueLocked(q, hp) || hp.mine && hp.outdated
	ownLate := hp.mine && hp.isLateState()
	if !needed && !ownLate {
		return nil
	}
	h, err := c.headOf(hp.name)
	if err != nil || h.last == none || h.old || !needed && !h.needsStateSince(hp.at) {
		return err
	}
	return c.appendStateLocked(c.db, hp.name, &h, e)
}

// appendStateLocked appends the state of a name, with its encoded second base if it has one (legacy_fork.go). mu is held.
func (c *Changelog) appendStateLocked(r pebble.Reader, name string, h *head, e *effects, secondBase ...byte) error {
	q := c.queueOf(name)
	body, err := stateOf(r, q, name, h)
	if err != nil {
		return err
	}
	c.seq++
	rec := record{kind: kindState, node: c.nodes[q], seq: c.seq, base: h.last, at: h.time, name: name, body: append(body, secondBase...)}
	e.appends = append(e.appends, appended{q, rec.append(nil)})
	return nil
}
