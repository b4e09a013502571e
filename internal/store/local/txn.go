package local

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/retaindb"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// txn applies log records to the view atomically.
type txn struct {
	view.Txn
	v     *sessionView
	state viewState

	unindexed *pebble.Batch // see writeOnly
	retained  retainedChanges
	quota     retaindb.Update
}

// txn starts a transaction. The previous one must be closed.
func (v *sessionView) txn() *txn {
	t := &v.current
	t.Reset(v.db)
	t.v, t.state = v, v.state
	return t
}

// Close discards any writes that were not committed.
func (t *txn) Close() {
	t.Txn.Close()
	if t.unindexed != nil {
		t.unindexed.Close() //nolint:errcheck // only frees memory
		t.unindexed = nil
	}
	t.retained.reset()
}

// writeOnly returns the batch for the keys that the transaction does not read back. It is much
// cheaper than the batch of view.Txn, because it has no index.
func (t *txn) writeOnly() *pebble.Batch {
	if t.unindexed == nil {
		t.unindexed = t.v.db.NewBatch()
	}
	return t.unindexed
}

// commit makes the applied records visible. It also stores two offsets: next, below which the view
// reflects every record, and durable, up to which the log has been synced.
func (t *txn) commit(next, durable int64) error {
	t.state.next, t.state.durable = next, durable
	t.state.sessions = t.v.state.sessions + t.Sessions()
	if len(t.retained.list) > 0 {
		t.quota.Begin(&t.v.quota)
		defer t.quota.End()
		if err := t.writeRetained(); err != nil {
			return err
		}
	}
	if t.Empty() && t.unindexed == nil {
		t.v.state = t.state
		return nil
	}
	b := t.writeOnly()
	err := b.Set([]byte{keyState}, t.state.appendTo(make([]byte, 0, 64)), nil)
	if err == nil && !t.Empty() {
		err = b.Apply(t.Batch(), nil)
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	if err != nil {
		return fmt.Errorf("commit to the view: %w", err)
	}
	t.v.state = t.state
	t.v.tally.Add(&t.Txn)
	t.v.publish()
	return nil
}

// record applies one record, which is at file position pos in its segment.
func (t *txn) record(h *header, body []byte, pos int64) error {
	if err := t.mark(h, pos); err != nil {
		return err
	}
	switch h.kind {
	case kindMessage:
		return t.message(h, body)
	case kindRetained:
		return t.retain(h, body)
	case kindRetainedExpired:
		return t.expireRetained(h, body)
	case kindChange:
		c, err := view.ParseChange(body)
		if err != nil {
			return fmt.Errorf("offset %d: %w", h.offset, err)
		}
		if err := t.change(h, body, &c); err != nil {
			return fmt.Errorf("apply the change at offset %d: %w", h.offset, err)
		}
		return nil
	case kindStart:
		t.state.run = h.offset
		return t.EndRunsBelow(t.at(h))
	}
	return fmt.Errorf("record at offset %d has the unknown kind %d; use the release that wrote it: %w", h.offset, h.kind, store.ErrCorrupt)
}

// mark records the file position of a record. If the record is the last one in its block, it stores
// the block's index entry.
func (t *txn) mark(h *header, pos int64) error {
	if m := &t.v.marks; m.add(h.offset, pos) {
		return t.writeOnly().Set(m.key(), m.encode(), nil)
	}
	return nil
}

// change applies a session or group change, including its effect on wills that have left their
// session. body is the encoded change.
func (t *txn) change(h *header, body []byte, c *store.Change) error {
	if err := t.updateDelayedFragments(h, body, c); err != nil {
		return err
	}

	// After a Detach change, a will that is due stays in its session. A copy would be listed too.
	dropsWill := c.Kind == store.Connect || c.Kind == store.Remove
	switch {
	case c.Kind == store.Connect && store.IsDelayedKey(c.Client):
		if err := t.settlePublisher(c); err != nil {
			return err
		}
	case c.Kind == store.WillDone && c.Will != nil:
		return t.deleteWill(c.Client, willNumber(c.Will.ID))
	case c.WillAt == store.Immediately && dropsWill:
		if err := t.detachWill(c.Client); err != nil {
			return err
		}
	}
	return t.Change(t.at(h), c)
}

// at returns the offset and time of the record with header h, and the run that wrote it.
func (t *txn) at(h *header) *view.Record {
	return &view.Record{Offset: h.offset, Time: h.time, Run: t.state.run}
}

// message applies the side effects of a message: retaining it, removing the will that it publishes,
// or recording its QoS 2 packet ID.
func (t *txn) message(h *header, body []byte) error {
	if h.isQueued && !t.state.hasQueued {
		t.state.hasQueued = true
		t.writeOnly() // makes commit store the state
	}
	if h.flags&flagRetain != 0 {
		if err := t.retain(h, body); err != nil {
			return err
		}
	}
	if h.flags&flagClient == 0 {
		return nil
	}
	p, err := parseMessage(h, body)
	if err != nil {
		return err
	}
	if h.flags&flagWill != 0 {
		return t.deleteWill(p.client, p.packetID)
	}
	return t.Received(p.client, p.packetID)
}
