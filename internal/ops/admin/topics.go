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
	mostLoud   = 1000        // topics that are counted
	loudWindow = time.Minute // for which they are, before counting begins anew
)

// topics counts some of the messages that clients publish, to find the loudest topics. One that comes when the table is full takes the place of a quiet one.
type topics struct {
	mu     sync.Mutex
	begun  time.Time
	counts map[string]*loudness
	before map[string]*loudness // those of the window before, which lasted as long as it says
	lasted time.Duration
}

type loudness struct{ messages, bytes int64 }

func newTopics() *topics { return &topics{counts: map[string]*loudness{}} }

// OnPublish is for session.Options.Sample: it counts a message that stands for several.
func (h *History) OnPublish(topic string, bytes, times int) {
	t := h.topics
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.turnWindowLocked(now)
	one := t.counts[topic]
	if one == nil {
		one = &loudness{}
		if len(t.counts) >= mostLoud {
			t.forgetQuietLocked()
		}
		t.counts[strings.Clone(topic)] = one
	}
	one.messages += int64(times)
	one.bytes += int64(times * bytes)
}

// forgetQuietLocked makes room: it forgets the quietest of a few topics. A loud one that is forgotten is soon there again.
func (t *topics) forgetQuietLocked() {
	const few = 8
	quietest, looked := "", 0
	for name, l := range t.counts {
		if quietest == "" || l.messages < t.counts[quietest].messages {
			quietest = name
		}
		if looked++; looked == few {
			break
		}
	}
	delete(t.counts, quietest)
}

// turnWindowLocked begins a new window when the time for it has come.
func (t *topics) turnWindowLocked(now time.Time) {
	lasted := now.Sub(t.begun)
	if lasted < loudWindow {
		return
	}
	t.before, t.lasted = t.counts, lasted
	if lasted > 2*loudWindow { // nothing was published for long
		t.before = nil
	}
	t.begun, t.counts = now, map[string]*loudness{}
}

// Loud is a topic with much traffic.
type Loud struct {
	Topic    string  `json:"topic"`
	Messages float64 `json:"messages" doc:"Messages a second that clients of this node publish there, about."`
	Bytes    float64 `json:"bytes" doc:"Bytes of payload a second, about."`
}

// Loudest lists the topics that the clients of this node publish most to, by messages or bytes, within the last minute or two.
func (a *Admin) Loudest(byBytes bool, limit int) []Loud {
	t := a.opts.History.topics
	now := time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.turnWindowLocked(now)
	seconds := now.Sub(t.begun).Seconds()
	total := map[string]loudness{}
	for name, l := range t.counts {
		total[name] = *l
	}
	if t.before != nil {
		seconds += t.lasted.Seconds()
		for name, l := range t.before {
			total[name] = loudness{total[name].messages + l.messages, total[name].bytes + l.bytes}
		}
	}
	value := func(name string) int64 {
		if byBytes {
			return total[name].bytes
		}
		return total[name].messages
	}
	names := slices.SortedFunc(maps.Keys(total), func(a, b string) int { return cmp.Or(cmp.Compare(value(b), value(a)), cmp.Compare(a, b)) })
	loud := []Loud{}
	for _, name := range names[:min(len(names), max(limit, 0), MostListed)] {
		l := total[name]
		loud = append(loud, Loud{Topic: name, Messages: float64(l.messages) / max(seconds, 1), Bytes: float64(l.bytes) / max(seconds, 1)})
	}
	return loud
}
