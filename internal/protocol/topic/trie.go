package topic

import (
	"hash/maphash"
	"strings"
	"sync"
	"sync/atomic"
)

// Trie maps topic filters to values, and finds the values of all filters that match a name. Use
// [NewTrie] to create one.
//
// The read methods (MatchAppend, Get and Len) take no locks, and may run concurrently with each
// other and with a writer. If a filter is updated concurrently, a reader sees either its old or its
// new value. A filter that exists for the duration of the call is always found. Once Update has
// returned, its effect is visible to every later reader. Calls to Update are serialized.
//
// Values are copied, so V should be a pointer or similarly small. The trie only synchronizes the
// replacement of a value, so any data that the value points to should not change while it is in the
// trie.
//
// # Structure
//
// Most filters have no wildcards, and a name can match only one of those: the name itself. They are
// therefore kept in a single hash set, and cost one lookup. Filters with wildcards are kept in a
// radix tree of levels. Each node has a set of children keyed by their first literal level, one
// child for "+", a value for the filter that ends at the node, and a value for the same filter
// followed by "/#". A chain of levels in which no filter branches or ends is compressed into one
// node. So there are fewer than two nodes per filter, however deep the filters are, and
// unsubscribing removes nodes again.
//
// A match does one hash lookup for the name, and one for each node whose path matches a prefix of
// the name. It never iterates over the children of a node. Its cost therefore depends on the number
// of levels in the name and on the filters that match a prefix of it, but not on the total number
// of filters. It visits many nodes only if there are subscriptions to both "+" and a literal at the
// same levels, and never more nodes than those filters have.
//
// # Alternatives
//
// Copying the path to the root, as persistent tries do, would copy a node with a million children
// each time one of those children is added. With a single table keyed by (node, level), a node
// could not be merged with its only child, because a reader that is currently at that node would
// miss the child. In this design, a removed node still points to its former children.
type Trie[V any] struct {
	seed  maphash.Seed // random, so that clients cannot choose levels that collide
	exact set[V]       // filters without wildcards, keyed by the entire filter
	root  node[V]      // filters with wildcards
	count atomic.Int64 // number of filters

	mu sync.Mutex // serializes writers
}

// NewTrie returns an empty trie.
func NewTrie[V any]() *Trie[V] {
	return &Trie[V]{seed: maphash.MakeSeed()}
}

// MatchAppend appends the value of each filter that matches name to dst, once per filter and in no
// particular order, and returns the extended slice. It allocates only to grow dst. name should
// satisfy [ValidName], and is not retained. The matching rules are those of [Match].
func (t *Trie[V]) MatchAppend(dst []V, name string) []V {
	if it := t.exact.find(t.hash(name), name); it != nil {
		dst = append(dst, it.val)
	}
	if isSystem(name) { // A wildcard in the first level must not match [MQTT-4.7.2-1].
		n, pos := t.literal(&t.root, name, 0)
		if n == nil {
			return dst
		}
		return t.match(dst, n, name, pos)
	}
	return t.match(dst, &t.root, name, 0)
}

// Get returns the value of filter, and reports whether the filter exists.
func (t *Trie[V]) Get(filter string) (v V, ok bool) {
	if !HasWildcard(filter) {
		if it := t.exact.find(t.hash(filter), filter); it != nil {
			return it.val, true
		}
		return v, false
	}
	path, pos, multi := splitFilter(filter)
	if n := t.lookup(path, pos); n != nil {
		if p := n.value(multi).Load(); p != nil {
			return *p, true
		}
	}
	return v, false
}

// Update calls f with the current value of filter and whether it exists. It then stores the value
// that f returns or, if keep is false, removes the filter. filter should satisfy [ValidFilter],
// which bounds its depth. If the filter has no wildcards, the trie retains the string itself
// instead of a copy, so it should not be a substring of a larger string.
//
// f is called exactly once, with the writer lock held. It must be quick and must not update this
// trie, but it may read it.
func (t *Trie[V]) Update(filter string, f func(old V, ok bool) (v V, keep bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old, had := t.Get(filter)
	v, keep := f(old, had)
	wild := HasWildcard(filter)
	switch {
	case keep && wild:
		path, pos, multi := splitFilter(filter)
		t.insert(path, pos, multi, &v)
	case keep:
		t.exact.put(t.hash(filter), &item[V]{key: filter, val: v})
	case had && wild:
		t.remove(splitFilter(filter))
	case had:
		t.exact.remove(t.hash(filter), filter)
	}
	switch {
	case keep && !had:
		t.count.Add(1)
	case had && !keep:
		t.count.Add(-1)
	}
}

// Len returns the number of filters.
func (t *Trie[V]) Len() int { return int(t.count.Load()) }

// hash returns the hash of key for the find, put and remove methods of a set.
func (t *Trie[V]) hash(key string) uint32 { return uint32(maphash.String(t.seed, key)) }

// splitFilter removes a trailing "#" from a filter that has a wildcard. path[pos:] identifies the
// filter's node, and multi selects one of the node's two values. The filter "#" belongs to the
// root, so in that case pos is past the end of path.
func splitFilter(filter string) (path string, pos int, multi bool) {
	if filter == "#" {
		return "", 1, true
	}
	path, multi = strings.CutSuffix(filter, "/#")
	return path, 0, multi
}
