package sessionlog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// heal stops injecting faults for a while and checks that the cluster recovers.
func (s *sim) heal() {
	s.note(stepHeal, -1, 0, "")
	ended := s.endedWills()
	s.resumeAll()
	s.calm(19*time.Second, true)
	s.checkAllPublished(ended)
	s.calmed = true
	defer func() { s.calmed = false }()
	s.checkQuiescent()
	for _, c := range s.clients {
		s.clearAll(c)
	}
	s.calm(2*time.Second, true)
	s.checkAllConnect()
	s.checkUnitsAssigned()
	s.checkCheckpointsAdvance()
	s.checkAgreement()
	s.checkFreshNode()
	switch s.rng.IntN(4) {
	case 0, 1:
		s.expireAll()
	case 2:
		s.runPastRetention()
	case 3:
		s.fillDisk()
	}
	s.count.healed++
}

// resumeAll ends the faults of all nodes, and waits until they are serving.
func (s *sim) resumeAll() {
	for _, n := range s.nodes {
		n.pause(0)
		n.unreachable = [simQueues]bool{}
		if n.up && n.stopping {
			s.leave(n)
		}
		if !n.up {
			s.start(n, n.fs, 1)
		}
	}
	s.calm(time.Second, true)
	s.awaitServing()
}

// calm runs the cluster for the duration d without faults or delays. It closes the connections that
// were taken over and, if closeUnused is true, those that no device uses.
func (s *sim) calm(d time.Duration, closeUnused bool) {
	for i, end := 0, s.now.Add(d); s.now.Before(end); i++ {
		s.now = s.now.Add(100 * time.Millisecond)
		for _, n := range s.nodes {
			n.c.Tick()
		}
		s.drain()
		for _, n := range s.nodes {
			for _, conn := range n.conns {
				if conn != nil && conn.state == simLive && (conn.taken || (closeUnused && conn.client.conn != conn)) {
					s.finish(conn, s.oneIn(2))
				}
			}
		}
		s.drain()
		if i%5 == 0 {
			s.sendAllWills()
		}
	}
}

// clearAll ends all of a client's connections.
func (s *sim) clearAll(c *simClient) {
	for _, n := range s.nodes {
		if conn := n.conns[c.i]; conn != nil && conn.state == simLive {
			s.finish(conn, s.oneIn(2))
		}
	}
}

// checkQuiescent checks that every callback has completed, and that a node serves a client if and
// only if it owns the client ID.
func (s *sim) checkQuiescent() {
	for _, c := range s.clients {
		var live *simConn
		for _, n := range s.nodes {
			conn := n.conns[c.i]
			if conn == nil {
				continue
			}
			if conn.state != simLive || conn.pending > 0 || conn.rejected {
				s.failf("%s: node %d is still waiting for a callback: state %d, %d pending changes, rejected %v; %s",
					c.name, n.slot, conn.state, conn.pending, conn.rejected, n.describeChain(c))
			}
			if live != nil {
				s.failf("%s: nodes %d and %d both serve the client", c.name, live.n.slot, n.slot)
			}
			live = conn
		}
		h, err := s.nodes[0].c.headOf(c.name)
		if err != nil {
			s.failf("%v", err)
		}
		switch {
		case live == nil && h.owner != 0:
			s.failf("%s: node ID %d owns the client but has no connection; %s", c.name, h.owner, s.describeOwner(h.owner, c))
		case live != nil && h.owner != live.n.c.local[c.q].nodeID:
			s.failf("%s: node %d (ID %d) serves the client, but ID %d owns it; %s",
				c.name, live.n.slot, live.n.c.local[c.q].nodeID, h.owner, live.n.describeChain(c))
		}
	}
}

// describeChain describes a node's chain for a client, for failure messages.
func (n *simNode) describeChain(c *simClient) string {
	ch := n.c.chains[c.name]
	if ch == nil {
		return "no chain"
	}
	return fmt.Sprintf("role %d, %d changes queued, in flight %+v, final %v, head %+v, ready %v",
		ch.role, len(ch.queued), ch.inFlight, ch.final != nil, ch.head, n.c.local[c.q].ready)
}

// describeOwner describes the node with the given ID and its chain for a client.
func (s *sim) describeOwner(id uint64, c *simClient) string {
	for _, n := range s.nodes {
		if n.c.local[c.q].nodeID == id {
			return fmt.Sprintf("the ID belongs to node %d: %s", n.slot, n.describeChain(c))
		}
	}
	p := s.nodes[0].c.queues[c.q].peers[id]
	return fmt.Sprintf("the ID belongs to no running node: %+v", p)
}

// checkAllConnect checks that every client can connect within about twice the handoff timeout.
func (s *sim) checkAllConnect() {
	otherPrincipal, clean, announce := s.odds.otherPrincipal, s.odds.clean, s.odds.announce
	s.odds.otherPrincipal, s.odds.clean, s.odds.announce = 0, 0, 0
	for range 2 { // first with an unowned client ID, then with one that another node owns
		for _, c := range s.clients {
			n := s.node()
			if c.conn != nil && c.conn.n == n {
				continue
			}
			if n.conns[c.i] != nil {
				s.failf("%s: node %d has a connection that never ends", c.name, n.slot)
			}
			s.connect(c, n)
		}
		s.drain()
		for _, c := range s.clients { // retry, because the device may have used the wrong principal
			if c.conn == nil {
				s.connect(c, s.node())
			}
		}
		s.calm(2500*time.Millisecond, true)
		for _, c := range s.clients {
			if c.conn == nil || c.conn.state != simLive {
				var all string
				for _, n := range s.nodes {
					all += fmt.Sprintf("\nnode %d: %s", n.slot, n.describeChain(c))
				}
				s.failf("%s: the client cannot connect (%+v)%s", c.name, c.conn, all)
			}
		}
		s.checkQuiescent()
	}
	s.odds.otherPrincipal, s.odds.clean, s.odds.announce = otherPrincipal, clean, announce
}

// expireAll checks that sessions are removed when they expire.
func (s *sim) expireAll() {
	for _, c := range s.clients {
		s.clearAll(c)
	}
	s.calm(time.Second, true)
	for range 4 {
		s.calm(5*time.Second, true)
		s.now = s.now.Add(100 * time.Second)
		s.calm(5*time.Second, true) // the clock jump may get nodes fenced
		for range simClients {
			for _, n := range s.nodes {
				n.expire()
			}
			s.drain()
		}
	}
	for _, c := range s.clients {
		sess, err := s.nodes[0].c.Load(c.name)
		if err != nil {
			s.failf("%v", err)
		}
		if sess != nil && c.expiry() >= 0 {
			s.failf("%s: no node removed the expired session: %+v", c.name, sess)
		}
	}
	s.checkAgreement()
}

// runPastRetention runs without faults for longer than the retention time, so that old records are
// rewritten and trimmed.
func (s *sim) runPastRetention() {
	for range 6 {
		for end := s.now.Add(simRetention / 5); s.now.Before(end); s.now = s.now.Add(4 * time.Second) {
			for _, n := range s.nodes {
				n.c.Tick()
			}
			s.drain()
		}
		s.trim()
	}
	s.checkAgreement()
	s.checkFreshNode()
}

// fillDisk simulates a full broker disk, which trims recent records. A node without a view then
// starts before the sessions have been rewritten, and must still be able to serve every client.
func (s *sim) fillDisk() {
	if s.era == simLegacy {
		return // see advanceEra
	}
	// not the first node, which checkQuiescent uses as its reference
	n := s.nodes[1+s.rng.IntN(len(s.nodes)-1)]
	s.stop(n)
	s.drain()
	s.note(stepTrim, -1, 0, "")
	s.count.dropped++
	for q := range s.log {
		qu := &s.log[q]
		// a state restored after a truncation may name a dead owner whose fence would be trimmed
		if len(qu.truncations) > 0 {
			continue
		}
		left := s.rng.IntN(len(qu.entries)+1) * s.rng.IntN(2)
		qu.drop(left)
	}
	s.start(n, vfs.NewCrashableMem(), 0)
	s.calm(2*time.Second, true)
	s.awaitServing()
	s.checkAllConnect()
	for _, n := range s.nodes {
		n.renew(0)
	}
	s.drain()
	s.checkAgreement()
	s.checkFreshNode()
}

// checkFreshNode checks that a node which starts without a view reaches the same state as the
// others.
func (s *sim) checkFreshNode() {
	n := &simNode{s: s, slot: len(s.nodes)}
	s.start(n, vfs.NewCrashableMem(), 0)
	for q := range simQueues {
		for s.read(n, q, 1<<20) {
		}
	}
	s.checkAgreementAmong(append(slices.Clone(s.nodes), n))
	s.end(n)
}

// checkAgreement checks that nodes which have read the same records have the same state.
func (s *sim) checkAgreement() { s.checkAgreementAmong(s.nodes) }

func (s *sim) checkAgreementAmong(nodes []*simNode) {
	for q := range simQueues {
		for i, n := range nodes {
			s.checkState(n, q, true)
			for _, m := range nodes[:i] {
				if s.comparable(n, q) && s.comparable(m, q) && n.seen[q] == m.seen[q] {
					s.same(n, m, q)
					break
				}
			}
		}
	}
}

func (s *sim) comparable(n *simNode, q int) bool {
	return n.up && n.compared[q] && n.begun[q]
}

func (s *sim) same(n, m *simNode, q int) {
	s.sameShares(n, m, q)
	for _, c := range s.clients {
		if c.q != q {
			continue
		}
		s.sameRecord(n, m, c.name)
		if a, b := s.describeClient(n, c), s.describeClient(m, c); a != b {
			s.failf("nodes %d and %d have both read queue %d up to %d, but disagree about %s:\n%s\n%s",
				m.slot, n.slot, q, n.seen[q], c.name, b, a)
		}
	}
}

// sameRecord checks that two nodes agree on the last accepted record of a key, even for a
// tombstone, if both know that record.
func (s *sim) sameRecord(n, m *simNode, key string) {
	a, err := n.c.headOf(key)
	b, err2 := m.c.headOf(key)
	err = errors.Join(err, err2)
	if err != nil {
		s.failf("%v", err)
	}
	if a.last != b.last && a.last != none && b.last != none {
		s.failf("nodes %d and %d disagree about the last record of %q:\n%+v\n%+v", m.slot, n.slot, key, b, a)
	}
}

// describeClient returns a node's head and session for a client, in a form that can be compared.
func (s *sim) describeClient(n *simNode, c *simClient) string {
	h, err := n.c.headOf(c.name)
	if err != nil {
		s.failf("%v", err)
	}
	if h.tombstone { // a node that has read less of the log may not have the tombstone
		h = head{last: none}
	}
	sess, err := n.c.Load(c.name)
	if err != nil {
		s.failf("%v", err)
	}
	if sess == nil {
		return fmt.Sprintf("%+v, no session", h)
	}
	var will store.Will
	if sess.Will != nil {
		will = *sess.Will
	}
	sess.Will = nil
	return fmt.Sprintf("%+v %+v %+v", h, sess, will)
}

// checkCheckpointsAdvance checks that no finished change still delays a node's checkpoint.
func (s *sim) checkCheckpointsAdvance() {
	for _, n := range s.nodes {
		for q := range simQueues {
			if pending := n.c.local[q].checkpoint.pending; n.c.pendingBytes == 0 && pending != [2]int{} {
				s.failf("node %d has no pending changes, but the checkpoint of queue %d waits for %v", n.slot, q, pending)
			}
		}
	}
}
