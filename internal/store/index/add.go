package index

import (
	"sort"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Record holds the fields of a log record that the index needs.
type Record struct {
	Offset int64
	// Topic is empty for a record that no reader should find. The index keeps no reference to it.
	Topic string
	// Addresses lists all topics of a record that has several, starting with Topic.
	Addresses *store.Addresses
	// Sum distinguishes this record from a different one at the same offset. See Index.Verify.
	Sum uint64
}

// addChunk is the approximate number of topics that are added without releasing the lock.
const addChunk = 256

// Add indexes the offset range r of queue q. The records must include all messages in r, in order,
// and there should be no more than a few thousand of them. Offsets that are already covered are
// ignored. Add blocks while both memtables are full.
func (x *Index) Add(q store.Queue, r Range, records []Record) { x.add(q, r, records, true) }

// TryAdd is like Add, for callers that must not block on the disk. If both memtables are full, it
// leaves the range unindexed.
func (x *Index) TryAdd(q store.Queue, r Range, records []Record) { x.add(q, r, records, false) }

func (x *Index) add(q store.Queue, r Range, records []Record, wait bool) {
	if x == nil || !x.makeRoom(wait) {
		return
	}
	for r.From < r.To {
		x.mu.Lock()
		part := x.covered.gap(q, r.From)
		part.To = min(part.To, r.To)
		records = records[countBelow(records, part.From):]
		chunk, topics := measureChunk(records)
		if chunk < len(records) {
			part.To = min(part.To, records[chunk].Offset)
		}
		if n := countBelow(records, part.To); n > 0 && part.To-part.From > maxSpan {
			// Offsets jump when a queue is truncated. The jump becomes a span without postings.
			part.To = max(records[0].Offset, part.From+1)
		}
		if part.From < part.To {
			x.addLocked(q, part, records[:countBelow(records, part.To)])
		}
		x.mu.Unlock()
		r.From = part.To

		// A few thousand records always fit, but not with a thousand topics each.
		if topics > chunk && !x.makeRoom(wait) {
			return
		}
	}
}

// measureChunk returns the number of records that make up the next chunk, and that of their topics.
func measureChunk(records []Record) (n, topics int) {
	for ; n < len(records) && topics < addChunk; n++ {
		topics += max(records[n].Addresses.Len(), 1)
	}
	return n, topics
}

func countBelow(records []Record, offset int64) int {
	return sort.Search(len(records), func(i int) bool { return records[i].Offset >= offset })
}

// makeRoom starts a flush if the active memtable is full, and reports whether more records can be
// added.
func (x *Index) makeRoom(wait bool) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	for !x.closed.Load() {
		switch {
		case !x.active.isFull(&x.opts):
			return true
		case !x.flushing:
			x.flushLocked()
		case wait:
			x.changed.Wait()
		default:
			return false
		}
	}
	return false
}

// addLocked adds a range that is not covered yet.
func (x *Index) addLocked(q store.Queue, r Range, records []Record) {
	// Each span has its own posting lists, so a range extends the previous span whenever it can.
	m := x.active
	s := x.covered.after(q, r.From-1)
	canExtend := s != nil && s.memtable == m && s.To == r.From && r.To-s.From <= maxSpan
	if !canExtend {
		s = &span{Range: r, queue: q, number: uint32(len(m.spans)), witness: witness{offset: -1}, memtable: m}
		m.spans = append(m.spans, s)
		x.covered.insert(s)
	}
	s.To = r.To
	m.records += len(records)
	if n := len(records); n > 0 {
		s.witness = witness{records[n-1].Offset, records[n-1].Sum}
	}

	for len(records) > 0 {
		if rec := &records[0]; rec.Addresses.Len() > 1 {
			x.addAddressesLocked(s, rec)
			records = records[1:]
		} else {
			records = x.addBatchLocked(s, records)
		}
	}
}

// addAddressesLocked lists a record under the terms of all its topics. A filter can then find it
// through the terms of different topics, which only causes an unnecessary read.
func (x *Index) addAddressesLocked(s *span, rec *Record) {
	for a := range rec.Addresses.All() {
		if a.Kind != store.Slashed {
			x.addBatchLocked(s, []Record{{Offset: rec.Offset, Topic: a.Topic}})
		}
	}
}

// addBatchLocked adds the postings of the first few records to the memtable of s, and returns the
// other records. It hashes the whole batch first, so that memtable.prefetch can overlap the cache
// misses.
func (x *Index) addBatchLocked(s *span, records []Record) (rest []Record) {
	var terms [16]topicTerms
	var offsets [len(terms)]posting
	n, previous := 0, ""
	for ; len(records) > 0 && n < len(terms) && records[0].Addresses.Len() <= 1; records = records[1:] {
		switch rec, offset := &records[0], uint32(records[0].Offset-s.From); {
		case rec.Topic == "":
		// Consecutive messages of one topic share a posting, and the topic is hashed only once.
		case rec.Topic == previous && offsets[n-1].to == offset:
			offsets[n-1].to++
		default:
			x.hasher.topicTerms(&terms[n], rec.Topic)
			offsets[n], previous = posting{offset, offset + 1}, rec.Topic
			n++
		}
	}

	m := s.memtable
	m.prefetch(s, terms[:n])
	for i := range n {
		t := &terms[i]
		m.add(slotKey(t.whole, s), offsets[i])
		m.add(slotKey(t.depth, s), offsets[i])
		for _, level := range t.levels[:t.n] {
			m.addTopic(m.add(slotKey(level, s), offsets[i]), t.whole)
		}
	}
	return records
}
