package sessionlog

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// simGroups is the number of shared subscription groups.
const simGroups = 4

// simShare models the session layer's state for one group on one node.
type simShare struct {
	group   int
	members int
	known   store.Share // the last result of Core.Share
	at      int64       // the position of the node's units
	report  *store.ShareReport
	pending bool
}

func isShare(key string) bool {
	_, ok := shareFilter(key)
	return ok
}

func simFilter(group int) string { return fmt.Sprint("$share/g/", group) }

// onReported is the completion of a report.
func (n *simNode) onReported(sh *simShare, by *Core, err error) {
	if !n.up || n.c != by {
		return // the process has ended
	}
	if !sh.pending {
		n.s.failf("node %d: a report completed twice", n.slot)
	}
	sh.pending = false
	if err == nil {
		sh.report = nil
	} else if !errors.Is(err, store.ErrTakenOver) && !errors.Is(err, store.ErrUnavailable) {
		n.s.failf("node %d: a report failed: %v", n.slot, err)
	}
}

// share makes a random node change and report its state in a random group.
func (s *sim) share() {
	n := s.node()
	if !n.awake() {
		return
	}
	group := s.rng.IntN(simGroups)
	sh := &n.shares[group]
	sh.group = group
	switch s.rng.IntN(4) {
	case 0:
		sh.members = s.rng.IntN(3)
	case 1:
		sh.at += s.rng.Int64N(50)
	}
	s.reportShare(n, sh)
}

// reportShare makes a node read its state in a group and send a report. It returns false if the
// group is stable, so that the report contains nothing new.
func (s *sim) reportShare(n *simNode, sh *simShare) bool {
	if sh.pending {
		return true
	}
	filter := simFilter(sh.group)
	known, err := n.c.Share(filter, sh.known.Version)
	if err != nil {
		return true // the queue is being read
	}
	if known == nil {
		known = new(store.Share)
	}
	s.checkShare(n, known)
	sh.known = *known
	if n.is05 && known.Generation != 0 && !known.Unsettled {
		known = s.partOf05(n, filter)
	}
	if sh.report == nil {
		sh.report = &store.ShareReport{
			Filter: filter, Start: []store.Position{{Queue: 1, Offset: sh.at}}, Generation: known.Generation,
			Seen: known.Version, Members: sh.members,
			Units: known.Mine, Cursor: []store.Position{{Queue: 1, Offset: sh.at}}, Give: known.Give, Take: known.Take,
		}
		if sh.members == 0 {
			sh.report.Give, sh.report.Take = known.Mine, 0
		} else if s.rng.IntN(2) == 0 {
			sh.report.Outstanding = []store.Position{{Queue: 1, Offset: sh.at}}
		}
	}
	unstable := known.Generation != 0 && (known.Members != sh.members || known.Give|known.Take != 0)
	sh.pending = true
	by := n.c
	by.Report(sh.report, store.ErrorFunc(func(err error) { n.onReported(sh, by, err) }), 0)
	return unstable
}

// checkShare checks that a node is asked to give up only units that it holds, and to take only
// units that it does not hold.
func (s *sim) checkShare(n *simNode, sh *store.Share) {
	if sh.Give&^sh.Mine != 0 || sh.Take&sh.Mine != 0 {
		s.failf("node %d holds units %016b, but is asked to give %016b and take %016b", n.slot, sh.Mine, sh.Give, sh.Take)
	}
}

// partOf05 returns the assignment that version 0.5 computes, regardless of any heartbeats.
func (s *sim) partOf05(n *simNode, filter string) *store.Share {
	q := n.c.queueOf(shareName(filter))
	group, err := shareOf(n.c.db, q, filter)
	s.must(err)
	return group.part(n.c.nodeID(q), filter, 0, false)
}

// checkUnitsAssigned checks that, without faults, each unit of every group with members ends up
// with exactly one holder, and that the units are spread evenly unless an old node is running.
func (s *sim) checkUnitsAssigned() {
	rounds := 0
	for unstable, quiet := true, 0; quiet < 3; {
		quiet++
		if unstable {
			quiet = 0
		}
		unstable = false
		for _, n := range s.nodes {
			for g := range simGroups {
				n.shares[g].group = g
				unstable = s.reportShare(n, &n.shares[g]) || unstable
			}
		}
		s.calm(1100*time.Millisecond, true)
		rounds++
		if rounds > 50 {
			s.failf("the assignment of units did not stabilize")
		}
	}
	mixed := slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.legacy || n.is05 })
	for g := range simGroups {
		var parts []*store.Share
		members, held := 0, store.Units(0)
		for _, n := range s.nodes {
			sh, err := n.c.Share(simFilter(g), 0)
			if err != nil {
				s.failf("group %d: %v", g, err)
			}
			if sh == nil {
				continue
			}
			members += n.shares[g].members
			if held&sh.Mine != 0 {
				s.failf("group %d: two nodes hold units %016b", g, held&sh.Mine)
			}
			if sh.Mine != 0 && n.shares[g].members == 0 {
				s.failf("group %d: node %d holds units %016b but has no members", g, n.slot, sh.Mine)
			}
			held |= sh.Mine
			parts = append(parts, sh)
		}
		if members > 0 && held != store.AllUnits {
			s.failf("group %d: only units %016b have a holder", g, held)
		}
		if err := checkEven(parts); err != nil && !mixed {
			s.failf("group %d: %v", g, err)
		}
	}
}

// sameShares checks that two nodes which have read the same records agree about all groups.
func (s *sim) sameShares(n, m *simNode, q int) {
	for g := range simGroups {
		key := shareName(simFilter(g))
		if n.c.queueOf(key) != q {
			continue
		}
		s.sameRecord(n, m, key)
		a, b := s.shareOf(n, g, q), s.shareOf(m, g, q)
		if a != b {
			s.failf("nodes %d and %d have both read queue %d up to %d, but disagree about %q:\n%s\n%s",
				m.slot, n.slot, q, n.seen[q], key, b, a)
		}
	}
}

func (s *sim) shareOf(n *simNode, g, q int) string {
	sh, err := shareOf(n.c.db, q, simFilter(g))
	if err != nil {
		s.failf("%v", err)
	}
	if sh == nil {
		return "no group"
	}
	h, err := n.c.headOf(shareName(simFilter(g)))
	if err != nil {
		s.failf("%v", err)
	}
	return fmt.Sprintf("%d %+v", h.last, *sh)
}
