package index

import (
	"cmp"
	"math/bits"
	"slices"
)

// Limits of a memtable. Reaching any of them makes it full. Together they allow about 10 MiB.
const (
	maxSlots    = 88_000  // posting lists; their table then has 2^17 slots
	maxArena    = 1 << 19 // postings and topics of lists that have more than one
	maxMemSpans = 1 << 13 // must fit into the low 16 bits of slot.key
)

// posting is a range of offsets, relative to the start of its span. Ranges make the lists of
// common terms short, because consecutive messages tend to share them.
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

	prefetched uint32 // keeps the compiler from removing the loads of prefetch
}

// slot is the posting list of one term in one span.
type slot struct {
	key uint64 // the term, then 16 bits of span number
	n   uint32 // number of postings; 0 marks a free slot

	// If n is 1, this is the list. Otherwise from is where the list starts in the arena, where it has
	// room up to the next power of two.
	inline [1]posting

	// The list of a level also has its topics: the newest one here, and the others in a chain.
	topics topicNode
}

// topicNode is a topic's term, and then 16 bits with the length of the chain from here on. The next
// node is in memtable.topics. The length is 0 if topics are not tracked, and stops at maxTopics+1.
type topicNode struct {
	high, low uint32 // two halves, to make a slot 32 bytes
	next      uint32
}

func newTopicNode(t term, length int, next uint32) topicNode {
	return topicNode{uint32(t >> 16), uint32(t)<<16 | uint32(length), next}
}

func (n *topicNode) term() term  { return term(n.high)<<16 | term(n.low>>16) }
func (n *topicNode) length() int { return int(n.low & 0xFFFF) }

func newMemtable() *memtable { return &memtable{slots: make([]slot, 256)} }

func slotKey(t term, s *span) uint64 { return uint64(t)<<16 | uint64(s.number) }

func (m *memtable) isFull(maxRecords int) bool {
	return m.used >= maxSlots || len(m.arena)+len(m.topics) >= maxArena || len(m.spans) >= maxMemSpans || m.records >= maxRecords
}

// reset empties m and keeps its memory.
func (m *memtable) reset() {
	clear(m.slots)
	*m = memtable{slots: m.slots, arena: m.arena[:0], topics: m.topics[:0]}
}

// home returns where the search for a key starts. Slots are thereby almost in the order of their terms,
// so that a flush reads memory sequentially. The lists of one term keep some distance from each other.
func (m *memtable) home(key uint64) int {
	mask := uint64(len(m.slots) - 1)
	return int((key>>bits.LeadingZeros64(mask) + 17*(key&0xFFFF)) & mask)
}

// slot returns the slot that has key, or the free one in which it belongs.
func (m *memtable) slot(key uint64) *slot {
	for i := m.home(key); ; i++ {
		if s := &m.slots[i&(len(m.slots)-1)]; s.n == 0 || s.key == key {
			return s
		}
	}
}

// prefetch loads the slots of some messages into the CPU's cache. These loads overlap, whereas add
// would wait for each in turn.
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
		if m.used++; m.used > len(m.slots)/4*3 {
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

// addTopic notes that the list in s has a message of the topic t.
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

// appendTopics appends listHead.topics of the list in s.
func (m *memtable) appendTopics(dst []byte, s *slot) []byte {
	for node := &s.topics; node.length() > 0 && node.length() <= maxTopics; node = &m.topics[node.next] {
		if dst = appendTerm(dst, node.term()); node.length() == 1 {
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

// sortedSlots returns the numbers of the used slots, ordered by key. Terms are uniformly distributed,
// so one pass of a counting sort leaves almost nothing to compare.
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

// memtableScanner is the scanner of a memtable that no longer changes.
type memtableScanner struct {
	m      *memtable
	order  []uint32
	heads  []listHead
	topics []byte // memory of heads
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
		s.heads = append(s.heads, listHead{term: term(key >> 16), span: uint32(key & 0xFFFF), pos: int64(s.order[0]), topics: s.topics[start:]})
	}
	return s.heads, nil
}

func (s *memtableScanner) copyList(h *listHead, w *runWriter, shift uint32) error {
	w.addPostings(s.m.postings(&s.m.slots[h.pos]), shift)
	return nil
}
