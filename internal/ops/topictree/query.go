package topictree

import (
	"bytes"
	"cmp"
	"hash/maphash"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Get returns a topic, or nil if the tree does not have it.
func (t *Tree) Get(name string) *Topic {
	t.flush()
	hash, c := maphash.String(t.seed, name), t.clock()
	s := &t.shards[shardOf(hash)]
	s.mu.RLock()
	defer s.mu.RUnlock()
	if e, _ := s.find(tagOf(hash), []byte(name)); e != nil {
		return c.topicOf(e)
	}
	return nil
}

// scan calls visit for every entry, and returns the time of the scan. It locks one chunk at a time,
// so a publisher waits for a few microseconds at most. The price is that a topic whose entry moves
// during the scan, because its value has grown, may be visited twice.
func (t *Tree) scan(visit func(c *clock, e *entry)) clock {
	t.scanMu.Lock()
	defer t.scanMu.Unlock()
	t.flush()
	c := t.clock()
	for i := range t.shards {
		for chunk := 0; t.shards[i].scanChunk(chunk, &c, visit); {
			chunk++
		}
	}
	return c
}

func (s *shard) scanChunk(i int, c *clock, visit func(*clock, *entry)) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if i >= len(s.chunks) {
		return false
	}
	for chunk, offset := s.chunks[i], 0; offset < len(chunk); {
		e := entryAt(chunk, offset)
		if e.flags&flagRemoved == 0 {
			visit(c, e)
		}
		offset += e.length()
	}
	return true
}

// ranking collects the topics with the lowest ranks. Equal ranks are ordered by name.
type ranking struct {
	limit int
	best  []ranked // sorted
}

type ranked struct {
	rank  int64
	topic *Topic
}

func (r *ranking) offer(c *clock, e *entry, rank int64) {
	compare := func(have ranked, name string) int {
		if have.rank != rank {
			return cmp.Compare(have.rank, rank)
		}
		return strings.Compare(have.topic.Name, name)
	}
	if len(r.best) >= r.limit && (r.limit <= 0 || compare(r.best[r.limit-1], e.name()) < 0) {
		return
	}
	if i, found := slices.BinarySearchFunc(r.best, e.name(), compare); !found {
		r.best = slices.Insert(r.best[:min(len(r.best), r.limit-1)], i, ranked{rank, c.topicOf(e)})
	}
}

func (r *ranking) topics() []*Topic {
	all := make([]*Topic, len(r.best))
	for i := range all {
		all[i] = r.best[i].topic
	}
	return all
}

// Busiest returns the topics with the highest rate of messages or of payload bytes. It omits idle
// topics and $SYS.
func (t *Tree) Busiest(byBytes bool, limit int) []*Topic {
	r := ranking{limit: limit}
	t.scan(func(c *clock, e *entry) {
		traffic, bytes := e.recent(c.period)
		if byBytes {
			traffic = bytes
		}
		if traffic > 0 && !isSystem(e.name()) {
			r.offer(c, e, -int64(traffic))
		}
	})
	return r.topics()
}

// Search finds the topics that contain every word of text, ignoring case. It returns up to limit of
// those that sort after the given name, whether more follow, and the total number of matches.
func (t *Tree) Search(text, after string, limit int) (page []*Topic, more bool, total int64) {
	words := bytes.Fields(appendLower(nil, text))
	r := ranking{limit: limit + 1}
	var lower []byte
	t.scan(func(c *clock, e *entry) {
		lower = appendLower(lower[:0], e.name())
		for _, word := range words {
			if !bytes.Contains(lower, word) {
				return
			}
		}
		total++
		if e.name() > after {
			r.offer(c, e, 0)
		}
	})
	page = r.topics()
	return page[:min(len(page), limit)], len(page) > limit, total
}

// appendLower appends s in lower case. Most topics need no change, which is the fast path.
func appendLower(dst []byte, s string) []byte {
	i := 0
	for i < len(s) && s[i] < utf8.RuneSelf && s[i]-'A' > 'Z'-'A' {
		i++
	}
	dst = append(dst, s[:i]...)
	for _, r := range s[i:] {
		switch {
		case r >= utf8.RuneSelf:
			dst = utf8.AppendRune(dst, unicode.ToLower(r))
		case r >= 'A' && r <= 'Z':
			dst = append(dst, byte(r)+'a'-'A')
		default:
			dst = append(dst, byte(r))
		}
	}
	return dst
}

// Similar returns topics that someone who typed name may have meant. Those that differ only in
// case, white space and empty levels come first, followed by those with one typo. A different digit
// is not a typo, because fleet/7 and fleet/8 are usually different devices.
func (t *Tree) Similar(name string, limit int) []*Topic {
	want := normalize(appendLower(nil, name))
	r := ranking{limit: limit}
	var have []byte
	t.scan(func(c *clock, e *entry) {
		have = normalize(appendLower(have[:0], e.name()))
		switch {
		case e.name() == name:
		case bytes.Equal(have, want):
			r.offer(c, e, 0)
		case differByTypo(have, want):
			r.offer(c, e, 1)
		}
	})
	return r.topics()
}

// normalize removes white space and empty levels in place.
func normalize(name []byte) []byte {
	out := name[:0]
	for _, b := range name {
		if b > ' ' && (b != '/' || (len(out) > 0 && out[len(out)-1] != '/')) {
			out = append(out, b)
		}
	}
	return bytes.TrimSuffix(out, []byte("/"))
}

// differByTypo reports whether one insertion, deletion, substitution or transposition of bytes
// other than digits turns a into b. Replacing a whole level, as in line/a and line/b, is no typo.
func differByTypo(a, b []byte) bool {
	if len(a) > len(b)+1 || len(b) > len(a)+1 {
		return false
	}
	before, after := byte('/'), byte('/') // the bytes around the difference
	for len(a) > 0 && len(b) > 0 && a[0] == b[0] {
		before, a, b = a[0], a[1:], b[1:]
	}
	for len(a) > 0 && len(b) > 0 && a[len(a)-1] == b[len(b)-1] {
		after, a, b = a[len(a)-1], a[:len(a)-1], b[:len(b)-1]
	}
	const digits = "0123456789"
	swapped := len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
	edited := len(a) <= 1 && len(b) <= 1 && (before != '/' || after != '/')
	return (swapped || edited) && !bytes.ContainsAny(a, digits) && !bytes.ContainsAny(b, digits)
}
