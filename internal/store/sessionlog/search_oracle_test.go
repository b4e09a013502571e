//go:build !race

package sessionlog

import (
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/view"
)

// The oracle orders connections as their clients see them. One is older than another if it had its
// CONNACK or was lost before the other began. Otherwise they overlap, and either may win.

// connFacts is what the oracle knows about a connection.
type connFacts struct {
	older []*searchConn

	announced   bool // it had its CONNACK before its connect record was stored
	mayLose     bool // the record of an older connection may still end it; see mayOvertake
	saidGoodbye bool
	mayBeEnded  bool // the node has a reason to disconnect it
	supersedes  bool // it has been accepted, so the older connections of its user must end
	// outdated means that a newer connection has had the persistent session, which this one must
	// therefore not delete.
	outdated bool

	willPublished bool
	willOverdue   bool // a newer connection that waited for the log has been accepted
	willOptional  bool // its node has fallen silent, and the client has come back
}

// runFacts is what the oracle knows about the client ID.
type runFacts struct {
	stored    storedState
	events    uint32 // a bit for each searchAction that was an event
	users     uint8  // a bit for each user that has connected
	mayDelete [2]bool
	isUsed    bool // a client has been accepted for the stored session
	// cleanStart is a connection that must leave no persistent session of its user, or nil.
	cleanStart *searchConn
}

// storedState is the state of the client ID in a view.
type storedState struct {
	head    head
	session *view.Head
}

func (r *searchRun) loadState(n *node) (s storedState) {
	var err error
	s.head, err = n.c.headOf(r.client)
	check(r.t, err)
	s.session, err = view.HeadOf(n.c.db, r.client)
	check(r.t, err)
	return s
}

func (r *searchRun) hasHad(event searchAction) bool { return r.events&(1<<event) != 0 }

func (r *searchRun) noteStep(s searchStep) {
	if s.do >= doPassExpiry && s.do <= doTimeOut {
		r.events |= 1 << s.do
	}
	switch s.do {
	case doDelete:
		r.mayDelete[s.node] = true
		for _, c := range r.conns {
			c.mayBeEnded = c.mayBeEnded || c.node == int(s.node)
		}
	case doCrash: // the node may have taken the connect record of a clean session with it
		r.cleanStart = nil
		r.forgetAnnounced(int(s.node))
		for _, c := range r.conns {
			c.willOptional = c.willOptional || (c.node == int(s.node) && r.hasReturned(c))
		}
	case doForce:
		for _, c := range r.conns {
			c.willOptional = c.willOptional || c.node != int(s.node)
		}
	}
}

// hasReturned reports whether a connection that is not older than c may withdraw its will.
func (r *searchRun) hasReturned(c *searchConn) bool {
	return slices.ContainsFunc(r.conns, func(other *searchConn) bool {
		return other != c && !slices.Contains(c.older, other) && other.mayWithdrawWillOf(c)
	})
}

// mayWithdrawWillOf is also true for another user who replaces the session, as a renamed one does.
func (c *searchConn) mayWithdrawWillOf(other *searchConn) bool {
	return c.user == other.user || c.user == heir || other.kind.isPersistent()
}

// noteConnect is called before c sends CONNECT.
func (r *searchRun) noteConnect(c *searchConn) {
	r.note("this is connection %d", c.number)
	r.users |= 1 << c.user
	if c.kind.isPersistent() {
		r.cleanStart = nil
	}
	for _, other := range r.conns {
		isOlder := other.answered || other.left
		if isOlder {
			c.older = append(c.older, other)
		}
		other.willOptional = other.willOptional || (r.crashed != nil && other.node == r.crashed.name && c.mayWithdrawWillOf(other))
		if other.user == c.user || c.user == heir {
			other.mayBeEnded = true
		}
		if other.user == c.user || other.user == heir {
			c.mayLose = c.mayLose || r.mayOvertake(other, c)
			c.mayBeEnded = c.mayBeEnded || !isOlder || c.mayLose
		}
	}
}

// mayOvertake reports whether the connect record of the older connection may still end the newer
// one. docs/rocketmq/guarantees.md lists both cases.
func (r *searchRun) mayOvertake(older, newer *searchConn) bool {
	ch := r.nodes[older.node].chain()
	isOnItsWay := ch != nil && (ch.role == roleConnecting || (ch.inFlight != nil && ch.inFlight.kind == kindConnect))
	return isOnItsWay && older.node != newer.node && newer.kind == connClean && (older.kind == connClean || !older.accepted)
}

// noteAnnounced is called when a node serves a connection without waiting for the log.
func (r *searchRun) noteAnnounced(node int) {
	i := slices.IndexFunc(r.conns, func(c *searchConn) bool { return c.node == node && !c.answered })
	if i >= 0 {
		r.conns[i].announced = true
	}
}

// noteRequest is called when a node asks for the client ID. It then no longer retries the connect
// record of an earlier connection.
func (r *searchRun) noteRequest(n *searchNode) {
	if ch := n.chain(); ch != nil && ch.role == roleConnecting {
		r.forgetAnnounced(n.name)
	}
}

// forgetAnnounced stops expecting an effect from the connections that a node has announced.
func (r *searchRun) forgetAnnounced(node int) {
	for _, c := range r.conns {
		if c.announced && c.node == node {
			c.supersedes = false
		}
	}
}

// noteTaken is called before a node closes a connection because of a record. An announced
// connection may learn only now that its client ID belongs to another user.
func (r *searchRun) noteTaken(n *searchNode) {
	owner := r.loadState(n.node).head.principal
	for _, c := range r.conns {
		if c.node == n.name && c.announced && userName(c.user) != owner {
			c.mayBeEnded, c.supersedes = true, false
		}
	}
}

func (r *searchRun) noteConnack(c *searchConn, ack *mqtt.Connack) {
	r.note("connection %d gets CONNACK: %v, Session Present %v", c.number, ack.Code, ack.SessionPresent)
	if c.user == heir && ack.Code == mqtt.NotAuthorized {
		r.fail("the heir is refused for good")
	}
	if !c.accepted {
		return
	}

	c.supersedes = !c.mayLose
	if c.kind.isPersistent() {
		r.mayDelete = [2]bool{r.deleting[0], r.deleting[1]}
		r.isUsed = r.isUsed || (r.stored.session != nil && r.stored.head.owner == r.nodes[c.node].c.nodeID(searchQueue))
	} else if !slices.ContainsFunc(r.conns, func(o *searchConn) bool { return o.kind.isPersistent() && !slices.Contains(c.older, o) }) {
		r.cleanStart = c
	}
	for _, other := range c.older {
		other.outdated = other.outdated || c.kind.isPersistent()
		other.willOverdue = other.willOverdue || !c.announced
	}
}

// noteDisconnected is called when a node closes a connection that its client wants to keep.
func (r *searchRun) noteDisconnected(c *searchConn) {
	r.note("connection %d is closed by its node", c.number)
	if !c.mayBeEnded {
		r.fail("a connection is closed although no newer one of its user exists")
	}
}

func (r *searchRun) ownerOfWill(payload []byte) *searchConn { return r.conns[payload[0]] }

func (r *searchRun) noteWillPublished(c *searchConn) {
	r.note("the will of connection %d is published", c.number)
	// A node that does not answer cannot report a DISCONNECT, or withdraw a will. A CONNECT takes
	// longer to time out than a handoff.
	isUnknown := r.hasHad(doCrash) || r.hasHad(doForce) || r.hasHad(doTimeOut)
	switch {
	case c.willPublished:
		r.fail("a will is published twice")
	case !c.accepted && !isUnknown:
		r.fail("the will of a refused CONNECT is published")
	case c.saidGoodbye && !isUnknown:
		r.fail("a will is published after DISCONNECT")
	case c.isOpen() && (!isUnknown || !c.mayBeEnded):
		r.fail("the will of an open connection is published")
	case c.willOverdue && c.accepted:
		r.fail("a will is published after a newer connection was accepted")
	}
	c.willPublished = true
}

// owesWill reports whether the will of c still has to be published.
func (c *searchConn) owesWill() bool {
	return c.kind.hasWill() && c.accepted && !c.saidGoodbye && !c.willPublished && !c.willOptional
}

func (r *searchRun) checkWillsPublished() {
	if slices.ContainsFunc(r.conns, (*searchConn).owesWill) {
		r.fail("a will is never published")
	}
}

// observe checks the effect of the record that the log has just stored for a node.
func (r *searchRun) observe(writer *searchNode) {
	before, entries := r.stored, r.log[searchQueue]
	check(r.t, r.observer.c.Read(searchQueue, entries[len(entries)-1:], int64(len(entries)), nil))
	r.stored = r.loadState(r.observer)

	var rec record
	check(r.t, rec.parse(entries[len(entries)-1].Data))
	names := [...]string{
		kindFence: "fence", kindConnect: "connect", kindTake: "take", kindFinal: "final", kindChanges: "changes",
		kindLeft: "left", kindWill: "will",
	}
	r.note("%s record, accepted: %v", names[rec.kind], rec.kind == kindFence || r.stored.head.last == int64(len(entries)-1))

	old, now := before.session, r.stored.session
	if old == nil || old.Expiry == 0 || (now != nil && now.Created == old.Created) {
		return
	}
	r.note("the session of %s is deleted", old.Principal)
	if !r.mayDeleteSession(writer.name, before) {
		r.fail("a persistent session is deleted without a rule that allows it")
	}
	r.isUsed = false
}

// mayDeleteSession reports whether the manual lets a node delete the given persistent session.
func (r *searchRun) mayDeleteSession(node int, s storedState) bool {
	isOffline := s.head.owner == 0
	hasExpired := s.session.ExpiresAt != 0 && s.session.ExpiresAt <= r.now.UnixMilli()
	if hasExpired || (isOffline && r.mayDelete[node]) {
		return true
	}
	return slices.ContainsFunc(r.conns, func(c *searchConn) bool {
		switch {
		case c.node != node || c.outdated:
			return false
		case userName(c.user) == s.session.Principal:
			return !c.kind.isPersistent() // Clean Start
		case c.user == heir: // it starts an empty session in order to end a connection without one
			return !c.kind.isPersistent() || !r.isUsed
		}
		return isOffline && !c.accepted // another user takes a free ID
	})
}

// checkCalm runs the checks for a state in which both nodes know everything.
func (r *searchRun) checkCalm() {
	var open *searchConn
	for _, c := range r.conns {
		switch {
		case !c.answered:
			r.fail("a CONNECT is never answered")
		case c.isOpen() && open != nil:
			r.fail("two connections are open")
		case c.isOpen():
			open = c
		}
		if c.supersedes && slices.ContainsFunc(c.older, func(o *searchConn) bool { return o.isOpen() && o.user == c.user }) {
			r.fail("a newer connection does not end the older one")
		}
	}

	s := r.stored.session
	isPersistent := s != nil && s.Expiry != 0
	switch {
	case open != nil && open.kind.isPersistent() && !isPersistent:
		r.fail("a connected client has no session")
	case r.cleanStart != nil && r.cleanStart.supersedes && isPersistent && s.Principal == userName(r.cleanStart.user):
		r.fail("Clean Start leaves the old session")
	}
	for _, n := range r.nodes {
		if n != r.crashed {
			r.checkOwner(n, open)
		}
	}
}

// checkOwner checks what a node holds and lists. open is the only open connection, or nil.
func (r *searchRun) checkOwner(n *searchNode, open *searchConn) {
	isOwner, ch := open != nil && open.node == n.name, n.chain()
	switch owner := r.stored.head.owner; {
	case open == nil && owner != 0:
		r.fail("the client is listed as connected after it has gone")
	case isOwner && (owner != n.c.nodeID(searchQueue) || ch == nil || ch.role != roleOwner):
		r.fail("a node serves a client that it does not own")
	case len(n.changes) > 0:
		r.fail("a change is never completed")
	case !isOwner && ch != nil:
		r.fail("a chain is left")
	case !isOwner && n.manager.Connected() > 0:
		r.fail("a node still holds the ID of a client that has gone")
	}
}
