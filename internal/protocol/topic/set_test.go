package topic

import (
	"fmt"
	"testing"
)

// check verifies that s contains exactly the items in want, and that its tables are consistent.
func (s *set[T]) check(t *testing.T, hash func(string) uint32, want map[string]T, same func(a, b T) bool) {
	t.Helper()
	if s.size() != len(want) {
		t.Fatalf("size %d, want %d", s.size(), len(want))
	}
	for k, v := range want {
		if it := s.find(hash(k), k); it == nil || it.key != k || !same(it.val, v) {
			t.Fatalf("find(%q) = %v, want %v", k, it, v)
		}
	}
	n := 0
	s.each(func(it *item[T]) bool {
		if _, ok := want[it.key]; !ok {
			t.Fatalf("each yields %q, which is not in the set", it.key)
		}
		n++
		return true
	})
	if n != len(want) {
		t.Fatalf("each yields %d items, want %d", n, len(want))
	}
	s.tables(func(tb *table[T]) { tb.check(t) })
}

// tables calls f for the set's only table, or for each of its shards.
func (s *set[T]) tables(f func(*table[T])) {
	switch t := s.root.Load(); {
	case t == nil:
	case t.shard == nil:
		f(t)
	default:
		for i := range t.shard {
			if t := t.shard[i].Load(); t != nil {
				f(t)
			}
		}
	}
}

// check verifies that the counters of a table agree with its slots, and that its load factor is
// within bounds.
func (t *table[T]) check(tt *testing.T) {
	tt.Helper()
	live, dead := 0, 0
	for i := range t.tags {
		switch tag, it := t.tags[i].Load(), t.items[i].Load(); {
		case tag < tagReserved && it != nil, tag >= tagReserved && it == nil:
			tt.Fatalf("slot %d has tag %d and item %v", i, tag, it)
		case tag == tagRemoved:
			dead++
		case it != nil:
			live++
		}
	}
	if live != t.live || dead != t.dead {
		tt.Fatalf("found %d live and %d dead slots, but the counters are %d and %d", live, dead, t.live, t.dead)
	}
	if (live+dead)*4 > len(t.tags)*3 {
		tt.Fatalf("table is too full: %d live and %d dead of %d slots", live, dead, len(t.tags))
	}
	if live == 0 || (len(t.tags) > minTable && live*8 < len(t.tags)) {
		tt.Fatalf("table should have shrunk: %d live of %d slots", live, len(t.tags))
	}
}

// Putting and removing items at a constant set size must neither rebuild the table frequently nor
// grow it without bound.
func TestSetChurnKeepsItsTable(t *testing.T) {
	hash := NewTrie[int]().hash
	var s set[int]
	keys := make([]string, 1000)
	for i := range keys {
		keys[i] = fmt.Sprint("key", i)
		if i < 100 {
			s.put(hash(keys[i]), &item[int]{key: keys[i]})
		}
	}
	built, last := 0, s.root.Load()
	const churn = 10000
	for i := range churn {
		k, gone := keys[(i+100)%len(keys)], keys[i%len(keys)]
		s.put(hash(k), &item[int]{key: k})
		s.remove(hash(gone), gone)
		if now := s.root.Load(); now != last {
			built, last = built+1, now
		}
	}
	if slots := len(last.tags); slots > 256 {
		t.Errorf("%d slots for 100 items", slots)
	}
	if built > churn/16 {
		t.Errorf("%d tables built in %d puts and removes", built, churn)
	}
}

// A large set is sharded, so that a single put copies only a small part of it.
func TestLargeSetIsSharded(t *testing.T) {
	hash := NewTrie[int]().hash
	var s set[int]
	const n = 100_000
	for i := range n {
		k := fmt.Sprint("key", i)
		s.put(hash(k), &item[int]{key: k})
	}
	largest := 0
	s.tables(func(tb *table[int]) { largest = max(largest, tb.live) })
	if largest > n/64 {
		t.Errorf("a table holds %d of %v items, want about 1/256", largest, n)
	}
}
