package sessionlog

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// This file is the oracle for wills. From the results that nodes report, it determines which wills
// certainly must be published and which certainly must not. It uses the log to tell when a client
// may have reconnected. For the remaining wills, whose node died before it could report a result,
// it checks only that they are not published twice.

// simWill is the will of a connection.
type simWill struct {
	id      int64
	client  *simClient
	conn    *simConn
	nodeIDs map[uint64]bool // node IDs of the process that received its CONNECT
	delay   time.Duration   // never longer than the session expiry interval

	admitted    bool      // its client received CONNACK
	discarded   bool      // its client sent DISCONNECT, so its node has tried to discard it
	stops       bool      // its node shut down gracefully
	endSeq      int64     // seq of the accepted record that ended its connection
	refused     simSent   // its connect record, if that was refused
	forbidden   string    // why it must not be published, or "" if no reason is known
	relaxed     bool      // the log has lost records, so the checks are relaxed
	earliestDue time.Time // the earliest time at which it may be due, if the session continues
	certainDue  time.Time // the time at which it is certainly due, or zero if unknown
	disturbed   bool      // another connect record may have been accepted before it was due

	abandoned  bool // its CONNECT was refused because the log was too slow
	unanswered bool // its node may have been fenced, or have missed the handoff timeout
	// ID of the node that restored it to the session and is now responsible for it
	restoredBy uint64
	successors []uint64 // IDs of the nodes that have appended a later connect record for the client
	withdrawn  bool     // a node has appended a record that withdraws it
	superseded bool     // a later connection of its client has published "online"

	published int
}

// willOf returns the oracle's entry for a will that a node has returned.
func (s *sim) willOf(w *store.Will) *simWill {
	will := s.wills[int64(w.ID)]
	if will == nil {
		s.failf("unknown will %+v", w)
	}
	return will
}

// newWill creates the will for a CONNECT.
func (s *sim) newWill(conn *simConn) *simWill {
	w := &simWill{id: s.unique(), client: conn.client, conn: conn, nodeIDs: conn.n.ids, earliestDue: simNever, relaxed: conn.client.tainted}
	w.delay = [...]time.Duration{0, 2 * time.Second, 0, 6 * time.Second}[w.id%4]
	if e := conn.client.expiry(); e >= 0 {
		w.delay = min(w.delay, e)
	}
	conn.client.wills = append(conn.client.wills, w)
	s.wills[w.id] = w
	return w
}

// mayBeDue notes that the will may be due from the given time, if the session continues.
func (w *simWill) mayBeDue(at time.Time) {
	if at.Before(w.earliestDue) {
		w.earliestDue = at
	}
}

// forbid notes that the will must not be published, and why.
func (w *simWill) forbid(why string) {
	if w.relaxed {
		return
	}
	if w.published > 0 {
		w.client.s.failf("%s: will %d was published although %s", w.client.name, w.id, why)
	}
	w.client.s.count.canceled++
	w.forbidden = why
}

// publishedOnce is called when the will's message has been stored and is not recognized as a
// duplicate.
func (w *simWill) publishedOnce() {
	s := w.client.s
	s.count.wills++
	w.published++
	if w.relaxed {
		return
	}
	if w.published > 1 {
		s.failf("%s: will %d was published twice", w.client.name, w.id)
	}
	if w.forbidden != "" {
		s.failf("%s: will %d was published although %s", w.client.name, w.id, w.forbidden)
	}
	// A third node's connect record ends the wait for a handoff, as a take record does.
	others := slices.DeleteFunc(slices.Clone(w.successors), func(node uint64) bool { return w.nodeIDs[node] })
	displaced := len(slices.Compact(others)) > 1
	if s.connects[w.refused] == 1 || (w.abandoned && !w.unanswered && !displaced) {
		s.failf("%s: will %d was published although its CONNECT was refused", w.client.name, w.id)
	}
	if w.superseded && s.droppedWills() == 0 {
		s.failf("%s: will %d was published after a later connection's online message", w.client.name, w.id)
	}
}

// noteBirth is called when a connection has published its birth message, "online". No will of an
// earlier connection may be published after that.
func (c *simClient) noteBirth(conn *simConn) {
	conn.online = true
	for _, w := range c.wills {
		if w.admitted && w.conn.connectSeq < conn.connectSeq {
			w.superseded = true
			c.s.count.superseded++
		}
	}
}

// noteWithdrawals checks a will record for withdrawals, which claim a will and mark it as sent in
// one step. A withdrawal is allowed only for a refused CONNECT, or for a client that has
// reconnected after its node fell silent.
func (s *sim) noteWithdrawals(r *record) {
	var last willStep
	for d := newDecoder(r.body); len(d.B) > 0; {
		var step willStep
		step.read(&d)
		if step.op == willSent && last.op == willClaim && last.claim.Since == 0 {
			w := s.wills[int64(step.id)]
			if !w.relaxed && !w.abandoned && !w.unanswered {
				s.failf("%s: will %d was withdrawn without a reason", r.key, w.id)
			}
			w.withdrawn = true
			s.count.withdrawn++
			w.client.issueWill(0)
		}
		last = step
	}
}

// issueWill tells the oracle that a node has changed the session's will on its own initiative.
func (c *simClient) issueWill(id int64) {
	c.s.writes++
	c.regs[regWill].issue(simWrite{id: c.s.writes, stays: true, since: c.s.now}, id)
}

func (s *sim) droppedWills() (n int64) {
	for _, node := range s.nodes {
		n += node.c.stats.WillsDropped.Load()
	}
	return n
}

// leftSession is called when a node's claim or WillSent has completed, which means that the will is
// no longer part of its session.
func (w *simWill) leftSession(n *simNode, by simWrite) {
	c := w.client
	seq := n.completedSeq(c)
	switch r := &c.regs[regWill]; {
	case r.value == w.id && seq != 0:
		r.accept(by.id, seq)
		c.willSeq = max(c.willSeq, seq)
	// the oracle missed that the will's connect record was accepted, so the session may have
	// another will by now
	case r.allows(w.id):
	default:
		r.reject(by.id)
	}
}

// endsWith notes how the will's connection ends, and returns the value for store.Change.WillAt.
func (w *simWill) endsWith(how simEnd, removed bool) (at int64) {
	if w == nil {
		return 0
	}
	now := w.client.s.now
	switch {
	case how == simLeft:
		w.discarded = true
		return 0
	case how == simStops:
		w.stops = true
		due := now.Add(max(w.delay, simGrace))
		w.mayBeDue(due)
		return due.UnixMilli()
	case removed || w.delay == 0:
		w.mayBeDue(now)
		return store.Immediately
	}
	w.mayBeDue(now.Add(w.delay))
	return now.Add(w.delay).UnixMilli()
}

// ended is called when the record that ends the will's connection has been accepted.
func (w *simWill) ended(at, seq int64) {
	w.endSeq = seq
	switch at {
	case 0:
		w.forbid("its client sent DISCONNECT")
	case store.Immediately:
		w.certainDue = w.client.s.now
	default:
		w.certainDue = time.UnixMilli(at)
	}
}

// refuse notes that the will's CONNECT was refused. The will must then not be published, unless a
// duplicate of the connect record is accepted later (TestRefusedConnectAcceptedLater).
func (w *simWill) refuse() {
	c := w.client
	if i, ok := c.s.log[c.q].index(w.conn.connectSeq); ok {
		m := &c.s.log[c.q].meta[i]
		w.refused = simSent{m.node, m.number}
	}
}

// willsAtRecord updates the oracle for a newly stored record that may make wills due or show that a
// client has reconnected.
func (s *sim) willsAtRecord(q int, r *record) {
	switch r.kind {
	case kindConnect:
		s.connects[simSent{r.node, r.seq}]++
		for _, w := range s.client(r.key).wills {
			w.successors = append(w.successors, r.node)
			if t := w.conn.tenure; t != nil && t.connectSeq < s.seq && (w.certainDue.IsZero() || s.now.Before(w.certainDue)) {
				w.disturbed = true
			}
		}
	case kindChanges:
		d := newDecoder(r.body)
		if !isShare(r.key) {
			switch ch, _ := view.ParseChange(d.Bytes()); ch.Kind {
			case store.WillDone:
				s.client(r.key).shutdownWillCanceled()
			case store.Connect: // this change restores a will; see chain.restore
				s.count.restored++
				s.wills[int64(ch.Will.ID)].restoredBy = r.node
				s.client(r.key).issueWill(int64(ch.Will.ID))
			}
		}
	case kindWill:
		s.noteWithdrawals(r)
	case kindTake:
		for _, w := range s.client(r.key).wills {
			w.unanswered = w.unanswered || !w.nodeIDs[r.node] || (w.restoredBy != 0 && w.restoredBy != r.node)
		}
	case kindFence:
		node := binary.BigEndian.Uint64([]byte(r.key))
		for _, c := range s.clients {
			if c.q == q {
				c.willsMayBeDue(node)
				for _, w := range c.wills {
					// A node that dies while it waits for a handoff ends the wait, as a take record
					// does.
					w.unanswered = w.unanswered || w.nodeIDs[node] || w.restoredBy == node ||
						(w.abandoned && slices.Contains(w.successors, node))
				}
			}
		}
	case kindLeft:
		if !isShare(r.key) {
			s.client(r.key).willsMayBeDue(r.node)
		}
	}
}

// admitted is called when a client receives CONNACK.
func (c *simClient) admitted(conn *simConn) {
	if conn.will == nil {
		return
	}
	conn.will.admitted = true
	for _, m := range c.s.log[c.q].recordsOf(c.name, conn.connectSeq, c.s.seq+1) {
		if m.kind == kindConnect {
			conn.will.disturbed = true
		}
	}
}

// willsMayBeDue notes that a node may have lost the client, so the wills of its connections may
// become due.
func (c *simClient) willsMayBeDue(node uint64) {
	for _, w := range c.wills {
		if t := w.conn.tenure; t == nil || t.id == node {
			w.mayBeDue(c.s.now.Add(w.delay))
		}
	}
}

// resumed is called when conn has resumed the session of the previous connection. That connection's
// will must not be published if its delay had not elapsed yet.
func (c *simClient) resumed(conn *simConn, old *store.Session) {
	before, qu := c.previousTenure(conn.tenure), &c.s.log[c.q]
	if before == nil || old == nil || conn.clean {
		return
	}
	i, ok := qu.index(conn.connectSeq)
	if _, known := qu.index(before.connectSeq); !ok || !known {
		return
	}
	for _, m := range qu.recordsOf(c.name, before.connectSeq, conn.connectSeq) {
		if m.kind == kindConnect {
			return // there may have been another connection in between
		}
	}
	for _, w := range c.wills {
		if w.conn.tenure == before && w.admitted && w.delay > 0 && qu.entries[i].Time < w.earliestDue.UnixMilli() {
			w.forbid("its client reconnected within the will delay")
		}
	}
}

// spared is called when conn's node has become the owner. The will of an earlier connection that
// ended in a graceful shutdown must not be published if the client has reconnected in time.
func (c *simClient) spared(conn *simConn) {
	qu := &c.s.log[c.q]
	i, ok := qu.index(conn.connectSeq)
	if !ok {
		return
	}
	for _, w := range c.wills {
		if _, known := qu.index(w.endSeq); !known || !w.stops || w.conn.principal != conn.principal ||
			w.endSeq > conn.connectSeq || qu.entries[i].Time >= w.certainDue.UnixMilli() {
			continue
		}
		// an intervening connect record may have come from another principal
		if !slices.ContainsFunc(qu.recordsOf(c.name, w.endSeq, conn.connectSeq), func(m simMeta) bool { return m.kind == kindConnect }) {
			w.forbid("its node shut down and its client reconnected in time")
			c.s.count.spared++
		}
	}
}

// shutdownWillCanceled is called when a node has removed a will that was left by a graceful
// shutdown, because the client has reconnected. The will stays canceled even if the new connection
// fails.
func (c *simClient) shutdownWillCanceled() {
	for _, w := range c.wills {
		w.disturbed = w.disturbed || w.stops
	}
	c.issueWill(0)
}

// endedWills returns the wills whose connections have ended.
func (s *sim) endedWills() (list []*simWill) {
	for _, c := range s.clients {
		for _, w := range c.wills {
			if w.conn.ended {
				list = append(list, w)
			}
		}
	}
	return list
}

// checkAllPublished checks that each of the given wills has been published if it is certainly due,
// and then stops tracking all of them. Their connections must have ended long ago.
func (s *sim) checkAllPublished(list []*simWill) {
	dropped := s.droppedWills()
	for _, w := range list {
		certain := w.admitted && !w.discarded && !w.withdrawn && !w.relaxed && w.forbidden == "" &&
			((w.delay == 0 && !w.stops) || !w.disturbed)
		if certain && w.published == 0 && dropped == 0 {
			s.failf("%s: will %d is due but was not published", w.client.name, w.id)
		}
		if certain {
			s.count.dueWills++
		}
		if certain && w.stops {
			s.count.dueAfterShutdown++
		}
		w.client.wills = slices.DeleteFunc(w.client.wills, func(o *simWill) bool { return o == w })
	}
}
