package changelog

import (
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// minBatchBytes is the lower bound of localQueue.batchBytes.
const minBatchBytes = 4 << 10

// TooLarge must be called instead of retrying a record that exceeds the size limit of queue q. A
// batch of changes or a snapshot is repeated in smaller records. Anything else fails, so that
// neither its key nor the queue waits for it. An error means that the view has failed.
func (c *Changelog) TooLarge(q int, data []byte) error {
	var r record
	if err := r.parse(data); err != nil {
		return err
	}
	var e effects
	defer e.run(c)
	return c.updateQueue(q, func(qu *queue) error {
		if r.kind == kindSnapshot {
			qu.snapshots.closeWriter() // a new attempt begins when this one has timed out
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.local[q].batchBytes = max(min(c.local[q].batchBytes, len(r.body)/2), minBatchBytes)
		ch := c.chains[r.key]
		inFlight := ch != nil && ch.inFlight != nil && ch.inFlight.seq == r.seq
		switch {
		case r.kind == kindSnapshot:
			return nil
		case inFlight && r.kind == kindChanges && len(ch.inFlight.items) > 1 && len(r.body) > 2*minBatchBytes:
			c.onReadBack(ch, &outcome{}, &e)
			return nil
		}
		c.stats.Refused.Add(1)
		c.log.Error("a session record is too large for RocketMQ; refusing it", "client", fmt.Sprintf("%.200s", r.key), "bytes", len(data),
			"hint", "raise maxMessageSize on the brokers, or let the client use fewer or shorter filters and a smaller will")
		if !inFlight {
			return nil
		}
		return c.refuseInFlightLocked(ch, fmt.Errorf("session record of %d bytes: %w", len(data), store.ErrTooLarge), &e)
	})
}

// refuseInFlightLocked fails the chain's in-flight record, and continues with the next one. readMu
// and mu must be held.
func (c *Changelog) refuseInFlightLocked(ch *chain, cause error, e *effects) error {
	f := ch.inFlight
	ch.inFlight = nil
	for i := range f.items {
		it := &f.items[i]
		c.untrackPending(ch.q, it)
		e.call(func() { it.notifyCaller(cause) })
		if it.endsConnection() && (ch.role == roleOwner || ch.role == roleHandingOff) {
			ch.role = roleOutsider // reconcile releases the client ID, as after a lost connection
		}
	}
	switch {
	case f.kind == kindConnect && f.request == ch.request:
		c.failConnect(ch, cause, e)
	case f.kind == kindFinal && ch.role == roleHandingOff: // the new owner forces the takeover
		c.finishHandoff(ch, e)
		return nil
	case f.kind == kindState: // the session cannot be restored
		x := view.Begin(c.db)
		defer x.Close()
		if err := errors.Join(x.Delete(repairKey(uint16(ch.q), ch.key)), x.Apply()); err != nil {
			return err
		}
	}
	if c.local[ch.q].ready {
		c.reconcile(ch, e)
	}
	c.advance(ch, e)
	return nil
}
