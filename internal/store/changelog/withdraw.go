package changelog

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
// A refused CONNECT may also have cancelled the delayed will of the connection before it. That will
// is restored before this node gives up the client ID, since the client may never return.

// willOutcome is what a record did to the will of the previous connection. It is not stored, and no
// record is validated against it.
type willOutcome struct {
	cancelled    *store.Will // the will that the client's return cancelled
	disconnected bool        // the former owner reported that its connection left no will
	lost         []uint64    // wills that are due because their node did not hand the session off
	lostBy       peer        // that node
}

func (o *willOutcome) noteLost(id uint64, by *peer) {
	if by != nil {
		o.lost, o.lostBy = append(o.lost, id), *by
	}
}

// withdrawWillOf withdraws the will of an abandoned connect that was accepted.
func (ch *chain) withdrawWillOf(j *join) {
	if j.will != 0 {
		ch.withdraw, j.will = append(ch.withdraw, j.will), 0
	}
}

// noteWills decides what to withdraw or restore after this node's record f was read back. mu is
// held.
func (c *Changelog) noteWills(ch *chain, f *flight, o *outcome) {
	if f.withdraws {
		// A rejected record is sent again if another one came first. After a handoff, the wills
		// that it did not cover are still to be withdrawn.
		if o.valid && f.kind == kindWill || !o.valid && f.base == ch.head.last {
			ch.withdraw = nil
		}
		return
	}
	if !o.valid {
		return
	}
	if f.join != nil && f.join.abandoned {
		ch.withdrawWillOf(f.join)
	}
	j := ch.join
	if j == nil {
		return
	}
	if o.cancelled != nil {
		ch.restore = &store.Change{Kind: store.Connect, Client: ch.name, Principal: j.principal, Expiry: j.expiry, Will: o.cancelled}
	}
	if len(o.lost) > 0 && !j.abandoned && c.isInGraceLocked(ch.q, &o.lostBy, ch.head.time) {
		ch.withdraw = append(ch.withdraw, o.lost...)
	}
}

// sendWithdrawal sends the next record for chain.withdraw, and reports whether there was one.
func (c *Changelog) sendWithdrawal(ch *chain, e *effects) bool {
	var steps []byte
	for _, id := range ch.withdraw {
		i := slices.IndexFunc(ch.head.owed, func(w owedWill) bool { return w.will.ID == id })
		switch {
		case i < 0 || !ch.head.owed[i].asks && ch.head.owed[i].by == 0:
			steps = (&willStep{op: willClaim, id: id}).append(steps)
			steps = (&willStep{op: willSent, id: id}).append(steps)
		case ch.head.owed[i].asks && ch.head.former == c.nodes[ch.q]:
			// The client has reached another node, which asks this one whether the will is due.
			c.send(ch, kindFinal, view.AppendChange(nil, &store.Change{Kind: store.Remove, Client: ch.name}), nil, e)
			ch.under.withdraws = true
			return true
		}
	}
	if steps == nil || ch.head.last == none {
		ch.withdraw = nil
		return false
	}
	c.send(ch, kindWill, steps, nil, e)
	ch.under.withdraws = true
	return true
}

// sendRestore sends chain.restore, and reports whether there was one.
func (c *Changelog) sendRestore(ch *chain, e *effects) bool {
	change := ch.restore
	if change == nil {
		return false
	}
	ch.restore = nil
	c.send(ch, kindChanges, view.AppendBytes(nil, view.AppendChange(nil, change)), nil, e)
	return true
}

// isInGraceLocked reports whether at now (Unix milliseconds) the clients of a silent node may still
// return without their wills being published. A node that has just started gives them the full
// grace, because they may have had no node to return to. mu is held.
func (c *Changelog) isInGraceLocked(q int, silent *peer, now int64) bool {
	heartbeat := silent.time
	if silent.fenced { // time is that of the fence
		heartbeat -= c.opts.FenceAfter.Milliseconds()
	}
	grace := c.opts.WillGrace
	return grace > 0 && (now < heartbeat+grace.Milliseconds() || c.opts.Now().Sub(c.readyAt[q]) < grace)
}

// awaitsClient reports whether a session lost its node so recently that neither its will nor its
// expiry is due yet.
func (c *Changelog) awaitsClient(name string, now int64) (bool, error) {
	if c.opts.WillGrace == 0 {
		return false, nil
	}
	session, err := view.HeadOf(c.db, name)
	if err != nil || session == nil || !session.Connected || session.WillDue == 0 {
		return false, err
	}
	q := c.queueOf(name)
	qu := &c.queues[q]
	qu.reading.Lock()
	defer qu.reading.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	p := qu.peers[uint64(session.Run)]
	return p != nil && p.fenced && c.isInGraceLocked(q, p, now), nil
}

// isSettlingWills reports whether a CONNECT on this node is about to withdraw or publish the wills
// of a client.
func (c *Changelog) isSettlingWills(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ch := c.chains[name]
	return ch != nil && (ch.join != nil || len(ch.withdraw) > 0)
}
