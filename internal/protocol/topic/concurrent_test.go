package topic

import (
	"fmt"
	"hash/maphash"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
)

// stamp is a multiword value with redundant fields, so that a torn read can be detected.
type stamp struct {
	filter      string
	version     uint64
	filterCopy  string
	versionCopy uint64
}

func newStamp(filter string, version uint64) stamp { return stamp{filter, version, filter, version} }

func (s stamp) torn() bool { return s.filter != s.filterCopy || s.version != s.versionCopy }

// near returns f itself, or a filter that shares a prefix with f and then ends or diverges.
func (r vocabulary) near(f string) string {
	ls := strings.Split(strings.TrimSuffix(f, "/#"), "/")
	ls = ls[:1+r.IntN(len(ls))]
	switch end := r.IntN(4); {
	case end == 0:
		return f
	case end == 1 && ls[len(ls)-1] != "#":
		ls = append(ls, "#")
	case end == 2 && ls[len(ls)-1] != "#":
		ls = append(ls, r.levels[r.IntN(len(r.levels))], "+")
	}
	return strings.Join(ls, "/")
}

// churnTest is a trie with stable filters, which are never removed, while other filters are added
// and removed around them.
type churnTest struct {
	*testing.T
	trie   *Trie[stamp]
	stable []string
	// for each stable filter, the version that its last completed update stored
	minVersion []atomic.Uint64
	index      map[string]int
	names      []string
	expect     [][]int // for each name, the indexes of the stable filters that match it
}

func newChurnTest(t *testing.T, r vocabulary, stable, names int) *churnTest {
	c := &churnTest{T: t, trie: NewTrie[stamp](), index: map[string]int{}}
	for len(c.stable) < stable {
		f := r.filter()
		if _, ok := c.index[f]; ok {
			continue
		}
		c.index[f] = len(c.stable)
		c.stable = append(c.stable, f)
		c.trie.set(f, newStamp(f, 0))
	}
	c.minVersion = make([]atomic.Uint64, stable)
	for range names {
		name := r.name()
		var expect []int
		for i, f := range c.stable {
			if Match(f, name) {
				expect = append(expect, i)
			}
		}
		c.names = append(c.names, name)
		c.expect = append(c.expect, expect)
	}
	return c
}

// read matches one random name. The result must contain each matching stable filter exactly once,
// and no filter that does not match. Each stable filter's version must be at least the one stored
// before the read began.
func (c *churnTest) read(r *rand.Rand, dst []stamp, minVersions []uint64, counts map[string]int) []stamp {
	k := r.IntN(len(c.names))
	minVersions = minVersions[:0]
	for _, i := range c.expect[k] {
		minVersions = append(minVersions, c.minVersion[i].Load())
	}
	dst = c.trie.MatchAppend(dst[:0], c.names[k])
	clear(counts)
	for _, s := range dst {
		counts[s.filter]++
		if s.torn() || !Match(s.filter, c.names[k]) || counts[s.filter] > 1 {
			c.Errorf("%q is matched by %v, seen %d times", c.names[k], s, counts[s.filter])
		}
		if i, ok := c.index[s.filter]; ok {
			for j, e := range c.expect[k] {
				if e == i && s.version < minVersions[j] {
					c.Errorf("%q has version %d, although version %d was stored earlier", s.filter, s.version, minVersions[j])
				}
			}
		}
	}
	for _, i := range c.expect[k] {
		if counts[c.stable[i]] != 1 {
			c.Errorf("stable filter %q was returned %d times for %q", c.stable[i], counts[c.stable[i]], c.names[k])
		}
	}
	f := c.stable[r.IntN(len(c.stable))]
	if s, ok := c.trie.Get(f); !ok || s.torn() || s.filter != f {
		c.Errorf("Get of stable filter %q returned %v, %v", f, s, ok)
	}
	return dst
}

// checkRange checks that Range visits every stable filter exactly once.
func (c *churnTest) checkRange(counts map[string]int) {
	clear(counts)
	for f, s := range c.trie.Range {
		if s.torn() || s.filter != f {
			c.Errorf("Range yields %q with %v", f, s)
		}
		counts[f]++
	}
	for _, f := range c.stable {
		if counts[f] != 1 {
			c.Errorf("Range yields stable filter %q %d times", f, counts[f])
		}
	}
}

// readers starts n reader goroutines, which run until stop is called.
func (c *churnTest) readers(n int) (stop func()) {
	var wg sync.WaitGroup
	var done atomic.Bool
	for i := range n {
		wg.Go(func() {
			r := rand.New(rand.NewPCG(uint64(i), 9))
			var dst []stamp
			var minVersions [64]uint64
			counts := map[string]int{}
			for k := 0; !done.Load() && !c.Failed(); k++ {
				dst = c.read(r, dst, minVersions[:], counts)
				if k%1000 == 0 {
					c.checkRange(counts)
				}
			}
		})
	}
	return func() { done.Store(true); wg.Wait() }
}

// add stores a filter, and checks that the writer immediately sees its own write.
func (c *churnTest) add(f string, version uint64) {
	c.trie.set(f, newStamp(f, version))
	if s, ok := c.trie.Get(f); !ok || s != newStamp(f, version) {
		c.Errorf("%q is %v, %v after it was stored with version %d", f, s, ok, version)
	}
}

func (c *churnTest) remove(f string) {
	c.trie.unset(f)
	if s, ok := c.trie.Get(f); ok {
		c.Errorf("%q still has the value %v after it was removed", f, s)
	}
}

// Adding and removing filters splits and merges the nodes of the stable filters. Concurrent readers
// must still always find the stable filters.
func TestStableFiltersAreAlwaysFound(t *testing.T) {
	c := newChurnTest(t, newVocabulary(1), 200, 300)
	stop := c.readers(3)
	var wg sync.WaitGroup
	// Each writer owns a disjoint set of filters, so it knows their state.
	for w := range uint64(2) {
		wg.Go(func() {
			r := newVocabulary(w + 10)
			mine := map[string]bool{}
			for v := uint64(1); v < 30000 && !t.Failed(); v++ {
				f := r.near(c.stable[r.IntN(len(c.stable))])
				i, stable := c.index[f]
				switch {
				case maphash.String(c.trie.seed, f)%2 != w:
				case stable:
					c.add(f, v)
					c.minVersion[i].Store(v)
				// Keep few filters, so that one is often the only filter on its edge.
				case mine[f] || len(mine) > 30:
					for f := range mine {
						c.remove(f)
						delete(mine, f)
						break
					}
				default:
					c.add(f, v)
					mine[f] = true
				}
			}
			for f := range mine {
				c.remove(f)
			}
		})
	}
	wg.Wait()
	stop()
	left := map[string]stamp{}
	for i, f := range c.stable {
		left[f] = newStamp(f, c.minVersion[i].Load())
	}
	c.trie.check(t, left, equal)
}

// Readers always find the stable filters while the sets are split into shards and merged again, and
// while slots are reused.
func TestStableFiltersAreFoundWhileSetsGrowAndShrink(t *testing.T) {
	r := newVocabulary(2)
	r.levels = nil
	for i := range 40 {
		r.levels = append(r.levels, fmt.Sprint(i))
	}
	r.depth = 3
	c := newChurnTest(t, r, 300, 300)
	stop := c.readers(3)
	for round := range 2 {
		for i := range shardAbove + 1000 {
			c.add(fmt.Sprintf("0/x%d", i), uint64(round))
			c.add(fmt.Sprintf("0/x%d/+", i), uint64(round))
		}
		for i := range shardAbove + 1000 {
			c.remove(fmt.Sprintf("0/x%d", i))
			c.remove(fmt.Sprintf("0/x%d/+", i))
			for k := range 3 { // Short-lived filters reuse the same few slots.
				f := fmt.Sprintf("%d/y%d/#", k, i%50)
				c.add(f, uint64(i))
				c.remove(f)
			}
		}
		if t.Failed() {
			break
		}
	}
	stop()
	left := map[string]stamp{}
	for _, f := range c.stable {
		left[f] = newStamp(f, 0)
	}
	c.trie.check(t, left, equal)
}
