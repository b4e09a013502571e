package topictree

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"
)

// Totals summarize a set of topics.
type Totals struct {
	Topics, Retained, Messages int64
	Rate, ByteRate             float64
	Last                       time.Time // zero if there are no topics
}

// Child is one level below a branch. It is a topic, or the parent of other topics, or both.
type Child struct {
	Level  string
	Totals        // of the topic itself and of all topics below it
	Topic  *Topic // nil if no topic has exactly this name
}

// Branch is one page of the children of a prefix.
type Branch struct {
	Totals   // of all topics with the prefix, on any page
	Children []Child
	Next     string // the From of the next page, or "" on the last page
}

// Page selects the children of a branch.
type Page struct {
	// Prefix is "" for the first level, and otherwise ends with a slash. The prefix of the topic
	// "/a" is therefore "/".
	Prefix string
	From   string // the page starts with the first level that does not sort before this one
	Limit  int
}

// Browse returns the given pages, all from a single scan. Levels are sorted by CompareLevels. A
// page needs memory only for its own children, however many the branch has.
func (t *Tree) Browse(pages ...Page) []Branch {
	collectors := make([]collector, len(pages))
	for i, p := range pages {
		collectors[i] = collector{Page: p, byLevel: map[string]*child{}}
	}
	c := t.scan(func(c *clock, e *entry) {
		name := e.name()
		for i := range collectors {
			if rest, ok := strings.CutPrefix(name, collectors[i].Prefix); ok {
				collectors[i].add(c, e, rest)
			}
		}
	})
	branches := make([]Branch, len(pages))
	for i := range collectors {
		branches[i] = collectors[i].branch(&c)
	}
	return branches
}

// sums is the form of Totals that is cheap to add to.
type sums struct {
	topics, retained                      int64
	messages, recentMessages, recentBytes uint64
	last                                  int64
}

func (s *sums) add(c *clock, e *entry) {
	if s.topics == 0 {
		s.last = math.MinInt64
	}
	s.topics++
	if e.flags&flagRetained != 0 {
		s.retained++
	}
	messages, bytes := e.recent(c.period)
	s.messages, s.recentMessages, s.recentBytes = s.messages+e.messages, s.recentMessages+messages, s.recentBytes+bytes
	s.last = max(s.last, e.last)
}

func (s *sums) totals(c *clock) Totals {
	if s.topics == 0 {
		return Totals{}
	}
	return Totals{
		Topics: s.topics, Retained: s.retained, Messages: int64(s.messages), Last: c.timeOf(s.last),
		Rate: float64(s.recentMessages) / c.seconds, ByteRate: float64(s.recentBytes) / c.seconds,
	}
}

type child struct {
	level string
	sums  sums
	topic *Topic
}

// collector builds one page during a scan. It holds the first Limit+1 children so far. A child that
// has been displaced can never return, so the totals of the remaining children are complete.
type collector struct {
	Page
	all      sums
	children []*child // sorted
	byLevel  map[string]*child
	previous *child // consecutive entries often have the same child
}

// add counts an entry. rest is its name without the prefix.
func (p *collector) add(c *clock, e *entry, rest string) {
	p.all.add(c, e)
	level, isParent := rest, false
	if i := strings.IndexByte(rest, '/'); i >= 0 {
		level, isParent = rest[:i], true
	}
	if p.previous == nil || p.previous.level != level {
		found := p.childFor(level)
		if found == nil {
			return
		}
		p.previous = found
	}
	p.previous.sums.add(c, e)
	if !isParent {
		p.previous.topic = c.topicOf(e)
	}
}

// childFor returns the child for a level, or nil if the level belongs to another page.
func (p *collector) childFor(level string) *child {
	full := len(p.children) > p.Limit
	if (full && CompareLevels(level, p.children[p.Limit].level) > 0) || (p.From != "" && CompareLevels(level, p.From) < 0) {
		return nil
	}
	if known := p.byLevel[level]; known != nil {
		return known
	}
	if full {
		delete(p.byLevel, p.children[p.Limit].level)
		p.children = p.children[:p.Limit]
	}
	added := &child{level: strings.Clone(level)}
	i, _ := slices.BinarySearchFunc(p.children, level, func(have *child, level string) int { return CompareLevels(have.level, level) })
	p.children, p.byLevel[added.level] = slices.Insert(p.children, i, added), added
	return added
}

func (p *collector) branch(c *clock) Branch {
	b := Branch{Totals: p.all.totals(c)}
	for _, one := range p.children[:min(len(p.children), p.Limit)] {
		b.Children = append(b.Children, Child{Level: one.level, Totals: one.sums.totals(c), Topic: one.topic})
	}
	if len(p.children) > p.Limit {
		b.Next = p.children[p.Limit].level
	}
	return b
}

// CompareLevels orders levels as people expect: by their bytes, except that the shorter of two runs
// of digits comes first, so pump-9 sorts before pump-10.
func CompareLevels(a, b string) int {
	i := 0
	for i < len(a) && i < len(b) && a[i] == b[i] {
		i++
	}
	digitsA, digitsB := countDigits(a[i:]), countDigits(b[i:])
	inNumber := (digitsA > 0 && digitsB > 0) || (i > 0 && isDigit(a[i-1]))
	if inNumber && digitsA != digitsB {
		return cmp.Compare(digitsA, digitsB)
	}
	if i < len(a) && i < len(b) {
		return cmp.Compare(a[i], b[i])
	}
	return cmp.Compare(len(a), len(b))
}

func isDigit(b byte) bool { return b-'0' <= 9 }

func countDigits(s string) (n int) {
	for n < len(s) && isDigit(s[n]) {
		n++
	}
	return n
}
