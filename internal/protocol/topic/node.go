package topic

import (
	"strings"
	"sync/atomic"
)

// node is a node of the radix tree. The edge from its parent spans one or more levels, which may
// include "+". The first level is the key of the item that holds the node, and the other levels are
// in the rest field. The edge is immutable. To lengthen or shorten it, the writer replaces the node
// with a new one that has the same children.
//
// Every node except the root has a value or at least two children.
type node[V any] struct {
	rest string            // "" or "/level/level..."
	here atomic.Pointer[V] // value of the filter that ends at this node
	// multi is the value of the filter that continues with "/#". In the root, it is the value of
	// "#".
	multi    atomic.Pointer[V]
	plus     atomic.Pointer[item[node[V]]] // the child whose edge starts with "+"
	children set[node[V]]                  // all other children, by the first level of their edge
}

// value returns the slot for the filter that ends at n or, if multi is set, for the filter that
// continues with "/#".
func (n *node[V]) value(multi bool) *atomic.Pointer[V] {
	if multi {
		return &n.multi
	}
	return &n.here
}

func (n *node[V]) hasValue() bool { return n.here.Load() != nil || n.multi.Load() != nil }

// degree returns the number of children. Only the writer may call it.
func (n *node[V]) degree() int {
	if n.plus.Load() != nil {
		return n.children.size() + 1
	}
	return n.children.size()
}

// match appends the values of all filters in the subtree of n that match the topic name. The part
// of the name before pos has already been matched. match follows the literal child in a loop and
// recurses only into the "+" child, so the recursion depth is bounded by the number of "+" levels
// in a filter.
func (t *Trie[V]) match(dst []V, n *node[V], name string, pos int) []V {
	for n != nil {
		if v := n.multi.Load(); v != nil {
			dst = append(dst, *v)
		}
		if pos > len(name) {
			if v := n.here.Load(); v != nil {
				dst = append(dst, *v)
			}
			return dst
		}
		if it := n.plus.Load(); it != nil {
			_, next := level(name, pos)
			if next, ok := matchRest(it.val.rest, name, next); ok {
				dst = t.match(dst, &it.val, name, next)
			}
		}
		n, pos = t.literal(n, name, pos)
	}
	return dst
}

// literal returns the child of n whose edge matches the topic name starting at pos, ignoring the
// "+" child. It also returns the position of the first level after that edge. The child is nil if
// none matches.
func (t *Trie[V]) literal(n *node[V], name string, pos int) (*node[V], int) {
	if n.children.root.Load() == nil {
		return nil, 0
	}
	l, next := level(name, pos)
	it := n.children.find(t.hash(l), l)
	if it == nil {
		return nil, 0
	}
	next, ok := matchRest(it.val.rest, name, next)
	if !ok {
		return nil, 0
	}
	return &it.val, next
}

// matchRest matches the remainder of an edge (node.rest) against the topic name, starting at pos.
// On success, it returns the position of the next level in the name.
func matchRest(rest, name string, pos int) (int, bool) {
	for at := 1; at <= len(rest); { // rest starts with '/'
		if pos > len(name) {
			return 0, false
		}
		want, rnext := level(rest, at)
		have, next := level(name, pos)
		if want != "+" && want != have {
			return 0, false
		}
		at, pos = rnext, next
	}
	return pos, true
}

// lookup returns the node for path[pos:], or nil if there is none. Unlike match, it treats "+" as a
// literal.
func (t *Trie[V]) lookup(path string, pos int) *node[V] {
	n := &t.root
	for pos <= len(path) {
		l, _ := level(path, pos)
		it := t.child(n, l)
		if it == nil {
			return nil
		}
		n = &it.val
		pos += len(l)
		if commonPrefix(n.rest, path[pos:]) < len(n.rest) {
			return nil
		}
		pos += len(n.rest) + 1
	}
	return n
}

// child returns the child of n whose edge starts with level l, or nil.
func (t *Trie[V]) child(n *node[V], l string) *item[node[V]] {
	if l == "+" {
		return n.plus.Load()
	}
	return n.children.find(t.hash(l), l)
}

// attach adds the item as a child of n, replacing any child whose edge starts with the same level.
func (t *Trie[V]) attach(n *node[V], it *item[node[V]]) {
	if it.key == "+" {
		n.plus.Store(it)
	} else {
		n.children.put(t.hash(it.key), it)
	}
}

// newNode returns an empty node with the given edge.
func newNode[V any](edge string) *item[node[V]] {
	// A substring would keep a 64 KiB filter in memory after its removal.
	edge = strings.Clone(edge)
	key, _ := level(edge, 0)
	it := &item[node[V]]{key: key}
	it.val.rest = edge[len(key):]
	return it
}

// withEdge returns a new node that has the values and children of n, but a different edge. n is
// left unchanged, because readers may still be using it. The two nodes share their set of children.
func withEdge[V any](n *node[V], edge string) *item[node[V]] {
	it := newNode[V](edge)
	it.val.here.Store(n.here.Load())
	it.val.multi.Store(n.multi.Load())
	it.val.plus.Store(n.plus.Load())
	it.val.children.root.Store(n.children.root.Load())
	return it
}

// insert sets a value in the node for path[pos:], creating the node if necessary. New nodes are
// fully built before they become visible to readers. Only the writer may call it.
func (t *Trie[V]) insert(path string, pos int, multi bool, v *V) {
	n := &t.root
	for pos <= len(path) {
		l, _ := level(path, pos)
		it := t.child(n, l)
		if it == nil {
			leaf := newNode[V](path[pos:])
			leaf.val.value(multi).Store(v)
			t.attach(n, leaf)
			return
		}
		pos += len(l)
		c := commonPrefix(it.val.rest, path[pos:])
		if c < len(it.val.rest) {
			t.fork(n, it, c, path[pos+c:], multi, v)
			return
		}
		n = &it.val
		pos += c + 1
	}
	n.value(multi).Store(v)
}

// fork splits the edge from n to the given child, and inserts a new node at the split. c is the
// number of bytes of the child's rest field that stay above the split. If tail is empty, the new
// node holds v. Otherwise tail has the form "/level...", and becomes the edge from the new node to
// a new leaf that holds v.
func (t *Trie[V]) fork(n *node[V], it *item[node[V]], c int, tail string, multi bool, v *V) {
	mid := newNode[V](it.key + it.val.rest[:c])
	t.attach(&mid.val, withEdge(&it.val, it.val.rest[c+1:]))
	if tail == "" {
		mid.val.value(multi).Store(v)
	} else {
		leaf := newNode[V](tail[1:])
		leaf.val.value(multi).Store(v)
		t.attach(&mid.val, leaf)
	}
	t.attach(n, mid)
}

// remove deletes a value from the node for path[pos:], and removes or merges nodes that are no
// longer needed. The value must exist. Only the writer may call it.
func (t *Trie[V]) remove(path string, pos int, multi bool) {
	var grandparent, parent *node[V] // ancestors of the target node
	var parentItem, it *item[node[V]]
	n := &t.root
	for pos <= len(path) {
		l, _ := level(path, pos)
		grandparent, parent, parentItem = parent, n, it
		it = t.child(n, l)
		n = &it.val
		pos += len(l) + len(n.rest) + 1
	}
	n.value(multi).Store(nil)
	if n == &t.root || n.hasValue() {
		return
	}
	switch n.degree() {
	case 0:
		t.detach(parent, it.key)
		if parentItem != nil && !parent.hasValue() && parent.degree() == 1 {
			t.attach(grandparent, mergeWithChild(parentItem))
		}
	case 1:
		t.attach(parent, mergeWithChild(it))
	}
}

// detach removes the child of n whose edge starts with level l.
func (t *Trie[V]) detach(n *node[V], l string) {
	if l == "+" {
		n.plus.Store(nil)
	} else {
		n.children.remove(t.hash(l), l)
	}
}

// mergeWithChild returns a replacement for a node that has only one child. The replacement has the
// child's contents, and the two edges concatenated.
func mergeWithChild[V any](it *item[node[V]]) *item[node[V]] {
	child := it.val.plus.Load()
	if child == nil {
		it.val.children.each(func(c *item[node[V]]) bool { child = c; return false })
	}
	return withEdge(&child.val, it.key+it.val.rest+"/"+child.key+child.val.rest)
}

// commonPrefix returns the length of the longest common prefix of a and b that ends at a level
// boundary in both. Each argument is "" or "/level...".
func commonPrefix(a, b string) int {
	boundary := 0
	for i := 0; ; i++ {
		if (i == len(a) || a[i] == '/') && (i == len(b) || b[i] == '/') {
			boundary = i
		}
		if i == len(a) || i == len(b) || a[i] != b[i] {
			return boundary
		}
	}
}
