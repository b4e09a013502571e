package load

// sequence tracks the sequence numbers that one subscriber receives from one stream.
type sequence struct {
	next uint64
	gaps []gap // missing numbers below next, in ascending order; nil until one is missing
}

// gap is the half-open range [from, to) of missing sequence numbers.
type gap struct{ from, to uint64 }

// maxGaps bounds the number of gaps that are remembered. Older gaps can no longer be filled, so
// their messages remain counted as lost.
const maxGaps = 256

type arrival int

const (
	fresh     arrival = iota // the expected number or a higher one
	late                     // out of order: a higher number arrived first
	duplicate                // already received
)

// observe records the arrival of sequence number n. It returns the kind of arrival, and how many
// numbers were skipped to reach n.
func (s *sequence) observe(n uint64) (v arrival, missed uint64) {
	if n < s.next {
		if s.fill(n) {
			return late, 0
		}
		return duplicate, 0
	}
	missed = s.skip(n)
	s.next = n + 1
	return fresh, missed
}

// skip marks all numbers below n that have not arrived as missing, and returns how many it marked.
func (s *sequence) skip(n uint64) uint64 {
	if n <= s.next {
		return 0
	}
	missed := n - s.next
	if len(s.gaps) == maxGaps {
		s.gaps = append(s.gaps[:0], s.gaps[1:]...)
	}
	s.gaps = append(s.gaps, gap{s.next, n})
	s.next = n
	return missed
}

// fill removes n from the gaps and reports whether it was missing.
func (s *sequence) fill(n uint64) bool {
	for i := range s.gaps {
		g := &s.gaps[i]
		switch {
		case n < g.from || n >= g.to:
			continue
		case n == g.from:
			g.from++
		case n == g.to-1:
			g.to--
		default:
			tail := gap{n + 1, g.to}
			g.to = n
			s.gaps = append(s.gaps, gap{})
			copy(s.gaps[i+2:], s.gaps[i+1:])
			s.gaps[i+1] = tail
		}
		return true
	}
	return false
}
