package topictree

import (
	"hash/maphash"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// MergeRetained brings the retained state of all topics in line with the store. Messages alone
// cannot do that, because retained messages also survive restarts, expire, and are published on
// other nodes.
//
// list must call add for every retained message, with the time at which it was stored. A message
// that the tree observes in the meantime takes precedence. Retained messages never evict other
// topics; see Stats.RetainedOmitted. Calls to MergeRetained must not overlap.
func (t *Tree) MergeRetained(list func(add func(rec *store.Record, at time.Time)) error) error {
	if t.limit == 0 {
		return nil
	}
	t.flush()
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		s.merge++
		s.mu.Unlock()
	}
	c, omitted := t.clock(), int64(0)
	err := list(func(rec *store.Record, at time.Time) {
		hash := maphash.String(t.seed, rec.Topic)
		if len(rec.Topic) > MaxName || !t.shards[shardOf(hash)].addRetained(tagOf(hash), rec, c.now-c.wall.Sub(at).Milliseconds()) {
			omitted++
		}
	})
	if err != nil {
		return err
	}
	t.omitted.Store(omitted)
	t.flush()
	for i := range t.shards {
		for chunk := 0; t.shards[i].sweepRetained(chunk); {
			chunk++
		}
	}
	return nil
}

// addRetained records a stored retained message, and reports whether there was room for it.
func (s *shard) addRetained(tag uint32, rec *store.Record, at int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	name := []byte(rec.Topic)
	e, _ := s.find(tag, name)
	if e != nil && e.merge == s.merge {
		return true
	}
	if e == nil || e.messages == 0 {
		valueLen := min(len(rec.Payload), longValue)
		fits := e != nil && valueLen <= int(e.valueCap)
		hasRoom := !fits && s.makeRoom(entryBytes(len(name), s.valueCapacity(valueLen)))
		var slot int
		e, slot = s.find(tag, name)
		if hasRoom { // makeRoom may have moved the entry and its slot
			e = s.resize(e, slot, tag, name, valueLen, at)
		}
		if e == nil {
			return false
		}
		e.last = at
		e.setLast(rec.Payload, uint32(len(rec.Payload)), flags(rec.QoS)|flagRetain)
	}
	e.flags, e.merge = e.flags|flagRetained, s.merge
	return true
}

// sweepRetained clears the retained state of the entries in chunk i that the current merge has not
// confirmed. It returns false if there is no such chunk.
func (s *shard) sweepRetained(i int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i >= len(s.chunks) {
		return false
	}
	for offset := 0; offset < len(s.chunks[i]); {
		e := entryAt(s.chunks[i], offset)
		if e.flags&flagRemoved == 0 && e.merge != s.merge && !isSystem(e.name()) {
			e.flags, e.merge = e.flags&^flagRetained, s.merge
			if e.messages == 0 {
				s.remove(e, s.indexOf(slotFor(e.tag, i, offset)))
			}
		}
		offset += e.length()
	}
	return true
}

// isSystem reports whether a topic holds one of the node's own values, which behave like retained
// messages but are not in the store.
func isSystem(name string) bool { return strings.HasPrefix(name, "$SYS/") }
