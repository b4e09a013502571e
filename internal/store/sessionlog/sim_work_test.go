package sessionlog

import (
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// simDone is the completion of a change.
type simDone struct {
	s         *sim
	n         *simNode
	c         *simClient
	conn      *simConn // nil if the change was not made by an owner
	kind      store.ChangeKind
	write     simWrite
	expiresAt time.Time // for Detach, when the session expires
	value     int64     // the offset for Send2, or the cursor for Progress and Detach
	willAt    int64     // for Detach and Remove; see store.Change
	holds     bool
	outside   bool
	then      func()
	completed bool
}

// Appended implements store.Completion.
func (d *simDone) Appended(_ uint64, _ store.Position, err error) {
	if !d.n.up {
		return // the process has ended
	}
	if d.completed {
		d.s.failf("%s: a change of kind %d completed twice", d.c.name, d.kind)
	}
	d.completed = true
	accepted, known := classifyResult(err)
	if !known {
		d.s.failf("%s: a change of kind %d failed: %v", d.c.name, d.kind, err)
	}
	if conn := d.conn; conn != nil {
		conn.pending--
		if d.holds {
			conn.holds--
		}
	}
	if accepted {
		d.onAccepted()
	} else {
		d.s.note(stepRejected, d.n.slot, d.c.q, d.c.name, int64(d.kind))
		if !d.c.tainted {
			d.c.reject(d.write.id)
		}
		if d.conn != nil && !d.conn.taken {
			d.conn.rejected = true
		}
	}
	if d.kind == store.Detach || d.kind == store.Remove {
		if d.conn != nil {
			d.conn.end()
		}
	} else if accepted && d.then != nil && !d.conn.ended {
		d.then()
	}
}

// onAccepted updates the oracle for a change that has been accepted.
func (d *simDone) onAccepted() {
	c, seq := d.c, d.n.completedSeq(d.c)
	d.s.note(stepAccepted, d.n.slot, c.q, c.name, int64(d.kind), seq)
	if d.conn != nil && d.conn.taken && (d.kind == store.Detach || d.kind == store.Remove) {
		return // the completion does not show whether the handoff was accepted
	}
	if d.conn != nil && d.conn.announced && !d.conn.stored && seq == 0 {
		return
	}
	if seq == 0 {
		c.s.failf("%s: node %d acknowledged a change of kind %d without reading its record", c.name, d.n.slot, d.kind)
	}
	if d.conn != nil && d.conn.ended {
		return // the change may refer to a session that no longer exists, and then has no effect
	}
	c.accept(d.write.id, seq)
	c.seq = max(c.seq, seq)
	if d.conn == nil || d.conn.tenure == nil {
		return
	}
	c.step(d.conn.tenure, seq)
	if c.tainted || d.conn.tenure.relaxed || seq < c.foundSeq {
		return
	}
	if e := c.expiry(); e >= 0 && !d.conn.ended && d.conn.state == simLive {
		if at := d.write.since.Add(e); at.After(c.expiresAt) {
			c.expiresAt = at
		}
	}
	if d.kind == store.Detach {
		c.detached(seq, d.expiresAt)
	}
	if w := d.conn.will; w != nil && (d.kind == store.Detach || d.kind == store.Remove) {
		w.ended(d.willAt, seq)
	}
	switch d.kind {
	case store.Send2:
		c.sent2 = max(c.sent2, d.value)
	case store.Progress, store.Detach:
		c.cursor = max(c.cursor, d.value)
	}
}

// change submits a change to the node.
func (n *simNode) change(ch *store.Change, d *simDone) {
	n.s.note(stepChange, n.slot, d.c.q, d.c.name, int64(ch.Kind), d.value, d.write.id)
	n.s.count.changes++
	n.c.Change(ch, d, 0)
}

// submit submits a change that sets one part of the session to the given value. The callback is
// called if the change is accepted.
func (conn *simConn) submit(part int, value int64, ch *store.Change, then func()) {
	d := &simDone{s: conn.s, n: conn.n, c: conn.client, conn: conn, kind: ch.Kind, write: conn.s.write(conn.n), then: then}
	if ch.Kind == store.Send2 {
		d.value = value / 2
	}
	if part >= 0 {
		conn.client.regs[part].issue(d.write, value)
	}
	conn.pending++
	conn.n.change(ch, d)
}

func (conn *simConn) ch(k store.ChangeKind) *store.Change {
	return &store.Change{Kind: k, Client: conn.client.name}
}

// work performs a random action on a connection.
func (conn *simConn) work() {
	s := conn.s
	if conn.state != simLive || conn.taken || conn.rejected || !conn.stored {
		return
	}
	switch s.rng.IntN(10) {
	case 0:
		conn.subscribe()
	case 1, 2:
		conn.send2()
	case 3, 4, 5:
		conn.handlePacket()
	case 6, 7:
		conn.client.startPublish(conn)
	case 8:
		conn.send1()
	case 9:
		conn.progress()
	}
}

func (conn *simConn) subscribe() {
	f := conn.s.rng.IntN(simSubs)
	if conn.s.rng.IntN(3) == 0 {
		ch := conn.ch(store.Unsubscribe)
		ch.Subscription.Filter = simFilters[f]
		conn.submit(regSubs+f, 0, ch, nil)
		return
	}
	ch := conn.ch(store.Subscribe)
	id := conn.s.unique()
	ch.Subscription = store.Subscription{Filter: simFilters[f], QoS: 1, ID: uint32(id)}
	conn.submit(regSubs+f, id, ch, nil)
}

// send2 starts a QoS 2 delivery. The PUBLISH is sent only after the log has accepted the Send2
// change.
func (conn *simConn) send2() {
	id := 1 + conn.s.rng.IntN(simIDs)
	// next2 is 0 if the session was never resumed, in which case the device may already have seen
	// the session's offsets
	if conn.out[id].at != 0 || conn.next2 == 0 {
		return
	}
	at := conn.next2
	conn.next2++
	conn.client.top2 = max(conn.client.top2, at)
	conn.out[id] = simOut{at: at}
	ch := conn.ch(store.Send2)
	ch.Inflight = []store.Inflight{{PacketID: uint16(id), QoS: 2, At: store.Position{Queue: simData2, Offset: at}}}
	conn.submit(regOut+id-1, at*2, ch, func() {
		conn.out[id].sent = true
		conn.s.count.steps2++
		conn.client.publish(conn, id, at)
	})
}

// publish handles a QoS 2 PUBLISH that arrives at the device.
func (c *simClient) publish(conn *simConn, id int, at int64) {
	// the session has ended, although its node does not know that yet
	if c.conn != conn || conn.tenure.connectSeq < c.newSessionSeq {
		return
	}
	switch {
	case c.tainted:
		c.open[id], c.last2 = at, max(c.last2, at)
	case c.open[id] == at:
	case c.open[id] != 0:
		c.s.failf("%s: message %d arrived with packet ID %d, which message %d is still using", c.name, at, id, c.open[id])
	case at <= c.last2:
		c.s.failf("%s: message %d arrived twice or out of order; the last one was %d", c.name, at, c.last2)
	case at != c.last2+1:
		c.s.failf("%s: message %d arrived after %d, so the messages in between were lost", c.name, at, c.last2)
	default:
		c.open[id], c.last2 = at, at
		c.s.count.delivered++
	}
	conn.inbox = append(conn.inbox, simInput{inPubrec, id, at})
}

func (c *simClient) pubrel(conn *simConn, id int) {
	if c.conn == conn {
		c.open[id] = 0
		conn.inbox = append(conn.inbox, simInput{inPubcomp, id, 0})
	}
}

// startPublish makes the device publish a QoS 2 message.
func (c *simClient) startPublish(conn *simConn) {
	id := 1 + c.s.rng.IntN(simIDs)
	if c.conn != conn || c.pubs[id].m != 0 {
		return
	}
	c.pubs[id] = simPub{m: c.s.unique()}
	conn.inbox = append(conn.inbox, simInput{inPublish, id, c.pubs[id].m})
}

// handlePacket handles the next packet from the device.
func (conn *simConn) handlePacket() {
	if len(conn.inbox) == 0 {
		return
	}
	p := conn.inbox[0]
	conn.inbox = conn.inbox[1:]
	switch p.kind {
	case inPublish:
		conn.receive(p.id, p.m)
	case inPubrel:
		conn.release(p.id)
	case inPubrec:
		conn.pubrec(p.id, p.m)
	case inPubcomp:
		conn.pubcomp(p.id)
	}
}

func (conn *simConn) receive(id int, m int64) {
	in := &conn.in[id]
	switch {
	case in.received:
		conn.client.pubrec(conn, id)
	case in.pending:
	case in.key != 0:
		if in.m != m {
			conn.s.failf("%s: message %d arrived with packet ID %d, which message %d is still using", conn.client.name, m, id, in.m)
		}
		conn.storeIncoming(id)
	default:
		*in = simIn{key: conn.s.unique(), m: m, pending: true}
		ch := conn.ch(store.Receive)
		ch.Intent = store.Intent{PacketID: uint16(id), Key: strconv.FormatInt(in.key, 10), Sum: uint64(m)}
		conn.submit(regIn+id-1, in.key, ch, func() { conn.storeIncoming(id) })
	}
}

// storeIncoming stores an incoming message under its key, which is idempotent, and records that in
// the session.
func (conn *simConn) storeIncoming(id int) {
	in := &conn.in[id]
	s := conn.s
	if key := s.stored[in.m]; key != 0 && key != in.key && !conn.client.tainted && !conn.tenure.relaxed {
		s.failf("%s: message %d was stored twice", conn.client.name, in.m)
	}
	s.stored[in.m] = in.key
	in.pending = true
	ch := conn.ch(store.Fulfilled)
	ch.PacketID = uint16(id)
	conn.submit(regIn+id-1, -1, ch, func() {
		in.received, in.pending = true, false
		conn.s.count.steps2++
		conn.client.pubrec(conn, id)
	})
}

// pubrec handles a PUBREC that arrives at the device.
func (c *simClient) pubrec(conn *simConn, id int) {
	p := &c.pubs[id]
	if c.conn != conn || p.m == 0 {
		return
	}
	if c.s.stored[p.m] == 0 {
		c.s.failf("%s: message %d was acknowledged but not stored", c.name, p.m)
	}
	p.releases = true
	conn.inbox = append(conn.inbox, simInput{inPubrel, id, p.m})
}

func (conn *simConn) release(id int) {
	if conn.in[id].pending {
		return
	}
	conn.in[id] = simIn{pending: true}
	ch := conn.ch(store.Release)
	ch.PacketID = uint16(id)
	conn.submit(regIn+id-1, 0, ch, func() {
		conn.in[id] = simIn{}
		if c := conn.client; c.conn == conn && c.pubs[id].releases {
			c.pubs[id] = simPub{}
		}
	})
}

func (conn *simConn) pubrec(id int, at int64) {
	o := &conn.out[id]
	if o.at != at || o.released || !o.sent {
		return
	}
	o.released = true
	ch := conn.ch(store.Pubrec)
	ch.Inflight = []store.Inflight{{PacketID: uint16(id), QoS: 2}}
	conn.submit(regOut+id-1, o.at*2+1, ch, func() {
		conn.s.count.steps2++
		conn.client.pubrel(conn, id)
	})
}

func (conn *simConn) pubcomp(id int) {
	if !conn.out[id].released {
		return
	}
	conn.out[id] = simOut{}
	ch := conn.ch(store.Done2)
	ch.Inflight = []store.Inflight{{PacketID: uint16(id), QoS: 2}}
	conn.submit(regOut+id-1, 0, ch, nil)
}

// send1 sends a QoS 1 message, which needs no record beforehand.
func (conn *simConn) send1() {
	conn.s.pos++
	if conn.client.conn == conn {
		conn.sent1 = conn.s.pos
		conn.tenure.sent1 = conn.s.pos
	}
}

// progress records the session's position.
func (conn *simConn) progress() {
	if conn.client.conn == conn {
		conn.moveTo(conn.s.pos)
	}
	ch := conn.ch(store.Progress)
	ch.Cursor = []store.Position{{Queue: simData, Offset: conn.cursor}}
	ch.Follows = conn.s.rng.IntN(2) == 0 && conn.cursor >= conn.n.lastCheckpoint
	d := &simDone{s: conn.s, n: conn.n, c: conn.client, conn: conn, kind: ch.Kind, write: conn.s.write(conn.n), value: conn.cursor}
	// checkpoints must not pass the session until this change is accepted
	if conn.follows && !ch.Follows {
		d.holds = true
		conn.holds++
	}
	conn.follows = ch.Follows
	conn.pending++
	conn.n.change(ch, d)
}

// moveTo advances the session's cursor to the given offset.
func (conn *simConn) moveTo(at int64) {
	conn.cursor = max(conn.cursor, at)
	conn.client.cursorMax = max(conn.client.cursorMax, conn.cursor)
}

// checkpoint makes a node report the position of its sessions that are caught up.
func (n *simNode) checkpoint() {
	at := n.s.pos
	for _, conn := range n.conns {
		if conn == nil || (!conn.follows && conn.holds == 0) {
			continue
		}
		if conn.client.conn != conn || conn.holds > 0 || conn.state != simLive {
			at = min(at, conn.cursor)
		}
	}
	if at <= n.lastCheckpoint {
		return
	}
	n.lastCheckpoint = at
	for _, conn := range n.conns {
		if conn != nil && conn.follows && conn.holds == 0 {
			conn.moveTo(at)
		}
	}
	n.c.Change(&store.Change{Kind: store.Checkpoint, Cursor: []store.Position{{Queue: simData, Offset: at}}}, nil, 0)
}

// finish ends a connection. If graceful is true, the client has sent DISCONNECT, which discards its
// will.
func (s *sim) finish(conn *simConn, graceful bool) {
	how := simLost
	if graceful {
		how = simLeft
	}
	s.finishAs(conn, how)
}

// simEnd is the reason why a connection ends.
type simEnd byte

const (
	simLost  simEnd = iota
	simLeft         // the client sends DISCONNECT
	simStops        // the node shuts down
)

func (s *sim) finishAs(conn *simConn, how simEnd) {
	conn.state = simEnding
	conn.lose()
	c := conn.client
	ch := conn.ch(store.Detach)
	d := &simDone{s: s, n: conn.n, c: c, conn: conn, write: s.write(conn.n), value: conn.cursor}
	e := c.expiry()
	// the session must last at least until its will is due
	stops := how == simStops && conn.will != nil
	if conn.announced || !conn.stored || (!stops && (e == 0 || s.rng.IntN(10) == 0)) {
		ch = conn.ch(store.Remove)
		if conn.will.endsWith(how, true) != 0 {
			ch.WillAt = store.Immediately
		}
		if conn.mayOwn() || c.taintSeq != 0 {
			c.reset(d.write)
		}
	} else {
		ch.Cursor = []store.Position{{Queue: simData, Offset: conn.cursor}}
		ch.SentUpTo = []store.Position{{Queue: simData, Offset: conn.sent1}}
		ch.Expiry = c.expirySeconds()
		ch.WillAt, ch.Stops = conn.will.endsWith(how, false), stops
		if e >= 0 {
			at := s.now.Add(e)
			ch.ExpiresAt = at.UnixMilli()
			if stops && ch.ExpiresAt < ch.WillAt {
				ch.ExpiresAt = ch.WillAt
				if e > 0 { // a session with an expiry interval of 0 cannot be resumed
					at = time.UnixMilli(ch.WillAt)
				}
			}
			d.expiresAt = at
			if conn.mayOwn() && at.Before(c.expiresAt) {
				c.expiresAt = at
			}
		}
		if ch.WillAt == 0 || ch.WillAt == store.Immediately {
			c.regs[regWill].issue(d.write, 0)
		}
	}
	d.kind, d.willAt = ch.Kind, ch.WillAt
	d.holds = conn.follows
	if conn.follows {
		conn.holds++
	}
	conn.pending++
	conn.n.change(ch, d)
}

// mayOwn reports whether the connection may have acquired the client ID and may still own it.
func (conn *simConn) mayOwn() bool {
	c := conn.client
	if conn.taken {
		return false
	}
	for _, t := range c.tenures {
		if conn.tenure != nil && t.connectSeq > conn.tenure.connectSeq {
			return false
		}
	}
	return c.mayBelong(conn.principal)
}

var _ store.Completion = (*simDone)(nil)
