package index

import (
	"cmp"
	"math/bits"
	"slices"
)

// Limits of a memtable. Reaching any of them makes it full. Together they allow about maxMemBytes.
const (
	maxMemBytes = 10 << 20
	maxSlots    = 88_000  // posting lists; the hash table then has 2^17 slots
	maxArena    = 1 << 19 // postings and topics stored outside the slots
	maxMemSpans = 1 << 13 // must fit into the low 16 bits of slot.key
)

// posting is a range of offsets, relative to the start of its span. Ranges keep the lists of common
// terms short, because consecutive messages tend to share those terms.
type posting struct{ from, to uint32 }

// memtable holds the newest posting lists in an open-addressing hash table. Its lists contain no
// pointers, so the garbage collector does not scan them. Index.mu guards it.
type memtable struct {
	slots   []slot // the length is a power of two
	used    int
	arena   []posting
	topics  []topicNode
	spans   []*span
	records int

	prefetched uint32 // keeps the compiler from optimizing away the loads in prefetch
}

// slot is the posting list of one term in one span.
type slot struct {
	key uint64 // the term, followed by the 16-bit span number
	n   uint32 // number of postings; 0 marks a free slot

	// If n is 1, inline is the list itself. Otherwise inline[0].from is the list's start in the
	// arena, where its capacity is n rounded up to a power of two.
	inline [1]posting

	// The posting list for a topic level also tracks the distinct topics of its messages. The
	// newest topic is stored here, and the others in a linked list.
	topics topicNode
}

// topicNode is a node in a linked list of topics. It packs a topic's term together with the 16-bit
// length of the list that starts at this node. The length is 0 if topics are not tracked, and
// saturates at maxTopics+1. The next field is an index into memtable.topics.
type topicNode struct {
	high, low uint32 // split in two so that a slot is 32 bytes
	next      uint32
}

func newTopicNode(t term, length int, next uint32) topicNode {
	return topicNode{uint32(t >> 16), uint32(t)<<16 | uint32(length), next}
}

func (n *topicNode) term() term  { return term(n.high)<<16 | term(n.low>>16) }
func (n *topicNode) length() int { return int(n.low & 0xFFFF) }

func newMemtable() *memtable { return &memtable{slots: make([]slot, 256)} }

func slotKey(t term, s *span) uint64 { return uint64(t)<<16 | uint64(s.number) }

func (m *memtable) isFull(o *Options) bool {
	halvings := 0 // the hash table can only be halved
	if o.MemtableBytes > 0 {
		halvings = bits.Len64(uint64((maxMemBytes - 1) / o.MemtableBytes))
	}
	return m.used >= maxSlots>>halvings || len(m.arena)+len(m.topics) >= maxArena>>halvings || len(m.spans) >= maxMemSpans ||
		m.records >= o.MemtableRecords
}

// reset empties m and keeps its memory.
func (m *memtable) reset() {
	clear(m.slots)
	*m = memtable{slots: m.slots, arena: m.arena[:0], topics: m.topics[:0]}
}

// home returns the slot at which probing for key starts. It uses the high bits of the term, so
// slots are almost in term order and a flush reads memory sequentially. It also spaces out the
// lists that one term has in different spans.
func (m *memtable) home(key uint64) int {
	mask := uint64(len(m.slots) - 1)
	return int((key>>bits.LeadingZeros64(mask) + 17*(key&0xFFFF)) & mask)
}

// slot returns the slot that holds key, or the free slot in which key belongs.
func (m *memtable) slot(key uint64) *slot {
	for i := m.home(key); ; i++ {
		if s := &m.slots[i&(len(m.slots)-1)]; s.n == 0 || s.key == key {
			return s
		}
	}
}

// prefetch loads the slots of several messages into the CPU cache. The CPU can run these loads in
// parallel, whereas the add method would stall on each cache miss in turn.
func (m *memtable) prefetch(s *span, messages []topicTerms) {
	for i := range messages {
		t := &messages[i]
		m.prefetched += m.slots[m.home(slotKey(t.whole, s))].n
		for _, level := range t.levels[:t.n] {
			m.prefetched += m.slots[m.home(slotKey(level, s))].n
		}
	}
}

func (m *memtable) postings(s *slot) []posting {
	if s.n <= 1 {
		return s.inline[:s.n]
	}
	at := s.inline[0].from
	return m.arena[at : at+s.n]
}

// add appends a posting to a list, and returns its slot. Offsets must not decrease.
func (m *memtable) add(key uint64, p posting) *slot {
	s := m.slot(key)
	if s.n == 0 {
		*s = slot{key: key, n: 1, inline: [1]posting{p}}
		m.used++
		if m.used > len(m.slots)/4*3 {
			m.grow()
			return m.slot(key)
		}
		return s
	}
	list := m.postings(s)
	if last := &list[len(list)-1]; last.to >= p.from {
		last.to = p.to
		return s
	}
	if s.n&(s.n-1) == 0 {
		at := len(m.arena)
		m.arena = slices.Grow(m.arena, 2*len(list))[:at+2*len(list)]
		copy(m.arena[at:], list)
		s.inline[0].from = uint32(at)
	}
	m.arena[s.inline[0].from+s.n] = p
	s.n++
	return s
}

// addTopic records that the list in s contains a message with the topic t.
func (m *memtable) addTopic(s *slot, t term) {
	length := s.topics.length()
	if length > maxTopics {
		return
	}
	for node, left := &s.topics, length; left > 0; left-- {
		if node.term() == t {
			return
		}
		if left > 1 {
			node = &m.topics[node.next]
		}
	}
	next := uint32(len(m.topics))
	if length > 0 {
		m.topics = append(m.topics, s.topics)
	}
	s.topics = newTopicNode(t, length+1, next)
}

// appendTopics appends the topics of the list in s, in the format of listHead.topics.
func (m *memtable) appendTopics(dst []byte, s *slot) []byte {
	for node := &s.topics; node.length() > 0 && node.length() <= maxTopics; node = &m.topics[node.next] {
		dst = appendTerm(dst, node.term())
		if node.length() == 1 {
			break
		}
	}
	return dst
}

func (m *memtable) grow() {
	old := m.slots
	m.slots = make([]slot, 2*len(old))
	for i := range old {
		if old[i].n > 0 {
			*m.slot(old[i].key) = old[i]
		}
	}
}

// sortedSlots returns the indexes of the used slots, ordered by key. Terms are uniformly
// distributed, so one pass of a counting sort leaves almost nothing to compare.
func (m *memtable) sortedSlots() []uint32 {
	shift := 64 - bits.Len(uint(m.used))
	ends := make([]uint32, 1<<(64-shift)+1)
	for i := range m.slots {
		if s := &m.slots[i]; s.n > 0 {
			ends[s.key>>shift+1]++
		}
	}
	for i := 1; i < len(ends); i++ {
		ends[i] += ends[i-1]
	}
	order := make([]uint32, m.used)
	for i := range m.slots {
		if s := &m.slots[i]; s.n > 0 {
			order[ends[s.key>>shift]] = uint32(i)
			ends[s.key>>shift]++
		}
	}
	start := uint32(0)
	for _, end := range ends {
		if end > start+1 {
			slices.SortFunc(order[start:end], func(a, b uint32) int { return cmp.Compare(m.slots[a].key, m.slots[b].key) })
		}
		start = end
	}
	return order
}

// memtableScanner implements scanner for a memtable that no longer changes.
type memtableScanner struct {
	m      *memtable
	order  []uint32
	heads  []listHead
	topics []byte // backing array for the topics in heads
}

func (s *memtableScanner) next() ([]listHead, error) {
	const batch = 256
	s.heads, s.topics = s.heads[:0], s.topics[:0]
	for ; len(s.order) > 0; s.order = s.order[1:] {
		slot, start := &s.m.slots[s.order[0]], len(s.topics)
		key := slot.key
		if n := len(s.heads); n >= batch && s.heads[n-1].term != term(key>>16) {
			break
		}
		s.topics = s.m.appendTopics(s.topics, slot)
		s.heads = append(s.heads, listHead{
			term: term(key >> 16), span: uint32(key & 0xFFFF), pos: int64(s.order[0]), topics: s.topics[start:],
		})
	}
	return s.heads, nil
}

func (s *memtableScanner) copyList(h *listHead, w *runWriter, shift uint32) error {
	w.addPostings(s.m.postings(&s.m.slots[h.pos]), shift)
	return nil
}
