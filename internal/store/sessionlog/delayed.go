package sessionlog

import (
	"fmt"
	"math"
	"strconv"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// NewDelayedKey returns a key for d in the queue that holds its publisher's session. Every node
// then reads a publisher's delayed messages in the order in which they were written, and after the
// session records that preceded them.
func (c *Core) NewDelayedKey(d *store.Delayed) (string, error) {
	q := c.queueOf(d.Publisher)
	if err := c.whyUnavailable(q); err != nil {
		return "", fmt.Errorf("%w: %w", store.ErrUnavailable, err)
	}
	key := d.NewKey(0)
	for salt := uint16(1); c.queueOf(key) != q && salt < math.MaxUint16; salt++ {
		key = d.NewKey(salt)
	}
	return key, c.checkReady(key)
}

// IncomingState returns the state of an incoming QoS 2 packet ID; see view.IncomingState.
func (c *Core) IncomingState(client string, id uint16) (pending store.Intent, received bool, err error) {
	done, err := c.keeper.Use()
	if err != nil {
		return pending, false, err
	}
	defer done()
	pending, received, err = view.IncomingState(c.db, client, id)
	if err != nil {
		return pending, false, err
	}
	return pending, received, c.checkReady(client)
}

// LoadDelayed implements store.Delays.
func (c *Core) LoadDelayed(key string) (*store.Delayed, error) {
	done, err := c.keeper.Use()
	if err != nil {
		return nil, err
	}
	defer done()
	d, err := view.LoadDelayed(c.db, key)
	if err == nil && d != nil {
		err = c.resolveSpent(d)
	}
	if err != nil {
		return nil, err
	}
	return d, c.checkReady(key)
}

// EachDelayed implements store.Delays.
func (c *Core) EachDelayed(q store.DelayedQuery, visit func(*store.Delayed) bool) error {
	done, err := c.keeper.Use()
	if err != nil {
		return err
	}
	defer done()
	for n := range c.queues {
		if err := c.checkQueueReady(n); err != nil && !q.Partial {
			return err
		}
	}
	return view.EachDelayed(c.db, q, func(d *store.Delayed) error {
		if err := c.resolveSpent(d); err != nil {
			return err
		}
		d.Unavailable = !c.isWritable(d.Key)
		if !visit(d) {
			return kv.Stop
		}
		return nil
	})
}

// resolveSpent completes a message whose session has no will. A node may have claimed the will,
// which moves it to the head. Otherwise the message is really spent.
func (v *localView) resolveSpent(d *store.Delayed) error {
	if !d.Spent {
		return nil
	}
	h, err := v.headOf(d.Key)
	if err != nil {
		return err
	}
	switch i, m := h.findDueWill(store.DelayedWillID), &d.Message; {
	case i >= 0:
		view.SetDelayedContent(d, &h.wills[i].will)
	case m.Will:
		h, err = v.headOf(d.Publisher)
		d.Awaited = h.findDueWill(m.WillID) >= 0
	case m.Client != "":
		var pending store.Intent
		pending, _, err = view.IncomingState(v.db, d.Publisher, m.PacketID)
		d.Awaited = pending.Key == d.Key
	}
	return err
}

// CountDelayed implements store.Delays.
func (v *localView) CountDelayed() (messages, bytes int64) { return v.tally.CountDelayed() }

// TakeEarliest implements store.Delays.
func (v *localView) TakeEarliest() int64 { return v.tally.TakeEarliest() }

// OwnsPartition implements store.Delays. A rendezvous hash chooses among the live nodes, except
// those of legacy versions. The node table of an unavailable queue is stale, so the first available
// queue decides.
func (c *Core) OwnsPartition(n int) bool {
	for q := range c.queues {
		if c.whyUnavailable(q) != nil {
			continue
		}
		if owns, serving := c.queues[q].ownsPartition("lane " + strconv.Itoa(n)); serving {
			return owns
		}
	}
	return false
}

func (qu *queue) ownsPartition(name string) (owns, serving bool) {
	qu.readMu.Lock()
	defer qu.readMu.Unlock()
	mine := rendezvousWeight(name, qu.writer.nodeID(qu.number))
	for node, p := range qu.peers {
		if !p.fenced && p.version.Supports(store.FeatureDelayed) && rendezvousWeight(name, node) > mine {
			return false, qu.serving
		}
	}
	return true, qu.serving
}
