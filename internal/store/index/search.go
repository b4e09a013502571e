package index

import (
	"cmp"
	"slices"
	"sort"
	"sync"
)

// maxSeeks bounds the work for one filter in one lookup, because intersecting two long lists may
// yield no hits at all.
const maxSeeks = 1 << 14

// clause is one term that a filter requires.
type clause struct {
	term     term
	postings int64 // estimated length of its list in the previous span
}

// search evaluates the filters of a plan in one span at a time. It is pooled for its buffers.
type search struct {
	plan  *plan
	limit int // maximum number of ranges

	cursors [maxLevels + 1]cursor
	hits    []posting
	heads   []listHead
	data    window
}

var searches = sync.Pool{New: func() any { return new(search) }}

func newSearch(p *plan) *search {
	s := searches.Get().(*search)
	s.plan, s.limit = p, p.limit()
	return s
}

func (s *search) release() {
	s.plan, s.data.run = nil, nil
	for i := range s.cursors {
		s.cursors[i] = cursor{buffer: s.cursors[i].buffer}
	}
	searches.Put(s)
}

// searchSpan extends f with the matches in sp. It may stop before the end of sp, but always makes
// progress.
func (s *search) searchSpan(sp *span, f *found) error {
	if sp.To-sp.From > maxSpan { // such a span has no postings
		f.To = sp.To
		return nil
	}
	s.data = window{run: sp.run, buf: s.data.buf[:0]}
	s.hits = s.hits[:0]
	bounds := posting{uint32(f.To - sp.From), uint32(sp.To - sp.From)}
	for _, clauses := range s.plan.filters {
		var err error
		bounds.to, err = s.searchFilter(sp, clauses, bounds)
		if err != nil {
			return sp.run.blame(err)
		}
		if len(s.hits) > 2*s.limit {
			bounds.to = s.uniteHits(bounds.to)
		}
	}
	f.To = sp.From + int64(s.uniteHits(bounds.to))
	for _, p := range s.hits {
		f.ranges = append(f.ranges, Range{sp.From + int64(p.from), sp.From + int64(p.to)})
	}
	return nil
}

// uniteHits sorts and merges the hits, drops those at or above the end offset, and keeps at most
// s.limit of the rest. It returns the offset up to which the hits are complete.
func (s *search) uniteHits(end uint32) uint32 {
	slices.SortFunc(s.hits, func(a, b posting) int { return cmp.Compare(a.from, b.from) })
	united := s.hits[:0]
	for _, p := range s.hits {
		p.to = min(p.to, end)
		switch n := len(united); {
		case p.from >= end:
		case n > 0 && p.from <= united[n-1].to:
			united[n-1].to = max(united[n-1].to, p.to)
		case n == s.limit:
			end = p.from
		default:
			united = append(united, p)
		}
	}
	s.hits = united
	return end
}

// searchFilter finds the offsets within bounds whose messages have the terms of all the clauses,
// and adds them to s.hits. It returns the offset up to which it searched. It leaves the clauses
// sorted for the next span, with the most selective one first.
func (s *search) searchFilter(sp *span, clauses []clause, bounds posting) (end uint32, err error) {
	defer slices.SortStableFunc(clauses, func(a, b clause) int { return cmp.Compare(a.postings, b.postings) })
	end, narrow, err := s.intersect(sp, clauses, bounds, len(clauses) > 1)
	if narrow != nil {
		return s.readTopics(sp, clauses, narrow, bounds)
	}
	return end, err
}

// intersect implements searchFilter by intersecting posting lists. It opens a list only after an
// offset has matched all earlier lists, so a filter that matches nothing in the span usually costs
// one lookup.
//
// If mayYield is set, intersect gives up when it opens a list with many postings but few distinct
// topics (see isNarrow). It then returns that list without having added any hits, so that the
// caller can use readTopics instead.
func (s *search) intersect(sp *span, clauses []clause, bounds posting, mayYield bool) (end uint32, narrow *listHead, err error) {
	// This is a leapfrog join of ranges. All offsets of the candidate are in the lists before list
	// i, and every match below the candidate is in s.hits, so the search can stop at any point.
	candidate := bounds
	opened, earlierHits := 0, len(s.hits)
	for i, seeks := 0, 0; candidate.from < bounds.to; seeks++ {
		if seeks > maxSeeks || len(s.hits)-earlierHits == s.limit {
			return candidate.from, nil, nil
		}

		// A hit needs all lists to be open, so there is none yet when a narrow list turns up.
		c := &s.cursors[i]
		if i == opened {
			clauses[i].postings, err = s.open(c, sp, clauses[i].term)
			if err != nil {
				return 0, nil, err
			}
			opened++
			if mayYield && c.head != nil && c.head.isNarrow() {
				return 0, c.head, nil
			}
		}

		p, ok, err := c.seek(candidate.from, &s.data)
		if err != nil || !ok { // Once one list has ended, nothing further can match.
			return bounds.to, nil, err
		}
		if p.from >= candidate.to { // List i has nothing below p, so the other lists skip ahead.
			i, candidate = 0, posting{p.from, bounds.to}
			continue
		}

		candidate = posting{max(candidate.from, p.from), min(candidate.to, p.to)}
		i++
		if i == len(clauses) {
			s.hits = append(s.hits, candidate)
			i, candidate = 0, posting{candidate.to, bounds.to}
		}
	}
	return bounds.to, nil, nil
}

// isNarrow reports whether the list has several postings for each of its topics.
func (h *listHead) isNarrow() bool { return len(h.topics) > 0 && h.size > 2*int64(len(h.topics)) }

// readTopics implements searchFilter for a filter with a narrow list, one that has many postings
// but few distinct topics. For example, the list for a device's ID has all of the device's
// telemetry, and the list for "cmd" has the commands of all devices, so intersecting the two would
// be slow. The device has only a few topics, however. readTopics tests one sample message per topic
// against the filter, and reads the posting list of each topic that matches.
//
// The result is wrong only if two of those few topics hash to the same term, which happens in fewer
// than one in 10^11 lists.
func (s *search) readTopics(sp *span, clauses []clause, narrow *listHead, bounds posting) (end uint32, err error) {
	for d := (decoder{b: narrow.topics}); len(d.b) > 0 && err == nil; {
		whole := d.term()
		var matches bool
		matches, err = s.topicMatches(sp, clauses, narrow.term, whole)
		if matches {
			bounds.to, _, err = s.intersect(sp, []clause{{term: whole}}, bounds, false)
		}
	}
	return bounds.to, err
}

// topicMatches reports whether a topic has the terms of all the clauses. whole is the term of the
// whole topic, and level is the term of the narrow list in which the topic was found.
func (s *search) topicMatches(sp *span, clauses []clause, level, whole term) (bool, error) {
	key := matchKey{&clauses[0], whole}
	if matches, known := s.plan.matches[key]; known {
		return matches, nil
	}
	n, limit := len(s.hits), s.limit
	defer func() { s.hits, s.limit = s.hits[:n], limit }()
	s.limit = 1
	_, _, err := s.intersect(sp, []clause{{term: whole}, {term: level}}, posting{0, uint32(sp.To - sp.From)}, false)
	if err != nil || len(s.hits) == n {
		return err == nil, err // without a sample, reading the topic is the safe choice
	}
	sample := posting{s.hits[n].from, s.hits[n].from + 1}
	if _, _, err := s.intersect(sp, clauses, sample, false); err != nil {
		return false, err
	}
	if len(s.plan.matches) >= limit {
		clear(s.plan.matches)
	}
	s.plan.matches[key] = len(s.hits) > n+1
	return s.plan.matches[key], nil
}

// open points c at the list of t in sp, and returns an estimate of the number of offsets in that
// list.
func (s *search) open(c *cursor, sp *span, t term) (int64, error) {
	*c = cursor{buffer: c.buffer, length: uint32(sp.To - sp.From)}
	if m := sp.memtable; m != nil {
		c.postings = m.postings(m.slot(slotKey(t, sp)))
		return estimate(c.postings), nil
	}
	heads, err := s.findHeads(sp.run, t)
	if err != nil {
		return 0, err
	}
	i := slices.IndexFunc(heads, func(h listHead) bool { return h.span == sp.number })
	if i < 0 {
		return 0, nil
	}
	c.head = &heads[i]
	if c.head.short == nil {
		return c.head.size, nil
	}
	if _, _, err := c.seek(0, &s.data); err != nil {
		return 0, err
	}
	return estimate(c.postings), nil
}

// estimate estimates the number of offsets in list. It extrapolates from the length of the first
// posting, because a short list of long ranges is not selective.
func estimate(list []posting) int64 {
	if len(list) == 0 {
		return 0
	}
	return int64(len(list)) * int64(list[0].to-list[0].from)
}

// findHeads returns the lists of t in all spans of r.
func (s *search) findHeads(r *run, t term) (heads []listHead, err error) {
	cache, key := s.plan.heads, headsKey{r, t}
	if heads, ok := cache[key]; ok {
		return heads, nil
	}
	s.heads, err = r.readBucket(s.heads[:0], r.bucketOf(t), &s.data, &s.data)
	if err != nil {
		return nil, err
	}
	for _, h := range s.heads {
		if h.term == t {
			h.short, h.topics = slices.Clone(h.short), slices.Clone(h.topics)
			heads = append(heads, h)
		}
	}
	if len(cache) >= s.plan.limit() {
		clear(cache)
	}
	cache[key] = heads
	return heads, nil
}

// cursor moves forward through one posting list.
type cursor struct {
	postings []posting // remaining postings of the current block
	head     *listHead // nil for a list in memory
	next     int64     // number of the block after the current one
	passed   uint32    // end offset of the blocks that were read or skipped
	length   uint32    // length of the span
	buffer   []posting
}

// seek returns the first posting that ends above offset. Offsets must not decrease between calls.
func (c *cursor) seek(offset uint32, data *window) (p posting, ok bool, err error) {
	if n := len(c.postings); n == 0 || c.postings[n-1].to <= offset {
		c.postings = nil
		if c.head == nil {
			return p, false, nil
		}
		if err := c.findBlock(offset, data); err != nil || c.postings == nil {
			return p, false, err
		}
	}
	if list := c.postings; list[0].to <= offset {
		c.postings = list[sort.Search(len(list), func(i int) bool { return list[i].to > offset }):]
	}
	return c.postings[0], true, nil
}

// findBlock loads the first block that ends above offset, if there is one. Interpolation search
// finds it with one or two reads in an evenly distributed list. Falling back to binary search
// bounds the reads for any other list.
func (c *cursor) findBlock(offset uint32, data *window) (err error) {
	high, highOffset := c.head.blocks(), c.length // the block is in [c.next, high]
	for try := 0; c.next < c.head.blocks(); try++ {
		block := (c.next + high) / 2
		if try < 3 && offset < highOffset {
			block = c.next + int64(offset-c.passed)*(high-c.next)/int64(highOffset-c.passed)
		}
		c.buffer, err = data.run.readPostings(c.buffer, c.head, block, data)
		if err != nil {
			return err
		}
		first, last := c.buffer[0].from, c.buffer[len(c.buffer)-1].to
		switch {
		case last <= offset:
			c.next, c.passed = block+1, last
		case first > offset && block > c.next:
			high, highOffset = block, first
		default:
			c.next, c.passed, c.postings = block+1, last, c.buffer
			return nil
		}
	}
	return nil
}
