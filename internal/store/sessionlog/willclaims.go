package sessionlog

import (
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// cancelShutdownWill removes a will that was left by a graceful node shutdown, because its client
// has reconnected before any node claimed the will. The removal is a separate record before the
// connect record, so that all versions reach the same result. Earlier versions consider a will due
// whenever a connect record ends its session.
func (w *writer) cancelShutdownWill(ch *chain, e *effects) {
	done := view.AppendChange(nil, &store.Change{Kind: store.WillDone, Client: ch.key})
	w.send(ch, kindChanges, view.AppendBytes(nil, done), nil, e)
}

// finalBody returns the body of the final record for a change that ends a connection. If the
// connection ended because this node is shutting down, the will is canceled, since the client has
// already reconnected to another node.
func (i *queuedChange) finalBody() []byte {
	if !i.shutdown {
		return i.body
	}
	ch, err := view.ParseChange(i.body)
	if err != nil {
		return i.body // unreachable, because this process encoded the change
	}
	ch.WillAt = 0
	return view.AppendChange(nil, &ch)
}

// ClaimWill tries to make this node the publisher of a will. before is the claim that WillStatus
// returned. The new claim succeeds if that claim is still current and no other live node holds it.
// done is called with nil once the log has decided, and WillStatus then shows the result. An error
// means that no decision was made.
func (w *writer) ClaimWill(client string, id uint64, before, claim Claim, done store.Completion) {
	w.enqueueWillStep(client, &willStep{op: willClaim, id: id, prevSince: before.Since, claim: claim}, done)
}

// WillSent records that a will message has been stored in the message log.
func (w *writer) WillSent(client string, id uint64, done store.Completion) {
	w.enqueueWillStep(client, &willStep{op: willSent, id: id}, done)
}

// WithdrawWill removes a will without publishing it. The claim is needed because only a will that
// has left its session can be marked as sent.
func (w *writer) WithdrawWill(client string, id uint64, done store.Completion) {
	w.enqueueWillSteps(client, (&willStep{op: willSent, id: id}).append((&willStep{op: willClaim, id: id}).append(nil)), done)
}

// ReleaseWill gives up this node's claim on a will. The caller must be sure that the will message
// has not been stored.
func (w *writer) ReleaseWill(client string, id uint64, claim Claim, done store.Completion) {
	w.enqueueWillStep(client, &willStep{op: willRelease, id: id, prevSince: claim.Since}, done)
}

func (w *writer) enqueueWillStep(client string, s *willStep, done store.Completion) {
	w.enqueueWillSteps(client, s.append(nil), done)
}

func (w *writer) enqueueWillSteps(client string, steps []byte, done store.Completion) {
	it := queuedChange{body: steps, done: done}
	ch, err := w.lockChain(client)
	if err != nil {
		it.notifyCaller(err)
		return
	}
	if w.pendingBytes+int64(len(it.body)) > w.opts.MaxPending {
		err = fmt.Errorf("%d bytes of session changes are already pending: %w", w.pendingBytes, store.ErrUnavailable)
		w.stats.Refused.Add(1)
	} else {
		w.trackPending(ch, &it)
		ch.willSteps = append(ch.willSteps, it)
	}
	var e effects
	w.advance(ch, &e)
	w.mu.Unlock()
	e.run(w.env)
	if err != nil {
		it.notifyCaller(err)
	}
}

// sendWills sends the chain's queued will steps in one record.
func (w *writer) sendWills(ch *chain, e *effects) {
	items := ch.willSteps
	ch.willSteps = nil
	var body []byte
	for i := range items {
		if !ch.head.isStaleRelease(items[i].body, w.local[ch.q].nodeID) {
			body = append(body, items[i].body...)
		}
	}
	w.send(ch, kindWill, body, items, e)
}

// isStaleRelease reports whether a step releases a claim that the given node has lost by being
// fenced. Another node may have taken over the claim, sent the will and died. The release would
// then erase the only record of where to look for that message.
func (h *head) isStaleRelease(step []byte, node uint64) bool {
	var s willStep
	d := newDecoder(step)
	s.read(&d)
	i := h.findDueWill(s.id)
	return s.op == willRelease && i >= 0 && h.wills[i].claimant != node
}

// onWillsReadBack completes or retries the will steps in a record that has been read back.
func (w *writer) onWillsReadBack(ch *chain, f *inFlightRecord, valid bool, e *effects) {
	var err error
	switch {
	case valid:
	case f.base != ch.head.last: // another record came first, so retry
		ch.willSteps = append(f.items, ch.willSteps...)
		return
	// the key does not exist
	default:
		err = fmt.Errorf("the history of client %.200q is not known yet: %w", ch.key, store.ErrUnavailable)
	}
	for i := range f.items {
		it := &f.items[i]
		w.untrackPending(ch.q, it)
		e.call(func() { it.notifyCaller(err) })
	}
}
