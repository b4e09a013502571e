package sessionlog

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
func (c *Core) TooLarge(q int, data []byte) error {
	var r record
	if err := r.parse(data); err != nil {
		return err
	}
	var e effects
	defer e.run(c.env)
	qu := &c.queues[q]
	return qu.update(func() error {
		if r.kind == kindSnapshot {
			qu.snapshots.closeWriter() // a new attempt begins when this one has timed out
		}
		return c.shrinkOrRefuse(q, &r, len(data), &e)
	})
}

// shrinkOrRefuse implements TooLarge for a record of the given size. readMu must be held.
func (w *writer) shrinkOrRefuse(q int, r *record, size int, e *effects) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.local[q].batchBytes = max(min(w.local[q].batchBytes, len(r.body)/2), minBatchBytes)
	ch := w.chains[r.key]
	inFlight := ch != nil && ch.inFlight != nil && ch.inFlight.seq == r.seq
	switch {
	case r.kind == kindSnapshot:
		return nil
	case inFlight && r.kind == kindChanges && len(ch.inFlight.items) > 1 && len(r.body) > 2*minBatchBytes:
		w.onReadBack(ch, &outcome{}, e)
		return nil
	}
	w.stats.Refused.Add(1)
	w.log.Error("a session record is too large for RocketMQ; refusing it", "client", fmt.Sprintf("%.200s", r.key), "bytes", size,
		"hint", "raise maxMessageSize on the brokers, or let the client use fewer or shorter filters and a smaller will")
	if !inFlight {
		return nil
	}
	return w.refuseInFlightLocked(ch, fmt.Errorf("session record of %d bytes: %w", size, store.ErrTooLarge), e)
}

// refuseInFlightLocked fails the chain's in-flight record, and continues with the next one. readMu
// and mu must be held.
func (w *writer) refuseInFlightLocked(ch *chain, cause error, e *effects) error {
	f := ch.inFlight
	ch.inFlight = nil
	for i := range f.items {
		it := &f.items[i]
		w.untrackPending(ch.q, it)
		e.call(func() { it.notifyCaller(cause) })
		if it.endsConnection() && (ch.role == roleOwner || ch.role == roleHandingOff) {
			ch.role = roleOutsider // reconcile releases the client ID, as after a lost connection
		}
	}
	switch {
	case f.kind == kindConnect && f.request == ch.request:
		w.failConnect(ch, cause, e)
	case f.kind == kindFinal && ch.role == roleHandingOff: // the new owner forces the takeover
		w.finishHandoff(ch, e)
		return nil
	case f.kind == kindState: // the session cannot be restored
		x := view.Begin(w.view.db)
		defer x.Close()
		if err := errors.Join(x.Delete(repairKey(uint16(ch.q), ch.key)), x.Apply()); err != nil {
			return err
		}
	}
	if w.local[ch.q].ready {
		w.reconcile(ch, e)
	}
	w.advance(ch, e)
	return nil
}
