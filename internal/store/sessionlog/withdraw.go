package sessionlog

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The log makes a will due in two cases in which it must not be published:
//
//   - The will belongs to a CONNECT that this node refused because the log was too slow, and the
//     record was accepted afterwards [MQTT-3.1.2-8].
//   - The will belongs to a connection whose node crashed, and the client has reconnected here
//     within Timers.WillGrace.
//
// This node then withdraws the will with one record that claims it and marks it as sent. Every
// version validates that record in the same way, and the base rule decides a race with a node that
// is about to publish the will.
//
// A refused CONNECT may also have canceled the delayed will of the connection before it. That will
// is restored before this node gives up the client ID, since the client may never return.

// willOutcome describes a record's effect on the will of the previous connection. It is not stored,
// and no record is validated against it.
type willOutcome struct {
	canceled     *store.Will // the will that was canceled by the client's return
	disconnected bool        // the previous owner reported that its connection left no will
	lost         []uint64    // wills that are due because their node did not hand the session off
	lostBy       peer        // the node that failed to hand off the session
}

func (o *willOutcome) noteLost(id uint64, by *peer) {
	if by != nil {
		o.lost, o.lostBy = append(o.lost, id), *by
	}
}

// withdrawWillOf schedules the withdrawal of a request's will. It is used when an abandoned
// request's connect record has been accepted.
func (ch *chain) withdrawWillOf(j *connectRequest) {
	if j.willID != 0 {
		ch.withdraw, j.willID = append(ch.withdraw, j.willID), 0
	}
}

// noteWills decides which wills to withdraw or restore after this node's record f has been read
// back. mu must be held.
func (w *writer) noteWills(ch *chain, f *inFlightRecord, o *outcome) {
	if f.withdraws {
		// A rejected record is retried if another record came first. After a final record, the
		// wills that it did not cover must still be withdrawn.
		if (o.accepted && f.kind == kindWill) || (!o.accepted && f.base == ch.head.last) {
			ch.withdraw = nil
		}
		return
	}
	if !o.accepted {
		return
	}
	if f.request != nil && f.request.abandoned {
		ch.withdrawWillOf(f.request)
	}
	j := ch.request
	if j == nil {
		return
	}
	if o.canceled != nil {
		ch.restore = &store.Change{Kind: store.Connect, Client: ch.key, Principal: j.principal, Expiry: j.expiry, Will: o.canceled}
	}
	// Another principal must not be able to suppress the will.
	if len(o.lost) > 0 && !j.abandoned && o.before.principal == j.principal && w.isInGraceLocked(ch.q, &o.lostBy, ch.head.time) {
		ch.withdraw = append(ch.withdraw, o.lost...)
	}
}

// sendWithdrawal sends the next record for chain.withdraw, and reports whether there was one.
func (w *writer) sendWithdrawal(ch *chain, e *effects) bool {
	var steps []byte
	for _, id := range ch.withdraw {
		i := slices.IndexFunc(ch.head.wills, func(w pendingWill) bool { return w.will.ID == id })
		switch {
		case i < 0 || (!ch.head.wills[i].undecided && ch.head.wills[i].claimant == 0):
			steps = (&willStep{op: willClaim, id: id}).append(steps)
			steps = (&willStep{op: willSent, id: id}).append(steps)
		case ch.head.wills[i].undecided && ch.head.prevOwner == w.local[ch.q].nodeID:
			// The client has connected to another node, which is waiting for this one to decide
			// whether the will is due.
			w.sendEmptyFinal(ch, e)
			ch.inFlight.withdraws = true
			return true
		}
	}

	// If the log has lost the key, it has no wills either, and the record would only be rejected.
	if steps == nil || ch.head.last == none {
		ch.withdraw = nil
		return false
	}
	w.send(ch, kindWill, steps, nil, e)
	ch.inFlight.withdraws = true
	return true
}

// sendRestore sends chain.restore, and reports whether there was one.
func (w *writer) sendRestore(ch *chain, e *effects) bool {
	change := ch.restore
	if change == nil {
		return false
	}
	ch.restore = nil
	w.send(ch, kindChanges, view.AppendBytes(nil, view.AppendChange(nil, change)), nil, e)
	return true
}

// isInGraceLocked reports whether the clients of a silent node may still reconnect without their
// wills being published. now is in Unix milliseconds. If this node has just started, it allows the
// full grace period, because the clients may have had no node to reconnect to. mu must be held.
func (w *writer) isInGraceLocked(q int, silent *peer, now int64) bool {
	heartbeat := silent.time
	if silent.fenced { // silent.time is the time of the fence
		heartbeat -= w.opts.FenceAfter.Milliseconds()
	}
	grace := w.opts.WillGrace
	return grace > 0 && (now < heartbeat+grace.Milliseconds() || w.opts.Now().Sub(w.local[q].readyAt) < grace)
}

// isSettlingWills reports whether a CONNECT on this node is about to withdraw or publish the wills
// of a client.
func (w *writer) isSettlingWills(key string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	ch := w.chains[key]
	return ch != nil && (ch.request != nil || len(ch.withdraw) > 0)
}

func (w *writer) isInGrace(q int, silent *peer, now int64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.isInGraceLocked(q, silent, now)
}
