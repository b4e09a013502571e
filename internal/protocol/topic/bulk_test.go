//go:build !race || bulk

package topic

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"
)

// A filter takes at most 250 bytes on average, if one in ten has a wildcard.
func TestMemoryPerFilter(t *testing.T) {
	const n = fleet(1e5)
	tr, size := n.perFilter()
	if size > 250 {
		t.Errorf("%.0f bytes per filter, want at most 250", size)
	}
	if tr.Len() != int(n) {
		t.Errorf("%d filters, want %d", tr.Len(), n)
	}
}

// Adding and removing 400,000 filters, both in bulk and one at a time, leaks no memory.
func TestRemovedFiltersLeakNoMemory(t *testing.T) {
	const n, rounds = 1e5, 2
	filters := make([]string, n)
	for i := range filters {
		filters[i] = fleet(n).filter(i)
	}
	tr := NewTrie[*int]()
	tr.set("devices/+/sensors/+/steady", nil)
	before := heap()
	for range rounds {
		for _, f := range filters {
			tr.set(f, nil)
		}
		for _, f := range filters {
			tr.unset(f)
		}
		for _, f := range filters {
			tr.set(f, nil)
			tr.unset(f)
		}
	}
	if after := heap(); after > before+64<<10 {
		t.Errorf("the heap grew by %d bytes", after-before)
	}
	tr.check(t, map[string]*int{"devices/+/sensors/+/steady": nil}, equal)
	runtime.KeepAlive(filters)
}

// A set behaves like a map while it grows, splits into shards, shrinks and merges again. This holds
// for a good hash function, and for bad ones under which keys share a hash, a slot or a shard.
func TestSetIsAMap(t *testing.T) {
	good := NewTrie[int]().hash
	hashes := map[string]func(string) uint32{
		"good":      good,
		"same":      func(string) uint32 { return 7 },
		"reserved":  func(k string) uint32 { return uint32(len(k) % 3) },
		"same slot": func(k string) uint32 { return uint32(k[len(k)-1]) << shardShift },
		"one shard": func(k string) uint32 { return good(k) >> (32 - shardShift) },
	}
	for name, hash := range hashes {
		t.Run(name, func(t *testing.T) {
			size, steps := 200, 3000
			if name == "good" || name == "one shard" {
				size, steps = 3*shardAbove/2, 4*shardAbove
			}
			rng := rand.New(rand.NewPCG(1, 2))
			var s set[int]
			want := map[string]int{}
			same := func(a, b int) bool { return a == b }
			for _, growth := range []int{9, 5, 1, 8, 0} { // number of puts per ten operations
				for i := range steps {
					k := fmt.Sprint("k", rng.IntN(size))
					if rng.IntN(10) < growth {
						s.put(hash(k), &item[int]{key: k, val: i})
						want[k] = i
					} else {
						s.remove(hash(k), k)
						delete(want, k)
					}
				}
				s.check(t, hash, want, same)
				root := s.root.Load()
				sharded := root != nil && root.shard != nil
				if (sharded && len(want) < joinBelow) || (!sharded && len(want) > shardAbove) {
					t.Fatalf("%d items, sharded %v", len(want), sharded)
				}
			}
			for k := range want {
				s.remove(hash(k), k)
				s.remove(hash(k), k)
			}
			if s.root.Load() != nil {
				t.Fatal("an empty set still has a table")
			}
		})
	}
}

// After random updates, the trie agrees with Match for every name.
func TestTrieAgreesWithMatch(t *testing.T) {
	for seed := range uint64(12) {
		r := newVocabulary(seed)
		tr, want := NewTrie[string](), map[string]string{}
		for round := range 60 {
			for range 20 {
				f := r.filter()
				if !ValidFilter(f) {
					t.Fatalf("generated an invalid filter %q", f)
				}
				if r.IntN(60) < round { // The trie grows in early rounds and shrinks in later ones.
					tr.unset(f)
					delete(want, f)
				} else {
					tr.set(f, f)
					want[f] = f
				}
			}
			for range 20 {
				checkMatches(t, tr, want, r.name())
			}
		}
		tr.check(t, want, equal)
		for f := range want {
			tr.unset(f)
		}
		tr.check(t, nil, equal)
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}
