//go:build !race

package sessionlog

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The search runs two nodes, each with a real session.Manager and Core, through every order of
// steps within a bound. docs/design/session-log.md describes the steps and the checks.
//
// A goroutine cannot be copied, so the search returns to a state by repeating the steps that led
// there, with a new client ID. It stops at a state that it has already seen (search_state_test.go).

// searchCost counts the steps that a bound limits.
type searchCost struct{ connections, delays, events uint8 }

func (c searchCost) plus(d searchCost) searchCost {
	return searchCost{c.connections + d.connections, c.delays + d.delays, c.events + d.events}
}

func (c searchCost) isWithin(bound searchCost) bool {
	return c.connections <= bound.connections && c.delays <= bound.delays && c.events <= bound.events
}

func (c searchCost) sum() int { return int(c.connections + c.delays + c.events) }

// searchBound says which cases a search covers.
type searchBound struct {
	searchCost
	users string // their initials
	kinds string // the letters of the connKind values
}

const boundFormat = "connections=%d,users=%s,delays=%d,events=%d,kinds=%s"

func (b searchBound) String() string {
	return fmt.Sprintf(boundFormat, b.connections, b.users, b.delays, b.events, b.kinds)
}

var chosenBound = flag.String("search.bound", "", "run TestOwnershipSearch with this bound, written like the name of a subtest")

// searchBounds returns the bounds for this suite.
func searchBounds(t *testing.T) []searchBound {
	if *chosenBound != "" {
		var b searchBound
		spaced := strings.NewReplacer(",", " ") // %s reads up to a space
		_, err := fmt.Sscanf(spaced.Replace(*chosenBound), spaced.Replace(boundFormat),
			&b.connections, &b.users, &b.delays, &b.events, &b.kinds)
		check(t, err)
		return []searchBound{b}
	}
	if !testutil.Long {
		return []searchBound{
			{searchCost{connections: 3, delays: 1}, "ab", "p"},
			{searchCost{connections: 2, delays: 1}, "ab", "cCp"},
			{searchCost{connections: 3, delays: 1}, "a", "c"},
			{searchCost{connections: 2, events: 1}, "ab", "cCp"},
			{searchCost{connections: 2, delays: 1}, "ah", "cp"},
			{searchCost{connections: 2, events: 1}, "ah", "P"},
		}
	}
	return []searchBound{
		{searchCost{connections: 4, delays: 1}, "ab", "cCp"},
		{searchCost{connections: 3, delays: 1, events: 1}, "ab", "cCp"},
		{searchCost{connections: 3, delays: 2}, "a", "cP"},
		{searchCost{connections: 4, events: 1}, "ab", "cCpP"},
		{searchCost{connections: 3}, "ah", "cCpP"},
		{searchCost{connections: 2, delays: 1}, "ah", "cCpP"},
		{searchCost{connections: 2, delays: 1, events: 1}, "ah", "cP"},
	}
}

func TestOwnershipSearch(t *testing.T) {
	for _, bound := range searchBounds(t) {
		t.Run(bound.String(), func(t *testing.T) {
			t.Parallel()
			s := newSearch(t, bound)
			for s.hasWork() {
				synctest.Test(t, s.exploreSome)
			}

			t.Logf("%d states in %d runs, %d of which reached the final checks", len(s.seen), s.runs, s.finished)
			if s.finished == 0 {
				t.Error("no run reached the final checks")
			}
		})
	}
}

// search explores the states within a bound.
type search struct {
	t     *testing.T
	bound searchBound
	// work holds the branches that remain, by the sum of their cost. The cheapest come first, so a
	// finding is as short as possible, and few states are reached again with more of the bound
	// left.
	work [][]searchBranch
	seen map[stateHash][]searchCost

	runs, finished int
	findings       map[string]bool // only the first run with each finding is reported
}

// searchBranch is a step that has not been tried yet, and the way to it.
type searchBranch struct {
	path []searchStep
	from stateHash // the state at the end of path
	step searchStep
}

func newSearch(t *testing.T, bound searchBound) *search {
	s := &search{
		t: t, bound: bound, work: make([][]searchBranch, bound.sum()+1),
		seen: map[stateHash][]searchCost{}, findings: map[string]bool{},
	}
	// The nodes are interchangeable, and so are alice and bob.
	for _, user := range strings.ReplaceAll(bound.users, "b", "") {
		for _, kind := range []connKind(bound.kinds) {
			s.work[1] = append(s.work[1], searchBranch{step: searchStep{do: doConnect, user: userOf(user), kind: kind}})
		}
	}
	return s
}

func (s *search) hasWork() bool {
	return slices.ContainsFunc(s.work, func(list []searchBranch) bool { return len(list) > 0 })
}

func (s *search) takeBranch() searchBranch {
	list := &s.work[slices.IndexFunc(s.work, func(list []searchBranch) bool { return len(list) > 0 })]
	b := (*list)[len(*list)-1]
	*list = (*list)[:len(*list)-1]
	return b
}

// runsPerCluster is a compromise, because starting nodes is slow, and so are large views.
const runsPerCluster = 200

// exploreSome starts a cluster and follows some branches on it.
func (s *search) exploreSome(t *testing.T) {
	cluster := newSearchCluster(t)
	defer cluster.close()

	for i := 0; i < runsPerCluster && s.hasWork(); i++ {
		r := cluster.newRun()
		s.runs++
		s.follow(r, s.takeBranch())
		r.windDown()
		if r.failure == "" {
			continue
		}

		if !s.findings[r.failure] {
			s.findings[r.failure] = true
			s.t.Errorf("%s:\n%s", r.failure, strings.Join(r.formatTrace(), "\n"))
		}
		return // the nodes may be broken
	}
}

// follow takes a branch, and continues until it reaches a known state. It leaves the steps that it
// passes by for later runs.
func (s *search) follow(r *searchRun, b searchBranch) {
	for _, step := range b.path {
		r.take(step)
	}
	if len(b.path) > 0 && r.hashState() != b.from {
		r.fail("the same steps led to another state, so the search is incomplete")
	}

	for step, more := b.step, true; more && r.failure == ""; {
		r.take(step)
		if step.do == doFinish {
			s.finished++
			return
		}
		state := r.hashState()
		if r.failure != "" || !s.visit(state, r.cost) {
			return
		}

		more = false
		for _, next := range r.listSteps(s.bound) {
			switch cost := r.cost.plus(r.costOf(next)); {
			case !cost.isWithin(s.bound.searchCost):
			case cost == r.cost && !more:
				step, more = next, true
			default:
				s.work[cost.sum()] = append(s.work[cost.sum()], searchBranch{slices.Clip(r.path), state, next})
			}
		}
	}
}

// visit reports whether a state is new, or has been reached only with less of the bound left.
func (s *search) visit(state stateHash, cost searchCost) bool {
	if slices.ContainsFunc(s.seen[state], func(earlier searchCost) bool { return earlier.isWithin(cost) }) {
		return false
	}
	s.seen[state] = append(s.seen[state], cost)
	return true
}
