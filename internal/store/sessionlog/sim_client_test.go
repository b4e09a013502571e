package sessionlog

import (
	"errors"
	"strconv"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// simClient holds the state for one client ID: the device that uses it, and what the oracle knows
// about it.
type simClient struct {
	s    *sim
	i, q int
	name string

	// State of the device.
	conn      *simConn // the device's current connection, or nil
	principal int64
	last2     int64 // offset of the last QoS 2 message received
	// open holds, by packet ID, the offset of a received message that awaits PUBREL.
	open [simIDs + 1]int64
	pubs [simIDs + 1]simPub // by packet ID, the QoS 2 messages that the device is publishing
	top2 int64              // highest QoS 2 offset that any node has assigned

	// State of the oracle.
	regs    [simParts]register
	tenures []*simTenure
	seq     int64 // a node that has read up to this simMeta.seq has seen every acknowledged change
	// willSeq is the equivalent of seq for acknowledged will claims, which imply nothing about
	// ownership.
	willSeq       int64
	expiresAt     time.Time
	created       int64
	newSession    bool      // the last connect found a different session, or none
	newSessionSeq int64     // seq of the last connect record that set newSession
	resync        bool      // the last connect found a session that had been through a truncation
	foundSeq      int64     // seq of the last connect record whose session the oracle adopted
	detachExpiry  time.Time // when the session expires according to the last accepted Detach
	detachSeq     int64     // seq of that Detach
	sent2         int64     // highest offset of an acknowledged Send2
	cursor        int64
	cursorMax     int64
	contested     bool // another principal has tried to use this client ID
	tainted       bool
	taintSeq      int64
	wills         []*simWill // wills that checkAllPublished has not checked yet
}

// simPub is a QoS 2 message that the device is publishing.
type simPub struct {
	m        int64
	releases bool // the device has received PUBREC
}

const (
	simData = store.Queue(7) // the queue of QoS 1 messages
	// simData2 is the queue of QoS 2 messages, in which each client has its own offsets.
	simData2 = store.Queue(8)
)

var simFilters = [simSubs]string{"a", "b/#", "$share/g/a", "+"}

func (c *simClient) filter(f string) int {
	for i := range simFilters {
		if simFilters[i] == f {
			return i
		}
	}
	c.s.failf("%s has an unexpected subscription to %q", c.name, f)
	return 0
}

// expiry returns the client's session expiry interval. A negative value means that the session
// never expires.
func (c *simClient) expiry() time.Duration {
	return [...]time.Duration{-1, 5 * time.Second, 40 * time.Second, 0, 300 * time.Second, -1}[c.i%6]
}

func (c *simClient) expirySeconds() uint32 {
	if e := c.expiry(); e >= 0 {
		return uint32(e / time.Second)
	}
	return 0xFFFFFFFF
}

type simState byte

const (
	simJoining simState = iota
	simLive
	simEnding
)

// simConn is a connection, with the state that the node's session manager would keep for it.
type simConn struct {
	s      *sim
	client *simClient
	n      *simNode

	state     simState
	clean     bool
	announced bool
	stored    bool // the session is stored, because it is persistent or has a will
	online    bool // the connection has published its "online" message
	taken     bool
	rejected  bool // a change was rejected, so Options.Taken must follow
	// ended means that the connection has ended, was abandoned or lost its process, so no callbacks
	// are expected.
	ended     bool
	principal int64
	will      *simWill // nil if the connection has no will
	write     int64
	issued    time.Time

	connectSeq int64 // seq of its connect record
	tenure     *simTenure

	cursor   int64
	sent1    int64
	follows  bool
	holds    int // number of pending changes that checkpoints must not overtake
	next2    int64
	out      [simIDs + 1]simOut
	outOrder []int // packet IDs in the order in which the session stored them
	in       [simIDs + 1]simIn
	inbox    []simInput
	pending  int // number of changes that have not completed
}

// simOut is an outgoing QoS 2 message. The slot is empty if at is 0.
type simOut struct {
	at       int64
	released bool
	sent     bool // its Send2 change was accepted
}

// simIn is an incoming QoS 2 message.
type simIn struct {
	key, m   int64
	received bool
	pending  bool // a change for this message has not completed
}

// simInput is a packet from the device.
type simInput struct {
	kind byte // one of the constants below
	id   int
	m    int64
}

const (
	inPublish byte = iota
	inPubrel
	inPubrec
	inPubcomp
)

func (s *sim) write(n *simNode) simWrite {
	s.writes++
	return simWrite{id: s.writes, by: n.c, since: s.now}
}

func (s *sim) unique() int64 {
	s.numbers++
	return s.numbers
}

// connect makes a device connect to a node. If it already has a connection there, that connection
// is ended instead.
func (s *sim) connect(c *simClient, n *simNode) {
	if !n.awake() || !n.begun[c.q] || n.stopping {
		return
	}
	if conn := n.conns[c.i]; conn != nil {
		s.clear(conn)
		return
	}
	conn := &simConn{s: s, client: c, n: n, principal: c.principal, issued: s.now}
	if s.oneIn(s.odds.otherPrincipal) {
		conn.principal, c.contested = 3-c.principal, true
	}
	conn.announced = s.oneIn(s.odds.announce)
	conn.clean = conn.announced || s.oneIn(s.odds.clean)
	conn.stored = !conn.announced && (!conn.clean || !s.oneIn(3))
	if conn.stored {
		conn.will = s.newWill(conn)
	}
	n.conns[c.i], c.conn = conn, conn
	s.count.connects++
	w := s.write(n)
	conn.write = w.id
	c.issueConnect(w, conn.clean, conn.stored, conn.principal, conn.willID())
	if conn.announced {
		s.note(stepAnnounce, n.slot, c.q, c.name, conn.principal)
		conn.state = simLive
		n.c.Announce(c.name, strconv.FormatInt(conn.principal, 10))
		return
	}
	s.note(stepConnect, n.slot, c.q, c.name, int64(bit(conn.clean)), conn.principal)
	n.c.Connect(conn.change(), conn.onConnectDone)
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

// change returns the store.Change for the connection's CONNECT.
func (conn *simConn) change() *store.Change {
	ch := &store.Change{Kind: store.Connect, Client: conn.client.name, Principal: strconv.FormatInt(conn.principal, 10), Clean: conn.clean}
	if conn.stored {
		w := conn.will
		ch.Expiry = conn.client.expirySeconds()
		ch.Will = &store.Will{ID: uint64(w.id), Topic: strconv.FormatInt(w.id, 10), QoS: 1, Delay: uint32(w.delay / time.Second)}
	}
	return ch
}

// willID returns the ID of the connection's will, or 0 if it has none.
func (conn *simConn) willID() int64 {
	if conn.will == nil {
		return 0
	}
	return conn.will.id
}

// clear tries to end a connection, to make room for a new connection of the same client on the same
// node.
func (s *sim) clear(conn *simConn) {
	switch conn.state {
	case simJoining:
		if s.rng.IntN(8) == 0 {
			s.abandon(conn)
		}
	case simLive:
		s.finish(conn, s.oneIn(2))
	}
}

func (s *sim) abandon(conn *simConn) {
	s.note(stepAbandon, conn.n.slot, conn.client.q, conn.client.name)
	if conn.will != nil {
		conn.will.abandoned = true
	}
	conn.n.c.Abandon(conn.client.name)
	conn.lose()
	conn.end()
}

// lose makes the device stop using the connection.
func (conn *simConn) lose() {
	if conn.client.conn == conn {
		conn.client.conn = nil
	}
}

// end makes the node forget the connection.
func (conn *simConn) end() {
	conn.lose()
	conn.ended = true
	if conn.n.conns[conn.client.i] == conn {
		conn.n.conns[conn.client.i] = nil
	}
}

// onConnectDone is the callback for Core.Connect.
func (conn *simConn) onConnectDone(old *store.Session, err error) {
	s, c := conn.s, conn.client
	if conn.ended {
		if conn.n.up && conn.n.conns[c.i] != conn {
			s.failf("%s: node %d completed a connect twice, or after it was abandoned", c.name, conn.n.slot)
		}
		return
	}
	switch {
	case err == nil && conn.state == simJoining:
		s.note(stepJoined, conn.n.slot, c.q, c.name, int64(bit(old != nil)), conn.connectSeq)
		s.count.joined++
		conn.state = simLive
		if c.joined(conn, old) {
			c.resumed(conn, old)
			c.spared(conn)
			c.admitted(conn)
			conn.resume(old)
			conn.announceBirth()
		} else {
			conn.lose()
		}
		return
	case errors.Is(err, store.ErrPrincipal):
		s.note(stepRefused, conn.n.slot, c.q, c.name)
		c.refused(conn)
		if conn.will != nil {
			conn.will.refuse()
		}
		c.reject(conn.write)
	case errors.Is(err, errUnconfirmed): // treated like a timeout
		if conn.will != nil {
			conn.will.abandoned = true
		}
	case errors.Is(err, store.ErrUnavailable):
		c.reject(conn.write)
	case errors.Is(err, store.ErrTakenOver):
		s.note(stepRejected, conn.n.slot, c.q, c.name, int64(store.Connect))
	default:
		s.failf("%s: node %d completed a connect in state %d with error %v", c.name, conn.n.slot, conn.state, err)
	}
	conn.end()
}

// resume resumes a session as the session manager does, and updates the device.
func (conn *simConn) resume(old *store.Session) {
	c := conn.client
	c.principal = conn.principal
	if c.newSession {
		c.pubs, c.open = [simIDs + 1]simPub{}, [simIDs + 1]int64{}
	}
	if old != nil {
		conn.cursor, conn.sent1, conn.next2 = offsetIn(old.Cursor, simData), offsetIn(old.SentUpTo, simData),
			offsetIn(old.Sent2, simData2)+1
		c.cursorMax = max(c.cursorMax, conn.cursor)
		if old.UncleanDisconnect {
			conn.sent1 = conn.s.pos
		}
		conn.restoreInFlight(old)
	}
	if c.resync {
		c.resynced(conn)
	}
	if conn.next2 <= 1 { // the session has not started any QoS 2 delivery
		conn.next2 = c.top2 + 1
		c.last2 = c.top2
	}
	conn.retransmit()
}

// restoreInFlight restores the session's in-flight QoS 2 messages.
func (conn *simConn) restoreInFlight(old *store.Session) {
	for i := range old.Inflight {
		if in := &old.Inflight[i]; in.QoS == 2 {
			conn.out[in.PacketID] = simOut{at: in.At.Offset, released: in.Released, sent: true}
			conn.outOrder = append(conn.outOrder, int(in.PacketID))
		}
	}
	for i := range old.Pending {
		r := &old.Pending[i]
		conn.in[r.PacketID] = simIn{key: number(r.Key), m: int64(r.Sum)}
	}
	for _, id := range old.Received {
		conn.in[id] = simIn{key: conn.in[id].key, received: true}
	}
}

// resynced makes the device adopt the node's QoS 2 state after the log has lost records.
func (c *simClient) resynced(conn *simConn) {
	c.pubs, c.open = [simIDs + 1]simPub{}, [simIDs + 1]int64{}
	for id := range conn.out {
		if o := &conn.out[id]; o.at != 0 && !o.released {
			c.open[id] = o.at
		}
	}
	for id := range conn.in {
		if in := &conn.in[id]; in.received {
			c.pubs[id] = simPub{m: c.s.unique(), releases: true}
			// placeholder for a stored message, which another connection may still acknowledge
			c.s.stored[c.pubs[id].m] = -1
		} else if in.key != 0 {
			c.pubs[id] = simPub{m: in.m}
		}
	}
	c.last2 = conn.next2 - 1
}

// retransmit resends the in-flight QoS 2 packets in both directions.
func (conn *simConn) retransmit() {
	c := conn.client
	for _, in := range conn.outOrder {
		if conn.out[in].released {
			c.pubrel(conn, in)
		}
	}
	for _, in := range conn.outOrder {
		if o := &conn.out[in]; !o.released {
			c.publish(conn, in, o.at)
		}
	}
	for id := range c.pubs {
		if p := &c.pubs[id]; p.releases {
			conn.inbox = append(conn.inbox, simInput{inPubrel, id, p.m})
		} else if p.m != 0 {
			conn.inbox = append(conn.inbox, simInput{inPublish, id, p.m})
		}
	}
}
