package admin

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	maxCountedTopics = 1000        // the maximum number of topics that are counted
	topicWindow      = time.Minute // the length of one counting window
)

// topics counts a sample of the published messages to find the busiest topics. When the table is
// full, a new topic replaces a quiet one.
type topics struct {
	mu          sync.Mutex
	windowStart time.Time
	counts      map[string]*traffic
	// the counts of the previous window; the lasted field holds that window's length
	before map[string]*traffic
	lasted time.Duration
}

type traffic struct{ messages, bytes int64 }

func newTopics() *topics { return &topics{counts: map[string]*traffic{}} }

// OnPublish is the callback for session.Options.Sample. It counts one sampled message. times is the
// number of messages that the sample represents.
func (h *History) OnPublish(topic string, bytes, times int) {
	t := h.topics
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotateLocked(now)
	one := t.counts[topic]
	if one == nil {
		one = &traffic{}
		if len(t.counts) >= maxCountedTopics {
			t.evictQuietLocked()
		}
		t.counts[strings.Clone(topic)] = one
	}
	one.messages += int64(times)
	one.bytes += int64(times * bytes)
}

// evictQuietLocked makes room by removing the quietest of a few arbitrary topics. If it removes a
// busy topic, that topic soon reappears.
func (t *topics) evictQuietLocked() {
	const sampleSize = 8
	quietest, sampled := "", 0
	for name, l := range t.counts {
		if quietest == "" || l.messages < t.counts[quietest].messages {
			quietest = name
		}
		if sampled++; sampled == sampleSize {
			break
		}
	}
	delete(t.counts, quietest)
}

// rotateLocked starts a new window if the current one has ended.
func (t *topics) rotateLocked(now time.Time) {
	lasted := now.Sub(t.windowStart)
	if lasted < topicWindow {
		return
	}
	t.before, t.lasted = t.counts, lasted
	// the counts are stale, because nothing was published for a long time
	if lasted > 2*topicWindow {
		t.before = nil
	}
	t.windowStart, t.counts = now, map[string]*traffic{}
}

// Loud is the estimated traffic on one of the busiest topics.
type Loud struct {
	Topic    string  `json:"topic"`
	Messages float64 `json:"messages" doc:"Estimated messages per second that this node's clients publish to the topic."`
	Bytes    float64 `json:"bytes" doc:"Estimated payload bytes per second."`
}

// TopTopics returns the topics to which this node's clients have published the most in the last one
// to two minutes, ranked by messages or by bytes.
func (a *Admin) TopTopics(byBytes bool, limit int) []Loud {
	t := a.opts.History.topics
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.rotateLocked(now)
	seconds := now.Sub(t.windowStart).Seconds()
	total := map[string]traffic{}
	for name, l := range t.counts {
		total[name] = *l
	}
	if t.before != nil {
		seconds += t.lasted.Seconds()
		for name, l := range t.before {
			total[name] = traffic{total[name].messages + l.messages, total[name].bytes + l.bytes}
		}
	}
	value := func(name string) int64 {
		if byBytes {
			return total[name].bytes
		}
		return total[name].messages
	}
	names := slices.SortedFunc(maps.Keys(total), func(a, b string) int {
		return cmp.Or(cmp.Compare(value(b), value(a)), cmp.Compare(a, b))
	})
	busiest := []Loud{}
	for _, name := range names[:min(len(names), max(limit, 0), MaxPageSize)] {
		l := total[name]
		busiest = append(busiest, Loud{
			Topic: name, Messages: float64(l.messages) / max(seconds, 1), Bytes: float64(l.bytes) / max(seconds, 1),
		})
	}
	return busiest
}
