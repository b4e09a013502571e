package local

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/index"
	"github.com/rocketmqtt/rocketmqtt/internal/store/kv"
)

// topicSummary is a Bloom filter of the topics in the lists of a survey, and of their leading
// levels. It spares a survey the stored filters that match none of them, which are most of those
// that old sessions have left behind.
type topicSummary struct {
	seed maphash.Seed
	bits [1 << 12]uint64
}

// maxSummarized is the number of bytes of a topic that a topicSummary looks at.
const maxSummarized = 256

// summarizeTopics reads all records of the lists. It may return kv.Stop if the survey is late.
func (v *survey) summarizeTopics() (*topicSummary, error) {
	s := &topicSummary{seed: maphash.MakeSeed()}
	for _, l := range slices.Concat(v.kept, v.segments) {
		err := l.each([]index.Range{l.offsets}, func(_ int, h *header, body []byte) error {
			if v.isLate() {
				return kv.Stop
			}
			if h.kind == kindMessage {
				s.add(messageTopic(h, body))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *topicSummary) locate(levels string) (word *uint64, bit uint64) {
	hash := maphash.String(s.seed, levels[:min(len(levels), maxSummarized)])
	return &s.bits[hash/64%uint64(len(s.bits))], 1 << (hash % 64)
}

func (s *topicSummary) add(name string) {
	for end := len(name); end > 0; end = strings.LastIndexByte(name[:min(end, maxSummarized)], '/') {
		word, bit := s.locate(name[:end])
		*word |= bit
	}
}

// mayMatch returns false only if the filter matches none of the topics. s may be nil.
func (s *topicSummary) mayMatch(filter string) bool {
	if s == nil || filter == store.P2P {
		return true
	}
	levels := filter
	if i := strings.IndexAny(filter, "+#"); i >= 0 {
		levels = filter[:max(i-1, 0)]
	}
	if levels == "" {
		return true
	}
	word, bit := s.locate(levels)
	return *word&bit != 0
}
