package view

import (
	"cmp"
	"encoding/binary"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// outgoingQoS2 is the stored state of an outgoing QoS 2 message.
type outgoingQoS2 struct {
	store.Inflight
	step step // when it was sent or, once released, when its PUBREC arrived
}

// step orders the changes of one client. It consists of the record's offset and a counter, because
// one record may carry several changes.
type step struct {
	offset int64
	n      uint64
}

func (s step) compare(o step) int {
	return cmp.Or(cmp.Compare(s.offset, o.offset), cmp.Compare(s.n, o.n))
}

// step returns the next step within the current record. All changes with the same offset are
// applied in one transaction.
func (t *Txn) step() step {
	// Restart the counter for each record, so that steps do not depend on how records are batched.
	if t.lastStep.offset != t.rec.Offset {
		t.lastStep = step{offset: t.rec.Offset}
	}
	t.lastStep.n++
	return t.lastStep
}

func (e *outgoingQoS2) encode(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendVarint(b, e.step.offset), e.step.n)
	return appendMessage(b, &e.Inflight)
}

func (d *Decoder) outgoingQoS2() outgoingQoS2 {
	return outgoingQoS2{step: step{d.Int(), d.Uint()}, Inflight: d.message()}
}

// compare sorts released messages first, and otherwise by step.
func (e outgoingQoS2) compare(o outgoingQoS2) int {
	return cmp.Or(cmp.Compare(bit(o.Released, 1), bit(e.Released, 1)), e.step.compare(o.step))
}

// applyOutgoingQoS2 applies a change that concerns an outgoing QoS 2 message.
func (t *Txn) applyOutgoingQoS2(c *store.Change) error {
	key := idKey(c.Client, partQoS2, c.Inflight[0].PacketID)
	switch c.Kind {
	case store.Send2:
		return t.send2(c)
	case store.Pubrec:
		value, err := t.Get(key)
		if err != nil || value == nil {
			return err
		}
		d := Decoder{B: value}
		e := d.outgoingQoS2()
		if err := d.end(); err != nil || e.Released {
			return err
		}
		e.Released, e.step = true, t.step()
		return t.Set(key, e.encode(nil))
	default: // Done2
		return t.Delete(key)
	}
}

func (t *Txn) send2(c *store.Change) error {
	for _, in := range c.Inflight {
		if err := t.markStarted(c.Client, &in); err != nil {
			return err
		}
		e := outgoingQoS2{Inflight: in, step: t.step()}
		if err := t.Set(idKey(c.Client, partQoS2, in.PacketID), e.encode(nil)); err != nil {
			return err
		}
	}
	return nil
}

// markStarted records that the delivery of a QoS 2 message has started. It records this in the
// group if the message came through a shared subscription, and otherwise in the session.
func (t *Txn) markStarted(client string, in *store.Inflight) error {
	if in.Group != "" {
		g, err := t.group(in.Group)
		if err != nil || g == nil {
			return err
		}
		return t.Set(startedKey(in.Group, in.At), nil)
	}
	if in.Retained {
		return nil
	}
	key := sent2Key(client, in.At.Queue)
	value, err := t.Get(key)
	if err != nil {
		return err
	}
	if value != nil {
		if d := (Decoder{B: value}); d.Int() >= in.At.Offset {
			return nil
		}
	}
	return t.Set(key, binary.AppendVarint(nil, in.At.Offset))
}
