package local

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// txn applies log records to the view atomically.
type txn struct {
	*view.Txn
	v     *sessionView
	state viewState
}

func (v *sessionView) txn() *txn { return &txn{Txn: view.Begin(v.db), v: v, state: v.state} }

// commit makes the applied records visible. It also stores two offsets: next, below which the view
// reflects every record, and durable, up to which the log has been synced.
func (t *txn) commit(next, durable int64) error {
	t.state.next, t.state.durable = next, durable
	t.state.sessions = t.v.state.sessions + t.Sessions()
	if t.Empty() {
		t.v.state = t.state
		return nil
	}
	if err := t.Set([]byte{keyState}, t.state.encode()); err != nil {
		return err
	}
	if err := t.Apply(); err != nil {
		return err
	}
	t.v.state = t.state
	t.v.tally.Add(t.Txn)
	t.v.publish()
	return nil
}

// record applies one record, which is at file position pos in its segment.
func (t *txn) record(h *header, body []byte, pos int64) error {
	t.v.lastSum = h.sum()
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
		if err := t.change(h, &c); err != nil {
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
		return t.Set(m.key(), m.encode())
	}
	return nil
}

// change applies a session or group change, including its effect on wills that have left their
// session.
func (t *txn) change(h *header, c *store.Change) error {
	switch {
	case c.Kind == store.Connect && store.IsDelayedKey(c.Client):
		if err := t.settlePublisher(c); err != nil {
			return err
		}
	case c.Kind == store.WillDone && c.Will != nil:
		return t.deleteWill(c.Client, willNumber(c.Will.ID))
	case c.WillAt == store.Immediately && (c.Kind == store.Connect || c.Kind == store.Remove):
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
