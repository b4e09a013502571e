package topic

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// trieOf returns a trie that maps each filter to itself.
func trieOf(filters ...string) *Trie[string] {
	t := NewTrie[string]()
	for _, f := range filters {
		t.set(f, f)
	}
	return t
}

func (t *Trie[V]) set(filter string, v V) {
	t.Update(filter, func(V, bool) (V, bool) { return v, true })
}

func (t *Trie[V]) unset(filter string) {
	t.Update(filter, func(old V, _ bool) (V, bool) { return old, false })
}

// nodes counts the descendants of n, and checks that none of them is redundant.
func (n *node[V]) nodes(t *testing.T) int {
	t.Helper()
	sum := 0
	down := func(it *item[node[V]]) bool {
		c := &it.val
		if !c.hasValue() && c.degree() < 2 {
			t.Errorf("node %q%q has no value and %d children", it.key, c.rest, c.degree())
		}
		if c.rest != "" && c.rest[0] != '/' {
			t.Errorf("node %q has the malformed rest %q", it.key, c.rest)
		}
		sum += 1 + c.nodes(t)
		return true
	}
	if it := n.plus.Load(); it != nil {
		if it.key != "+" {
			t.Errorf("the '+' child has the key %q", it.key)
		}
		down(it)
	}
	n.children.each(down)
	n.children.tables(func(tb *table[node[V]]) { tb.check(t) })
	return sum
}

// check verifies that Len, Get and Range agree with want, and that the tree has no redundant nodes.
func (t *Trie[V]) check(tt *testing.T, want map[string]V, same func(a, b V) bool) {
	tt.Helper()
	if t.Len() != len(want) {
		tt.Errorf("Len = %d, want %d", t.Len(), len(want))
	}
	wild := 0
	for f, v := range want {
		if got, ok := t.Get(f); !ok || !same(got, v) {
			tt.Errorf("Get(%q) = %v, %v, want %v", f, got, ok, v)
		}
		if HasWildcard(f) {
			wild++
		}
	}
	seen := map[string]bool{}
	for f, v := range t.Range {
		if w, ok := want[f]; !ok || !same(v, w) || seen[f] {
			tt.Errorf("Range yields %q = %v (duplicate: %v), want %v, %v", f, v, seen[f], w, ok)
		}
		seen[f] = true
	}
	if len(seen) != len(want) {
		tt.Errorf("Range yields %d filters, want %d", len(seen), len(want))
	}
	if n := t.root.nodes(tt); n > 2*wild {
		tt.Errorf("%d nodes for %d filters with wildcards", n, wild)
	}
	if t.exact.size() != len(want)-wild {
		tt.Errorf("%d exact filters, want %d", t.exact.size(), len(want)-wild)
	}
}

func equal[T comparable](a, b T) bool { return a == b }

func TestUpdateSeesOldAndKeepsNew(t *testing.T) {
	for _, filter := range []string{"a/b", "a/+", "a/#", "#", "+", "/", "/#", "a/", "$SYS/#", "a//+"} {
		tr := trieOf("a/b/c", "a/+/c", "a/b/c/#", "x/#", "//#")
		f := func(wantOld string, wantOK bool, v string, keep bool, wantLen int) {
			t.Helper()
			calls := 0
			tr.Update(filter, func(old string, ok bool) (string, bool) {
				calls++
				if old != wantOld || ok != wantOK {
					t.Errorf("Update(%q) passed %q, %v, want %q, %v", filter, old, ok, wantOld, wantOK)
				}
				return v, keep
			})
			got, ok := tr.Get(filter)
			if calls != 1 || ok != keep || (keep && got != v) || tr.Len() != wantLen {
				t.Errorf("after Update(%q) with %d callback calls: %q, %v, Len %d; want %q, %v, %d",
					filter, calls, got, ok, tr.Len(), v, keep, wantLen)
			}
		}
		f("", false, "no", false, 5)
		f("", false, "one", true, 6)
		f("one", true, "two", true, 6)
		f("two", true, "no", false, 5)
		f("", false, "no", false, 5)
	}
}

// Nodes are split and merged where filters branch and end, whatever the order of subscribing and
// unsubscribing.
func TestNodesAreSplitAndMerged(t *testing.T) {
	filters := []string{"a/b/c/+", "a/b/#", "a/b/+/d", "a/+/+/d", "+/b/c/+", "#", "a/b/c/+/e"}
	rng := rand.New(rand.NewPCG(3, 4))
	for range 500 {
		tr, want := NewTrie[string](), map[string]string{}
		rng.Shuffle(len(filters), func(i, j int) { filters[i], filters[j] = filters[j], filters[i] })
		for _, f := range filters {
			tr.set(f, f)
			want[f] = f
			tr.check(t, want, equal)
		}
		rng.Shuffle(len(filters), func(i, j int) { filters[i], filters[j] = filters[j], filters[i] })
		for _, f := range filters {
			tr.unset(f)
			delete(want, f)
			tr.check(t, want, equal)
		}
		if t.Failed() {
			t.FailNow()
		}
	}
}

// vocabulary generates filters and names from a small set of levels, so that they often overlap or
// differ only slightly.
type vocabulary struct {
	*rand.Rand
	levels []string
	depth  int
}

func newVocabulary(seed uint64) vocabulary {
	return vocabulary{rand.New(rand.NewPCG(seed, 0)), []string{"", "a", "b", "ab", "c", "$SYS", "$", "aaaaaaaaaaaaaaaaa"}, 6}
}

func (r vocabulary) name() string {
	ls := make([]string, 1+r.IntN(r.depth))
	for i := range ls {
		ls[i] = r.levels[r.IntN(len(r.levels))]
	}
	if len(ls) == 1 && ls[0] == "" {
		return "a"
	}
	return strings.Join(ls, "/")
}

func (r vocabulary) filter() string {
	ls := strings.Split(r.name(), "/")
	for i := range ls {
		if r.IntN(3) == 0 {
			ls[i] = "+"
		}
	}
	if r.IntN(3) == 0 {
		ls = append(ls[:r.IntN(len(ls)+1)], "#")
	}
	return strings.Join(ls, "/")
}

// checkMatches checks that the trie and Match agree on which filters match the given name.
func checkMatches(t *testing.T, tr *Trie[string], filters map[string]string, name string) {
	t.Helper()
	got := tr.MatchAppend(nil, name)
	want := slices.DeleteFunc(slices.Collect(maps.Keys(filters)), func(f string) bool { return !Match(f, name) })
	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		t.Errorf("for %q the trie finds %q, want %q", name, got, want)
	}
}

// FuzzTrie uses arbitrary bytes as filters, one per line, and as a name. The trie must agree with
// Match on both valid and invalid input, and must be empty once all filters are removed.
func FuzzTrie(f *testing.F) {
	f.Add("a/b\na/+\na/#\n#\n+/b", "a/b")
	f.Add("/\n/+\n/#\n+/+\n//", "/")
	f.Add("$SYS/#\n#\n+/x\n$SYS/+", "$SYS/x")
	f.Add("a/b/c/+\na/b/#\na/+/c/#", "a/b/c/d")
	f.Add("a+/b\na/#/b\n+/#/+", "a/#/b")
	f.Add("\n\x00\n/\n#", "")
	f.Fuzz(func(t *testing.T, lines, name string) {
		tr, want := NewTrie[string](), map[string]string{}
		for i, f := range strings.Split(lines, "\n") {
			if i%5 == 4 {
				tr.unset(f)
				delete(want, f)
			} else {
				tr.set(f, f)
				want[f] = f
			}
			checkMatches(t, tr, want, name)
		}
		tr.check(t, want, equal)
		for f := range want {
			tr.unset(f)
		}
		tr.check(t, nil, equal)
	})
}

// FuzzText checks that the functions for names and filters are consistent with each other.
func FuzzText(f *testing.F) {
	f.Add("a/+/#", "a/b")
	f.Add("$share/g/a/#", "$SYS/a")
	f.Add("+a/b#", "\x00")
	f.Fuzz(func(t *testing.T, filter, name string) {
		if ValidName(filter) && (!ValidFilter(filter) || HasWildcard(filter)) {
			t.Errorf("%q is a name, but not a filter without wildcards", filter)
		}
		if ValidFilter(filter) && !ValidName(filter) && !HasWildcard(filter) {
			t.Errorf("%q is a filter without wildcards, but not a name", filter)
		}
		if strings.Join(slices.Collect(Levels(filter)), "/") != filter {
			t.Errorf("joining the levels of %q does not reproduce it", filter)
		}
		if group, inner, shared, err := ParseShare(filter); err == nil && shared {
			if filter != "$share/"+group+"/"+inner || (!ValidName(group+"x") && ValidFilter(filter)) || strings.Contains(group, "/") {
				t.Errorf("%q was parsed as share name %q and filter %q", filter, group, inner)
			}
		} else if err == nil && inner != filter {
			t.Errorf("%q is not shared, but was changed to %q", filter, inner)
		}
	})
}

// The trie handles matching filters with the maximum number of levels, and all 2^n filters that can
// match a single name of n levels.
func TestDeepAndManyMatches(t *testing.T) {
	deep := strings.Repeat("a/", MaxLevels-1) + "a"
	plus := strings.Repeat("+/", MaxLevels-1) + "+"
	tr := trieOf(deep, plus)
	for i := range MaxLevels {
		tr.set(strings.Repeat("+/", i)+"#", "")
		tr.set(strings.Repeat("a/", i)+"#", "")
	}
	if got, want := len(tr.MatchAppend(nil, deep)), 2+2*MaxLevels-1; got != want {
		t.Errorf("%d filters match, want %d", got, want)
	}
	tr.MatchAppend(nil, strings.Repeat("/", MaxLength)) // An invalid name must not cause a panic.

	tr = NewTrie[string]()
	const levels = 10
	for i := range 1 << levels {
		ls := make([]string, levels)
		for l := range ls {
			ls[l] = []string{"a", "+"}[i>>l&1]
		}
		tr.set(strings.Join(ls, "/"), "")
	}
	if got := len(tr.MatchAppend(nil, strings.Repeat("a/", levels-1)+"a")); got != 1<<levels {
		t.Errorf("%d filters match, want %d", got, 1<<levels)
	}
}

// The caller may stop Range early, and may update the trie during the iteration.
func TestRangeEndsEarlyAndMayUpdate(t *testing.T) {
	tr := NewTrie[string]()
	for i := range 100 {
		tr.set(fmt.Sprint("a/", i), "")
		tr.set(fmt.Sprint("a/", i, "/+"), "")
	}
	for stop := 1; stop <= 200; stop += 33 {
		n := 0
		for range tr.Range {
			n++
			if n == stop {
				break
			}
		}
		if n != stop {
			t.Errorf("visited %d filters before stopping, want %d", n, stop)
		}
	}
	for f := range tr.Range {
		tr.unset(f)
	}
	tr.check(t, nil, equal)
}

// Range is an iter.Seq2 over the filters and their values, in no particular order. A filter that is
// updated concurrently may be visited in any of its states, or even twice. Every other filter is
// visited exactly once. yield may update the trie.
func (t *Trie[V]) Range(yield func(filter string, v V) bool) {
	if t.exact.each(func(it *item[V]) bool { return yield(it.key, it.val) }) {
		t.root.each(nil, yield)
	}
}

// each calls yield for each filter in the subtree of n. If yield returns false, each stops and
// returns false. path is the path from the root to n. It is nil for the root, which distinguishes
// the root from an empty first level.
func (n *node[V]) each(path []byte, yield func(string, V) bool) bool {
	if v := n.here.Load(); v != nil && !yield(string(path), *v) {
		return false
	}
	if v := n.multi.Load(); v != nil && !yield(string(appendLevel(path, "#")), *v) {
		return false
	}
	down := func(it *item[node[V]]) bool {
		return it.val.each(append(appendLevel(path, it.key), it.val.rest...), yield)
	}
	if it := n.plus.Load(); it != nil && !down(it) {
		return false
	}
	return n.children.each(down)
}

// appendLevel returns path with one more level. The result is never nil, and is only valid until
// the next append to path.
func appendLevel(path []byte, l string) []byte {
	if path == nil {
		return append(make([]byte, 0, 64), l...)
	}
	return append(append(path, '/'), l...)
}
