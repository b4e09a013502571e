package index

import (
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Step tells a reader which offsets to read in order to advance from its current offset to End.
type Step struct {
	Kind   Kind
	End    int64
	Ranges []Range // the ranges to read, in order; the reader must not modify them
}

// Kind describes how a Step was determined.
type Kind uint8

// The kinds of steps. Only an Exact step can skip offsets.
const (
	// Exact means that Ranges covers exactly the matching messages.
	Exact Kind = iota
	// Scan means that the index cannot help, so the reader has to read every offset.
	Scan
	// Gap means that the offsets are not indexed yet. The reader should call Await, unless it can
	// scan them cheaply.
	Gap
)

// ScanStep returns a step that reads all offsets in [from, end).
func ScanStep(from, end int64) Step { return Step{Scan, end, []Range{{from, end}}} }

// plans is the state that is attached to a store.Query. It has one plan per index, because a reader
// may use more than one.
type plans struct {
	// mu is held during lookups, which read files. Only the goroutines of one reader contend for
	// it.
	mu  sync.Mutex
	all map[*Index]*plan
}

// plan holds the compiled filters of a query, and the results of recent lookups.
type plan struct {
	filters    [][]clause
	selectsAll bool

	found    map[store.Queue]found
	mustScan map[store.Queue]bool    // a backfill failed, so the reader must scan to get the error
	heads    map[headsKey][]listHead // cache that lets the queues of a topic share one lookup
	matches  map[matchKey]bool

	retirements int64 // Index.retirements when heads was last cleared
}

// limit returns the maximum number of ranges per lookup, which also bounds the caches. A lookup
// costs a few reads per filter, so the limit grows with the number of filters.
func (p *plan) limit() int { return 64 + 2*len(p.filters) }

// matchKey identifies a filter, by the address of its clauses, and a topic.
type matchKey struct {
	filter *clause
	topic  term
}

type headsKey struct {
	run  *run
	term term
}

// found is the result of a lookup. It never goes stale, because existing log records do not change.
type found struct {
	Range
	ranges []Range
}

// lockPlan returns the plan of query. The caller must unlock the mutex.
func (x *Index) lockPlan(query *store.Query) (*plan, *sync.Mutex) {
	state := query.State(func() any { return &plans{all: map[*Index]*plan{}} }).(*plans)
	state.mu.Lock()
	if p := state.all[x]; p != nil {
		return p, &state.mu
	}
	p := &plan{
		found: map[store.Queue]found{}, mustScan: map[store.Queue]bool{}, heads: map[headsKey][]listHead{}, matches: map[matchKey]bool{},
	}
	filters := slices.Clip(query.Filters)
	for _, filter := range query.Filters {
		if x.opts.HasAddresses && store.EndsInSlash(filter) {
			filters = append(filters, filter[:len(filter)-1])
		}
	}
	for _, filter := range filters {
		var clauses []clause
		for _, t := range x.hasher.filterTerms(filter) {
			clauses = append(clauses, clause{term: t})
		}
		p.filters = append(p.filters, clauses)
		p.selectsAll = p.selectsAll || len(clauses) == 0
	}
	state.all[x] = p
	return p, &state.mu
}

// Find returns the next step for a reader that wants the offsets in [from, end). The range must not
// be empty. A nil query matches every message. The step's End is in (from, end].
func (x *Index) Find(q store.Queue, from, end int64, query *store.Query) Step {
	if x == nil || query == nil {
		return ScanStep(from, end)
	}
	p, mu := x.lockPlan(query)
	defer mu.Unlock()
	if p.selectsAll {
		return ScanStep(from, end)
	}
	// The cache of a reader that lives for months would otherwise fill up with deleted runs.
	if n := x.retirements.Load(); n != p.retirements {
		p.retirements = n
		clear(p.heads)
	}
	f := p.found[q]
	if from < f.From || from >= f.To {
		var gapEnd int64
		f, gapEnd = x.lookUp(p, q, from, end)
		if f.To == from {
			return x.stepOverGap(p, q, Range{from, min(gapEnd, end)})
		}
		p.found[q] = f
	}
	return Step{Exact, min(f.To, end), clip(f.ranges, Range{from, end})}
}

func (x *Index) stepOverGap(p *plan, q store.Queue, gap Range) Step {
	x.mu.Lock()
	floor := x.floors[q]
	x.mu.Unlock()
	step := ScanStep(gap.From, gap.To)
	switch {
	case gap.From < floor:
		return ScanStep(gap.From, min(gap.To, floor))
	case p.mustScan[q]:
		delete(p.mustScan, q)
	case !x.closed.Load():
		step.Kind = Gap
	}
	return step
}

// clip returns the parts of ranges that are within bounds.
func clip(ranges []Range, bounds Range) []Range {
	ranges = ranges[sort.Search(len(ranges), func(i int) bool { return ranges[i].To > bounds.From }):]
	ranges = ranges[:sort.Search(len(ranges), func(i int) bool { return ranges[i].From >= bounds.To })]
	if n := len(ranges); n > 0 && (ranges[0].From < bounds.From || ranges[n-1].To > bounds.To) {
		ranges = slices.Clone(ranges)
		ranges[0].From = max(ranges[0].From, bounds.From)
		ranges[n-1].To = min(ranges[n-1].To, bounds.To)
	}
	return ranges
}

// lookUp searches one span after another until it has enough ranges, or reaches a gap or the end
// offset. If it stops at a gap, it also returns the offset at which that gap ends.
func (x *Index) lookUp(p *plan, q store.Queue, from, end int64) (f found, gapEnd int64) {
	s := newSearch(p)
	defer s.release()
	f.Range = Range{from, from}
	for f.To < end && len(f.ranges) < s.limit {
		x.mu.Lock()
		sp := x.covered.after(q, f.To)
		if sp == nil || sp.From > f.To {
			gapEnd = math.MaxInt64
			if sp != nil {
				gapEnd = sp.From
			}
			x.mu.Unlock()
			return f, gapEnd
		}
		to := sp.To
		var err error
		if sp.run == nil {
			err = s.searchSpan(sp, &f)
		} else {
			sp.run.users++
			x.mu.Unlock()
			err = s.searchSpan(sp, &f)
			x.mu.Lock()
			x.releaseLocked(sp.run)
		}
		x.unlock()
		if !x.dropIfDamaged(err) && f.To < to {
			break
		}
	}
	return f, 0
}
