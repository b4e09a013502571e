package sessionlog

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// The oracle knows nothing about bases or heads. It sees only the results that nodes report and the
// order in which records were stored. From those it derives the allowed contents of a session
// (register), which node may change it (simTenure), and what a device may observe
// (sim_work_test.go).

// register models one part of a session: its last certain value, and the writes that may have
// changed it since.
type register struct {
	value int64
	seq   int64 // seq of the record that set value
	maybe []simWrite
}

// simWrite is a write that may or may not have been accepted.
type simWrite struct {
	id    int64
	value int64
	by    *Core
	// the write is a connect record, which may still be accepted after other writes have completed
	stays bool
	// For a claim, removesWill is the will that it removes from the session. The claim may be
	// accepted as long as that will may exist.
	removesWill int64
	since       time.Time
}

func (r *register) issue(w simWrite, value int64) {
	w.value = value
	r.maybe = append(r.maybe, w)
}

// accept notes that the write with the given ID was accepted at seq. That rules out most of the
// writes issued before it.
func (r *register) accept(id, seq int64) {
	for i := range r.maybe {
		if r.maybe[i].id != id {
			continue
		}
		if seq >= r.seq {
			r.value, r.seq = r.maybe[i].value, seq
			rest := r.maybe[i+1:]
			r.maybe = append(r.keep(r.maybe[:i], nil), rest...)
		} else {
			r.maybe = append(r.maybe[:i], r.maybe[i+1:]...)
		}
		return
	}
}

// reject notes that the write with the given ID was rejected.
func (r *register) reject(id int64) {
	for i := range r.maybe {
		if r.maybe[i].id == id {
			r.maybe = append(r.maybe[:i], r.maybe[i+1:]...)
			return
		}
	}
}

// observe notes that a new owner has found the given value in the session. That owner's own earlier
// writes may still be accepted.
func (r *register) observe(value, seq int64, by *Core) {
	r.value, r.seq = value, seq
	r.maybe = r.keep(r.maybe, by)
}

// keep returns the writes in list that may still be accepted, given the current value.
func (r *register) keep(list []simWrite, by *Core) []simWrite {
	var out []simWrite
	for _, w := range list {
		if w.stays || (by != nil && w.by == by) || (w.removesWill != 0 && r.allows(w.removesWill)) {
			out = append(out, w)
		}
	}
	return out
}

func (r *register) allows(value int64) bool {
	if r.value == value {
		return true
	}
	for i := range r.maybe {
		if r.maybe[i].value == value {
			return true
		}
	}
	return false
}

// forget drops the writes that were issued too long ago to still arrive.
func (r *register) forget(before time.Time) {
	for len(r.maybe) > 0 && r.maybe[0].since.Before(before) {
		r.maybe = r.maybe[1:]
	}
}

// The parts of a session, each of which has a register.
const (
	simSubs      = 4 // number of filters
	simIDs       = 4 // number of packet IDs, which start at 1
	regPrincipal = 0 // the principal, or 0 if there is no session
	regSubs      = 1 // Subscription.ID, or 0 if not subscribed
	regOut       = regSubs + simSubs
	regIn        = regOut + simIDs // key of the pending message, or -1 once it has been received
	regWill      = regIn + simIDs  // ID of the will
	simParts     = regWill + 1
)

type simSessionParts [simParts]int64

func (p *simSessionParts) String() string {
	return fmt.Sprintf("principal %d, subscriptions %v, out %v, in %v, will %d",
		p[regPrincipal], p[regSubs:regOut], p[regOut:regIn], p[regIn:regWill], p[regWill])
}

// splitSession converts a session to its register values.
func splitSession(c *simClient, s *store.Session) (p simSessionParts) {
	if s == nil {
		return p
	}
	p[regPrincipal] = number(s.Principal)
	for i := range s.Subscriptions {
		p[regSubs+int64(c.filter(s.Subscriptions[i].Filter))] = int64(s.Subscriptions[i].ID)
	}
	for i := range s.Inflight {
		if in := &s.Inflight[i]; in.QoS == 2 {
			v := in.At.Offset * 2
			if in.Released {
				v++
			}
			p[regOut+int(in.PacketID)-1] = v
		}
	}
	for i := range s.Pending {
		p[regIn+int(s.Pending[i].PacketID)-1] = number(s.Pending[i].Key)
	}
	for _, id := range s.Received {
		p[regIn+int(id)-1] = -1
	}
	if s.Will != nil {
		p[regWill] = number(s.Will.Topic)
	}
	return p
}

func number(s string) int64 {
	v, err := strconv.ParseInt(s, 10, 64)
	if err != nil {
		return -999
	}
	return v
}

// reset issues a write that removes the whole session.
func (c *simClient) reset(w simWrite) {
	for i := range c.regs {
		c.regs[i].issue(w, 0)
	}
}

// issueConnect issues the writes for a connect record, which may start a new session.
func (c *simClient) issueConnect(w simWrite, clean, kept bool, principal, will int64) {
	w.stays = true
	if clean && c.mayBelong(principal) {
		c.reset(w)
	}
	if kept {
		c.regs[regPrincipal].issue(w, principal)
		c.regs[regWill].issue(w, will)
	}
}

// mayBelong reports whether the session may currently be absent or belong to principal.
func (c *simClient) mayBelong(principal int64) bool {
	return c.mayBeGone() || c.regs[regPrincipal].allows(principal)
}

func (c *simClient) reject(id int64) {
	for i := range c.regs {
		c.regs[i].reject(id)
	}
}

func (c *simClient) accept(id, seq int64) {
	for i := range c.regs {
		c.regs[i].accept(id, seq)
	}
}

// mayBeGone reports whether the session may currently be absent.
func (c *simClient) mayBeGone() bool {
	return c.tainted || c.regs[regPrincipal].allows(0) || !c.s.now.Before(c.expiresAt)
}

// check verifies a session that was found by a node that has read every acknowledged change.
func (c *simClient) check(p *simSessionParts, will bool, where string) {
	if c.tainted {
		return
	}
	if *p == (simSessionParts{}) && c.mayBeGone() {
		return
	}
	empty := simSessionParts{regPrincipal: p[regPrincipal], regWill: p[regWill]}
	// the session expired and a new one has started
	if *p == empty && !c.s.now.Before(c.expiresAt) {
		return
	}
	for i := range c.regs {
		if i == regWill && !will {
			continue
		}
		c.regs[i].forget(c.s.now.Add(-2 * maxDelay))
		if !c.regs[i].allows(p[i]) {
			c.s.failf("%s: the session of %s is {%v}, but part %d should be %d (as of seq %d) or one of %v",
				where, c.name, p, i, c.regs[i].value, c.regs[i].seq, c.regs[i].maybe)
		}
	}
}

// adopt makes p the certain value of the session.
func (c *simClient) adopt(p *simSessionParts, seq int64, by *Core) {
	for i := range c.regs {
		c.regs[i].observe(p[i], seq, by)
	}
}

// taint relaxes the checks for a client after acknowledged records were lost. Which of those
// records are restored depends on which node repairs the log first.
func (c *simClient) taint(seq int64) {
	c.tainted, c.taintSeq = true, seq
	for _, t := range c.tenures {
		t.relaxed = true
	}
	c.tenures = nil
	for _, w := range c.wills {
		w.relaxed = true
	}
}

// simTenure is a period during which one node owns a client ID.
type simTenure struct {
	node       int
	id         uint64 // the node's ID in the client's queue
	connectSeq int64
	lastStep   int64
	sent1      int64 // highest QoS 1 offset that the device received
	deadSeq    int64 // seq of the record that fenced the node, or 0
	relaxed    bool  // the log has lost records, so the checks are relaxed
}

// previousTenure returns the tenure that preceded t, or nil if it is unknown.
func (c *simClient) previousTenure(t *simTenure) (before *simTenure) {
	for _, o := range c.tenures {
		if o.connectSeq < t.connectSeq && (before == nil || o.connectSeq > before.connectSeq) {
			before = o
		}
	}
	return before
}

// step checks a change from tenure t that was accepted at seq.
func (c *simClient) step(t *simTenure, seq int64) {
	t.lastStep = max(t.lastStep, seq)
	if t.relaxed {
		return
	}
	if t.deadSeq != 0 && seq > t.deadSeq {
		c.s.failf("%s: a change from node %d was accepted at %d, after its fence at %d", c.name, t.node, seq, t.deadSeq)
	}
	for _, o := range c.tenures {
		c.checkExclusive(t, o)
		c.checkExclusive(o, t)
	}
}

// checkExclusive checks that two tenures do not overlap: the second must not start between the
// start of the first and the first one's last accepted change.
func (c *simClient) checkExclusive(a, b *simTenure) {
	if a != b && a.connectSeq < b.connectSeq && b.connectSeq < a.lastStep {
		c.s.failf("%s: node %d became the owner at %d and had a change accepted at %d, but node %d became the owner at %d",
			c.name, a.node, a.connectSeq, a.lastStep, b.node, b.connectSeq)
	}
}

func (t *simTenure) fenced(s *sim, seq int64) {
	t.deadSeq = seq
	if t.lastStep > seq && !t.relaxed {
		s.failf("a change from node %d was accepted at %d, after its fence at %d", t.node, t.lastStep, seq)
	}
}

// joined is called when a node's Connect has succeeded. It returns false if the resulting ownership
// is already known to have ended.
func (c *simClient) joined(conn *simConn, old *store.Session) bool {
	s, n := c.s, conn.n
	if conn.connectSeq == 0 {
		s.failf("%s: node %d became the owner without reading its connect record", c.name, n.slot)
	}
	t := &simTenure{node: n.slot, id: s.writer(c.q, conn.connectSeq), connectSeq: conn.connectSeq, lastStep: conn.connectSeq}
	conn.tenure = t
	stale := false
	for _, o := range c.tenures {
		c.checkExclusive(t, o)
		c.checkExclusive(o, t)
		stale = stale || o.connectSeq > t.connectSeq
	}
	c.tenures = append(c.tenures, t)
	if len(c.tenures) > 16 {
		c.tenures = c.tenures[1:]
	}
	// a change that this node has not read has been acknowledged
	stale = stale || n.seen[c.q] < c.seq
	if conn.connectSeq <= c.taintSeq { // the connect record may have been lost
		t.relaxed, stale = true, true
	}
	if stale {
		c.sent2, c.cursor = 0, 0 // the connect record may have started a new session
		return false             // a later change was acknowledged, so this ownership has ended
	}
	c.seq, c.foundSeq = max(c.seq, n.seen[c.q]), conn.connectSeq
	c.checkResumed(conn, old)
	// the oracle cannot predict which node repairs the session, or when
	c.tainted = c.tainted && !c.s.calmed
	c.expiresAt = simNever
	if e := c.expiry(); e >= 0 {
		c.expiresAt = conn.issued.Add(e)
	}
	return true
}

// checkResumed verifies and adopts the session that the connection's node found after reading every
// acknowledged change.
func (c *simClient) checkResumed(conn *simConn, old *store.Session) {
	if conn.clean && old != nil {
		c.s.failf("%s: a clean start resumed the session %+v", c.name, old)
	}
	p := splitSession(c, old)
	where := fmt.Sprintf("node %d, result of Connect", conn.n.slot)
	if !conn.clean {
		if old != nil && p[regPrincipal] != conn.principal {
			c.s.failf("%s: principal %d was given the session of principal %d", c.name, conn.principal, p[regPrincipal])
		}
		if old != nil && old.Created != c.created && !c.mayBeGone() && !c.tainted {
			c.s.failf("%s: %s: the session was created at %d, but one created at %d should still exist",
				where, c.name, old.Created, c.created)
		}
		c.check(&p, false, where)
		c.checkPositions(conn, old)
		c.checkNotExpired(conn, old)
		c.checkHandoff(conn, old)
	}
	c.resync = c.tainted && old != nil
	c.newSession = !c.resync && (old == nil || old.Created != c.created)
	if c.newSession || c.resync {
		c.sent2, c.cursor = 0, 0
	}
	if c.newSession {
		c.newSessionSeq = conn.connectSeq
	}
	if old != nil {
		c.created = old.Created
	} else {
		c.created = c.s.createdAt(c, conn.n)
	}
	p[regWill] = 0
	if old != nil || conn.stored {
		p[regPrincipal], p[regWill] = conn.principal, conn.willID()
	}
	c.reject(conn.write)
	c.adopt(&p, c.seq, conn.n.c)
}

// createdAt returns the creation time of the session in a node's view, or 0 if there is none.
func (s *sim) createdAt(c *simClient, n *simNode) int64 {
	sess, err := n.c.Load(c.name)
	if err != nil {
		s.failf("node %d failed to load %s: %v", n.slot, c.name, err)
	}
	if sess == nil {
		return 0
	}
	return sess.Created
}

// checkPositions checks that the session's positions have not moved backward or too far forward.
func (c *simClient) checkPositions(conn *simConn, old *store.Session) {
	if old == nil || old.Created != c.created || c.tainted {
		return
	}
	if at := offsetIn(old.Sent2, simData2); at < c.sent2 {
		c.s.failf("%s: Sent2 is %d, but the delivery of %d has started", c.name, at, c.sent2)
	}
	if at := offsetIn(old.Cursor, simData); at < c.cursor || (at > c.cursorMax && c.taintSeq == 0) {
		c.s.failf("%s: the cursor is %d, want between %d and %d", c.name, at, c.cursor, c.cursorMax)
	}
	if before := c.previousTenure(conn.tenure); before != nil && !old.UncleanDisconnect && offsetIn(old.SentUpTo, simData) < before.sent1 {
		c.s.failf("%s: the device received QoS 1 offset %d, but after a clean handoff SentUpTo is only %d",
			c.name, before.sent1, offsetIn(old.SentUpTo, simData))
	}
}

func offsetIn(ps []store.Position, q store.Queue) int64 {
	for _, p := range ps {
		if p.Queue == q {
			return p.Offset
		}
	}
	return 0
}

// checkSession checks a session in a node's view, provided that the node has read every
// acknowledged change.
func (s *sim) checkSession(n *simNode, c *simClient) {
	if n.seen[c.q] < c.seq || !n.compared[c.q] || !n.begun[c.q] || c.tainted {
		return
	}
	sess, err := n.c.Load(c.name)
	if err != nil {
		s.failf("node %d failed to load %s: %v", n.slot, c.name, err)
	}
	p := splitSession(c, sess)
	c.check(&p, n.seen[c.q] >= c.willSeq, fmt.Sprintf("node %d, result of Load", n.slot))
}

// checkExpiry checks that an up-to-date node does not expire a session early.
func (s *sim) checkExpiry(n *simNode, c *simClient) {
	if n.seen[c.q] >= c.seq && n.compared[c.q] && !c.tainted && s.now.Before(c.expiresAt) {
		s.failf("node %d expires the session of %s early: it expires at %v, and the time is %v",
			n.slot, c.name, c.expiresAt.Sub(simEpoch), s.now.Sub(simEpoch))
	}
}

// refused is called when a connect fails because the session belongs to another principal.
func (c *simClient) refused(conn *simConn) {
	if !c.tainted && !c.contested {
		c.s.failf("%s: principal %d was refused its own session", c.name, conn.principal)
	}
	c.principal = 3 - conn.principal
}

var simNever = time.UnixMilli(math.MaxInt32 * 10000)

// classifyResult interprets the error of a completion. known is false if the error shows neither
// acceptance nor rejection.
func classifyResult(err error) (accepted, known bool) {
	if err == nil {
		return true, true
	}
	return false, errors.Is(err, store.ErrTakenOver) || errors.Is(err, store.ErrUnavailable)
}
