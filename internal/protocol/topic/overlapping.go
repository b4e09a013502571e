package topic

import (
	"slices"
	"sort"
	"strings"
)

// maxSearchSteps bounds the work of FindOverlapping. It is enough to follow the deepest filter to
// its end. No index avoids such a bound, because each a/N/+ overlaps each a/+/M.
const maxSearchSteps = 256

// FindOverlapping returns the indexes of the filters that overlap the given one, in a sorted list
// of n distinct filters. It gives up, and returns false, if wildcards lead to too many candidates.
func FindOverlapping(filter string, n int, filterAt func(i int) string) (found []int, complete bool) {
	s := overlapSearch{filter: filter, filterAt: filterAt}
	s.visit(0, n, 0, 0)
	if s.steps > maxSearchSteps {
		return nil, false
	}
	return slices.DeleteFunc(s.candidates, func(i int) bool { return !Overlaps(filter, filterAt(i)) }), true
}

// overlapSearch walks a sorted list like a trie, whose nodes are the ranges with a common prefix.
type overlapSearch struct {
	filter     string
	filterAt   func(int) string
	candidates []int
	steps      int
}

// visit searches the filters in the range [from, to). Their first prefix bytes are the same, and
// overlap the levels of s.filter before pos.
func (s *overlapSearch) visit(from, to, prefix, pos int) {
	s.steps++
	if s.steps > maxSearchSteps {
		return
	}
	if to-from == 1 {
		s.candidates = append(s.candidates, from)
		return
	}

	own, next := "", pos
	edges := []string{"#"} // a/# also matches a
	if pos <= len(s.filter) {
		own, next = level(s.filter, pos)
		edges = []string{"#", "+", "+/", own, own + "/"}
	}
	if own == "#" { // it stands for all further levels too
		next = pos
	}
	follow := func(first int, edge string) (end int) {
		end = first + 1
		if end < to && s.edgeAt(end, prefix) == edge {
			end += sort.Search(to-end, func(i int) bool { return s.edgeAt(first+1+i, prefix) > edge })
		}
		s.visit(first, end, prefix+len(edge), next)
		return end
	}

	if own == "#" || own == "+" {
		for from < to && s.steps <= maxSearchSteps {
			from = follow(from, s.edgeAt(from, prefix))
		}
		return
	}
	for _, edge := range edges {
		first := from + sort.Search(to-from, func(i int) bool { return s.edgeAt(from+i, prefix) >= edge })
		if first < to && s.edgeAt(first, prefix) == edge {
			follow(first, edge)
		}
	}
}

// edgeAt returns the level of filter i that begins at pos, with its slash unless it is the last.
// The slash gives the edges the order of their filters, as in "a", "a-b" and "a/b".
func (s *overlapSearch) edgeAt(i, pos int) string {
	rest := s.filterAt(i)[pos:]
	if slash := strings.IndexByte(rest, '/'); slash >= 0 {
		return rest[:slash+1]
	}
	return rest
}
