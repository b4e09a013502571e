package topictree

// Resize sets the tree's memory limit to what the given function makes of the limit that was passed
// to Attach. It evicts topics if the tree has become too large.
func (t *Tree) Resize(limit func(configured int64) int64) {
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		s.limit = limit(t.limit) / shardCount
		s.shrink()
		s.mu.Unlock()
	}
}

// shrink drops chunks until the shard is within its limit, and reduces the index along with them.
func (s *shard) shrink() {
	for s.bytes() > s.limit && len(s.chunks) > 1 {
		last := len(s.chunks) - 1
		chunk := s.chunks[last]
		for offset := 0; offset < len(chunk); {
			e := entryAt(chunk, offset)
			if e.flags&flagRemoved == 0 {
				s.remove(e, s.indexOf(slotFor(e.tag, last, offset)))
				s.evicted++
			}
			offset += e.length()
		}
		s.chunks[last] = nil
		s.chunks, s.chunkTotal, s.current = s.chunks[:last], s.chunkTotal-int64(cap(chunk)), min(s.current, last-1)
		if len(s.slots) > minSlots && 4*s.count < len(s.slots) {
			s.rehash(len(s.slots) / 2)
		}
	}
	s.wanted = nil // it points into the chunks
}
