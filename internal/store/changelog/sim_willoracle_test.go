package changelog

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// What the oracle knows of wills: which are owed for certain, and which are not, from what nodes were told; and from the log when a client may have been back. Of
// those between, where a node died before it could tell, all that is asked is that they are not published twice.

// simWill is the will of a connection.
type simWill struct {
	id      int64
	client  *simClient
	conn    *simConn
	nodeIDs map[uint64]bool // of the process that received its CONNECT
	delay   time.Duration   // not above the session's expiry

	admitted  bool      // its client got CONNACK
	quiet     bool      // its node was about to say that there is none any more: DISCONNECT
	stops     bool      // its node has stopped in good order
	endSeq    int64     // the end of its connection, once that counts
	refused   simSent   // its connect, which was refused
	never     string    // why it is not to be published; "": that is not known
	loose     bool      // a part of the log is lost
	due       time.Time // at the earliest, if the session goes on
	owed      time.Time // when it is due, for certain; zero: that is not known
	disturbed bool      // there was another connect that may count before it was due

	abandoned  bool     // its CONNECT was refused because the log was too slow
	unanswered bool     // its node may have been given up on: fenced, or too slow to hand the session off
	restoredBy uint64   // the node ID that gave it back to the session, and is its node since
	successors []uint64 // node IDs that have appended a connect record of the client since
	withdrawn  bool     // a node has written that it is withdrawn
	superseded bool     // a later connection of its client has published "online"

	published int
}

// willOf is the will that a node speaks of.
func (s *sim) willOf(w *store.Will) *simWill {
	will := s.wills[int64(w.ID)]
	if will == nil {
		s.failf("nobody has a will %+v", w)
	}
	return will
}

// newWill is the will of a CONNECT.
func (s *sim) newWill(conn *simConn) *simWill {
	w := &simWill{id: s.unique(), client: conn.client, conn: conn, nodeIDs: conn.n.ids, due: simNever, loose: conn.client.tainted}
	w.delay = [...]time.Duration{0, 2 * time.Second, 0, 6 * time.Second}[w.id%4]
	if e := conn.client.expiry(); e >= 0 {
		w.delay = min(w.delay, e)
	}
	conn.client.wills = append(conn.client.wills, w)
	s.wills[w.id] = w
	return w
}

// mayBeDue: from then on it may be due, if the session goes on.
func (w *simWill) mayBeDue(at time.Time) {
	if at.Before(w.due) {
		w.due = at
	}
}

// isNever: it is not to be published.
func (w *simWill) isNever(why string) {
	if w.loose {
		return
	}
	if w.published > 0 {
		w.client.s.failf("%s: will %d is published, though %s", w.client.name, w.id, why)
	}
	w.client.s.count.canceled++
	w.never = why
}

// publishedOnce: it is in the log of messages, and readers do not take it for a second copy.
func (w *simWill) publishedOnce() {
	s := w.client.s
	s.count.wills++
	if w.published++; w.loose {
		return
	}
	if w.published > 1 {
		s.failf("%s: will %d is published twice", w.client.name, w.id)
	}
	if w.never != "" {
		s.failf("%s: will %d is published, though %s", w.client.name, w.id, w.never)
	}
	if s.connects[w.refused] == 1 || w.abandoned && !w.unanswered {
		s.failf("%s: will %d is published, though its CONNECT was refused", w.client.name, w.id)
	}
	if w.superseded && s.droppedWills() == 0 {
		s.failf("%s: will %d is published after a later connection said that it is online", w.client.name, w.id)
	}
}

// born: conn has published "online". No will of an earlier connection may follow that.
func (c *simClient) born(conn *simConn) {
	conn.born = true
	for _, w := range c.wills {
		if w.admitted && w.conn.connectSeq < conn.connectSeq {
			w.superseded = true
			c.s.count.superseded++
		}
	}
}

// noteWithdrawals checks a kindWill record for wills that it claims and ends at once. That is right
// only for a refused CONNECT, or for a client that has returned after its node fell silent.
func (s *sim) noteWithdrawals(r *record) {
	var last willStep
	for d := newDecoder(r.body); len(d.B) > 0; {
		var step willStep
		step.read(&d)
		if step.op == willSent && last.op == willClaim && last.claim.Since == 0 {
			w := s.wills[int64(step.id)]
			if !w.loose && !w.abandoned && !w.unanswered {
				s.failf("%s: will %d is withdrawn without a reason", r.name, w.id)
			}
			w.withdrawn = true
			s.count.withdrawn++
			w.client.setsWill(0)
		}
		last = step
	}
}

// setsWill: a node has written a change of the session's will on its own initiative.
func (c *simClient) setsWill(id int64) {
	c.s.writes++
	c.regs[regWill].issue(simWrite{id: c.s.writes, stays: true, since: c.s.now}, id)
}

func (s *sim) droppedWills() (n int64) {
	for _, node := range s.nodes {
		n += node.c.stats.WillsDropped.Load()
	}
	return n
}

// hasLeft: a node was told that it was claimed or sent, so it is no part of its session any more.
func (w *simWill) hasLeft(n *simNode, by simWrite) {
	c := w.client
	seq := n.read(c)
	switch r := &c.regs[regWill]; {
	case r.value == w.id && seq != 0:
		r.counts(by.id, seq)
		c.willSeq = max(c.willSeq, seq)
	case r.allows(w.id): // its connect counted, and nobody was told of that: whether the session has another will by now is not known
	default:
		r.void(by.id)
	}
}

// endsWith is what the end of its connection says of a will: when it is due (store.Change.WillAt).
func (w *simWill) endsWith(how simEnd, removed bool) (at int64) {
	if w == nil {
		return 0
	}
	now := w.client.s.now
	switch {
	case how == simLeft:
		w.quiet = true
		return 0
	case how == simStops:
		w.stops = true
		due := now.Add(max(w.delay, simGrace))
		w.mayBeDue(due)
		return due.UnixMilli()
	case removed || w.delay == 0:
		w.mayBeDue(now)
		return store.AtOnce
	}
	w.mayBeDue(now.Add(w.delay))
	return now.Add(w.delay).UnixMilli()
}

// ended: what the end of its connection says of it counts.
func (w *simWill) ended(at, seq int64) {
	w.endSeq = seq
	switch at {
	case 0:
		w.isNever("its client has disconnected")
	case store.AtOnce:
		w.owed = w.client.s.now
	default:
		w.owed = time.UnixMilli(at)
	}
}

// refuse: CONNECT was refused, so there is no such will; but a second copy of the connect may count later (TestRefusedAndValidLater).
func (w *simWill) refuse() {
	c := w.client
	if i, ok := c.s.log[c.q].index(w.conn.connectSeq); ok {
		m := &c.s.log[c.q].meta[i]
		w.refused = simSent{m.node, m.number}
	}
}

// willsAtRecord: a record came to stand in the log after which wills may be due, or a client be back.
func (s *sim) willsAtRecord(q int, r *record) {
	switch r.kind {
	case kindConnect:
		s.connects[simSent{r.node, r.seq}]++
		for _, w := range s.client(r.name).wills {
			w.successors = append(w.successors, r.node)
			if t := w.conn.tenure; t != nil && t.connectSeq < s.seq && (w.owed.IsZero() || s.now.Before(w.owed)) {
				w.disturbed = true
			}
		}
	case kindChanges:
		if d := newDecoder(r.body); !isShare(r.name) {
			switch ch, _ := view.ParseChange(d.Bytes()); ch.Kind {
			case store.WillDone:
				s.client(r.name).takenBack()
			case store.Connect: // chain.restore
				s.count.restored++
				s.wills[int64(ch.Will.ID)].restoredBy = r.node
				s.client(r.name).setsWill(int64(ch.Will.ID))
			}
		}
	case kindWill:
		s.noteWithdrawals(r)
	case kindTake:
		for _, w := range s.client(r.name).wills {
			w.unanswered = w.unanswered || !w.nodeIDs[r.node]
		}
	case kindFence:
		node := binary.BigEndian.Uint64([]byte(r.name))
		for _, c := range s.clients {
			if c.q == q {
				c.willsMayBeDue(node)
				for _, w := range c.wills {
					// A node that dies while it waits for a handoff ends the wait, as a take record does.
					w.unanswered = w.unanswered || w.nodeIDs[node] || w.restoredBy == node || w.abandoned && slices.Contains(w.successors, node)
				}
			}
		}
	case kindLeft:
		if !isShare(r.name) {
			s.client(r.name).willsMayBeDue(r.node)
		}
	}
}

// admitted: a client gets CONNACK.
func (c *simClient) admitted(conn *simConn) {
	if conn.will == nil {
		return
	}
	conn.will.admitted = true
	for _, m := range c.s.log[c.q].about(c.name, conn.connectSeq, c.s.seq+1) {
		if m.kind == kindConnect {
			conn.will.disturbed = true
		}
	}
}

// willsMayBeDue: a node may have lost the client from now on.
func (c *simClient) willsMayBeDue(node uint64) {
	for _, w := range c.wills {
		if t := w.conn.tenure; t == nil || t.id == node {
			w.mayBeDue(c.s.now.Add(w.delay))
		}
	}
}

// resumed: conn's node was told that it goes on with the session of the connection before. The will of that one is not to be published, if it has a delay that was not over.
func (c *simClient) resumed(conn *simConn, old *store.Session) {
	before, qu := c.before(conn.tenure), &c.s.log[c.q]
	if before == nil || old == nil || conn.clean {
		return
	}
	i, ok := qu.index(conn.connectSeq)
	if _, known := qu.index(before.connectSeq); !ok || !known {
		return
	}
	for _, m := range qu.about(c.name, before.connectSeq, conn.connectSeq) {
		if m.kind == kindConnect {
			return // another connection may have been between them
		}
	}
	for _, w := range c.wills {
		if w.conn.tenure == before && w.admitted && w.delay > 0 && qu.entries[i].Time < w.due.UnixMilli() {
			w.isNever("its client was back before its delay was over")
		}
	}
}

// spared: conn's node was told that it owns the client id. The will of a connection whose node stopped is not to be published if that was over before, and the client is back in time.
func (c *simClient) spared(conn *simConn) {
	qu := &c.s.log[c.q]
	i, ok := qu.index(conn.connectSeq)
	if !ok {
		return
	}
	for _, w := range c.wills {
		if _, known := qu.index(w.endSeq); !known || !w.stops || w.conn.principal != conn.principal || w.endSeq > conn.connectSeq || qu.entries[i].Time >= w.owed.UnixMilli() {
			continue
		}
		if !slices.ContainsFunc(qu.about(c.name, w.endSeq, conn.connectSeq), func(m simMeta) bool { return m.kind == kindConnect }) { // else that one may have been somebody else's
			w.isNever("its node stopped, and its client was back in time")
			c.s.count.spared++
		}
	}
}

// takenBack: a node has taken the will off a session whose node stopped, since its client is back; whatever becomes of the new connection.
func (c *simClient) takenBack() {
	for _, w := range c.wills {
		w.disturbed = w.disturbed || w.stops
	}
	c.setsWill(0)
}

// endedWills is the wills whose connections have ended.
func (s *sim) endedWills() (list []*simWill) {
	for _, c := range s.clients {
		for _, w := range c.wills {
			if w.conn.over {
				list = append(list, w)
			}
		}
	}
	return list
}

// allPublished: of these wills, whose connections have ended long ago, those that are owed for certain were published. They are looked at no more.
func (s *sim) allPublished(list []*simWill) {
	dropped := s.droppedWills()
	for _, w := range list {
		certain := w.admitted && !w.quiet && !w.withdrawn && !w.loose && w.never == "" && (w.delay == 0 && !w.stops || !w.disturbed)
		if certain && w.published == 0 && dropped == 0 {
			s.failf("%s: will %d is owed, and was not published", w.client.name, w.id)
		}
		if certain {
			s.count.owed++
		}
		if certain && w.stops {
			s.count.left++
		}
		w.client.wills = slices.DeleteFunc(w.client.wills, func(o *simWill) bool { return o == w })
	}
}
