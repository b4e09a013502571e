package sessionlog

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func countUnits(us store.Units) int { return bits.OnesCount16(uint16(us)) }

// checkEven returns an error if a node could spare a unit and still have more units per member than
// another node, or if a node is idle while one with fewer members is not.
func checkEven(parts []*store.Share) error {
	for _, a := range parts {
		for _, b := range parts {
			more, fewer := countUnits(a.Mine), countUnits(b.Mine)
			if (more-1)*b.Members > fewer*a.Members || (more > 0 && fewer == 0 && a.Members < b.Members) {
				return fmt.Errorf("a node with %d members holds %d units, and one with %d holds %d", a.Members, more, b.Members, fewer)
			}
		}
	}
	return nil
}

// racingGroup is a group whose nodes each have one report in flight. The reports are applied in
// random order, so they are often based on an outdated state.
type racingGroup struct {
	share
	t      *testing.T
	rng    *rand.Rand
	filter string
	ids    []uint64
}

func newRacingGroup(t *testing.T, rng *rand.Rand, filter string, nodes int) *racingGroup {
	g := &racingGroup{t: t, rng: rng, filter: filter}
	for i := range nodes {
		g.ids = append(g.ids, uint64(i+1))
	}
	return g
}

func (g *racingGroup) setMembers(node, members int) {
	g.report(g.ids[node], &store.ShareReport{Members: members}, 0)
}

// rebalance runs until no node has anything to report. It returns the resulting assignments and
// the number of times that a unit was released.
func (g *racingGroup) rebalance(supported bool) (parts []*store.Share, moves int) {
	g.t.Helper()
	parts = make([]*store.Share, len(g.ids))
	for range 1000 {
		var inFlight []int
		for i, id := range g.ids {
			if parts[i] == nil || parts[i].Give|parts[i].Take == 0 {
				parts[i] = g.part(id, g.filter, 0, supported)
			}
			if parts[i].Give|parts[i].Take != 0 {
				inFlight = append(inFlight, i)
			}
		}
		if len(inFlight) == 0 {
			if len(g.nodes) > 0 && g.unitsOf(0) != 0 {
				g.t.Fatalf("no node takes the units %016b", g.unitsOf(0))
			}
			return parts, moves
		}

		i := inFlight[g.rng.IntN(len(inFlight))]
		sh := parts[i]
		g.report(g.ids[i], &store.ShareReport{Members: sh.Members, Units: sh.Mine, Give: sh.Give, Take: sh.Take}, 0)
		parts[i], moves = nil, moves+countUnits(sh.Give)
	}
	g.t.Fatal("the assignment of units did not stabilize")
	return nil, 0
}

// When one of M members joins or leaves, at most 16/M units move, rounded up. All of them move to
// or from that member's node, and the result is even.
func TestFewUnitsMove(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for round := range testutil.Size(t, 100, 2000) {
		members, total := make([]int, 1+round%24), 0
		g := newRacingGroup(t, rng, fmt.Sprint(jobs, round), len(members))
		for i := range members {
			members[i] = rng.IntN([]int{1, 2, 4, 10, 100}[round%5])
			total += members[i]
			g.setMembers(i, members[i])
		}
		before, _ := g.rebalance(true)

		for range 30 {
			i, change := rng.IntN(len(members)), 1
			if members[i] > 0 && rng.IntN(2) == 0 {
				change = -1
			}
			including := max(total, total+change)
			members[i], total = members[i]+change, total+change
			g.setMembers(i, members[i])

			after, moves := g.rebalance(true)
			needed := change * (countUnits(after[i].Mine) - countUnits(before[i].Mine))
			if limit := (store.ShareUnits + including - 1) / including; moves > min(needed, limit) {
				t.Fatalf("members %v after %+d on node %d: %d units moved; %d had to, and %d may", members, change, i, moves, needed, limit)
			}
			check(t, checkEven(after))
			before = after
		}
	}
}

// A change of the rule releases only units that end up on another node, and each of them once.
func TestUnitsMoveOncePerRuleChange(t *testing.T) {
	rng := rand.New(rand.NewPCG(testutil.Seed(t), 0))
	for nodes := 2; nodes <= 20; nodes++ {
		g := newRacingGroup(t, rng, jobs, nodes)
		for i := range nodes {
			g.setMembers(i, rng.IntN(4))
		}
		before, _ := g.rebalance(false)

		for _, supported := range []bool{true, false} {
			after, moves := g.rebalance(supported)
			for i := range after {
				moves -= countUnits(before[i].Mine &^ after[i].Mine)
			}
			if moves != 0 {
				t.Errorf("%d nodes, quotas %v: %d needless moves", nodes, supported, moves)
			}
			before = after
		}
	}
}

// If the units cannot be divided equally, different groups favor different nodes.
func TestLeftoverUnitsAreSpread(t *testing.T) {
	const groups = 100
	for _, nodes := range []int{6, 12, 15, 20} {
		units := make([]int, nodes)
		for k := range groups {
			g := newRacingGroup(t, nil, fmt.Sprint(jobs, k), nodes)
			for i := range nodes {
				g.setMembers(i, 1)
			}
			for i, id := range g.ids {
				units[i] += countUnits(g.assignedUnits(id, g.filter, true))
			}
		}
		if even := groups * store.ShareUnits / nodes; slices.Min(units) < even*85/100 || slices.Max(units) > even*115/100 {
			t.Errorf("the nodes hold %v units of %d groups, want about %d each", units, groups, even)
		}
	}
}

// Beside version 0.5, both kinds of groups are assigned exactly as that version assigns them. Its
// code computed the checksum, so never update it.
func TestAssignmentMatchesRelease(t *testing.T) {
	rng, text := rand.NewPCG(1, 2), []byte(nil)
	for round := range uint64(200) {
		s, nodes := new(share), 1+round%19
		for id := range nodes {
			s.nodes = append(s.nodes, shareNode{id: id + 1, members: int64(rng.Uint64() % []uint64{2, 4, 80}[round%3])})
		}
		for u := range s.units {
			s.units[u].holder = rng.Uint64() % (nodes + 2) * (rng.Uint64() % 2)
		}
		if round%2 == 0 {
			s.order = shareOrder{active: true, wantedBy: []uint64{1}}
		}
		for id := range nodes + 1 {
			sh := s.part(id+1, jobs, 0, false)
			text = fmt.Appendln(text, sh.Give, sh.Take)
		}
	}
	if sum := xxhash.Sum64(text); sum != 0xe026301d70bec3bf {
		t.Errorf("the checksum of the assignments is %#x", sum)
	}
}

// A group uses the hash from the first heartbeat of a 0.5 node until its fence, even if that node
// has no members. Neither record changes the group, but both notify its nodes.
func TestQuotasWaitForAllNodes(t *testing.T) {
	w := newWorld(t, 4)
	ss := w.sharers(t, 1, 1, 1, 1)
	expect := func(when string, wantNotified, wantEven bool) {
		t.Helper()
		for i, s := range ss {
			if notified := s.n.shared > 0; notified != wantNotified {
				t.Fatalf("%s: node %d was notified: %v", when, i, notified)
			}
		}
		w.rebalance(t, ss...)

		var parts []*store.Share
		var held store.Units
		for _, s := range ss {
			parts, held, s.n.shared = append(parts, s.part(t)), held|s.units, 0
		}
		if err := checkEven(parts); (err == nil) != wantEven || held != store.AllUnits {
			t.Fatalf("%s: the units %016b have a holder; imbalance: %v", when, held, err)
		}
	}
	expect("at first", true, true)

	w.start(vfs.NewMem())
	w.tick()
	expect("beside another current node", false, true)

	old := w.start(vfs.NewMem())
	old.is05 = true
	w.tick()
	expect("beside 0.5", true, false)

	old.stop(t)
	for range 10 {
		w.tick()
	}
	expect("after 0.5 has crashed", true, true)
}
