package index

import (
	"strings"

	"github.com/cespare/xxhash/v2"
)

// term is the hash of one property of a topic: one of its levels, its depth, or the whole topic.
// Terms are stored in runs, so changing how they are computed requires a new runVersion.
//
// Two terms collide with a probability of 2^-48. A collision only causes an unnecessary read,
// because the stores match each message against the query. The one exception is described at
// search.readTopics.
type term uint64

const (
	termBits  = 48
	termBytes = termBits / 8

	// maxTopics is the maximum number of distinct topics that are recorded in the posting list for
	// a topic level. See search.readTopics.
	maxTopics = 32

	// maxLevels is the number of topic levels that are indexed. Only exact filters can select by
	// deeper levels.
	maxLevels = 16
)

// hasher computes terms. Its value is a random seed, which keeps clients from choosing topics that
// collide.
type hasher uint64

func (s hasher) mix(h uint64) uint64 {
	const multiplier = 0xD6E8FEB86659FD93
	h ^= uint64(s)
	h = (h ^ h>>32) * multiplier
	return (h ^ h>>32) * multiplier
}

func (s hasher) level(number int, text string) uint64 {
	return s.mix(xxhash.Sum64String(text) + uint64(number+1)*0x9E3779B97F4A7C15)
}

func (s hasher) depth(levels int) term { return toTerm(s.mix(uint64(levels))) }

func toTerm(h uint64) term { return term(h >> (64 - termBits)) }

// topicTerms are the terms under which a message is listed.
type topicTerms struct {
	whole, depth term
	levels       [maxLevels]term
	n            int // number of entries in levels
}

func (s hasher) topicTerms(t *topicTerms, topic string) {
	var whole uint64
	depth, start := 0, 0
	for i := 0; i <= len(topic); i++ {
		if i < len(topic) && topic[i] != '/' {
			continue
		}
		h := s.level(depth, topic[start:i])
		if depth < maxLevels {
			t.levels[depth] = toTerm(h)
		}
		whole = s.mix(whole + h)
		depth, start = depth+1, i+1
	}
	t.whole, t.depth, t.n = toTerm(whole), s.depth(depth), min(depth, maxLevels)
}

// filterTerms returns the terms that every topic matching filter has. It returns none for a filter
// such as "#". Deeper levels come first, because they are usually more selective.
func (s hasher) filterTerms(filter string) (all []term) {
	if !strings.ContainsAny(filter, "+#") {
		var t topicTerms
		s.topicTerms(&t, filter)
		return []term{t.whole}
	}
	levels := strings.Split(filter, "/")
	for i := min(len(levels), maxLevels) - 1; i >= 0; i-- {
		if level := levels[i]; level != "+" && level != "#" {
			all = append(all, toTerm(s.level(i, level)))
		}
	}
	if levels[len(levels)-1] != "#" {
		all = append(all, s.depth(len(levels)))
	}
	return all
}
