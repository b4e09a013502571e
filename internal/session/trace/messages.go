package trace

import (
	"cmp"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Message is one traced message with its steps in chronological order.
type Message struct {
	Topic string
	// the publisher; empty if that was a client of another node or an application
	From  string
	At    store.Position // Offset is -1 if the message has no position or has not been stored yet
	Steps []Step
}

// Messages groups the recorded steps by message, and returns up to limit messages, newest first. A
// step that concerns a client rather than a message forms its own entry.
func (f *Tracer) Messages(limit int) []Message {
	steps := f.Steps()
	positions := map[uint64]store.Position{} // keyed by Step.Publish
	for i := range steps {
		if s := &steps[i]; s.Publish != 0 && s.At.Offset >= 0 {
			positions[s.Publish] = s.At
		}
	}
	type key struct {
		at      store.Position
		publish uint64
		alone   int
	}
	index := map[key]int{}
	var all []Message
	for i := range steps {
		s := &steps[i]
		at, ok := positions[s.Publish]
		if !ok {
			at = s.At
		}
		k := key{at: at}
		if at.Offset < 0 {
			k.publish = s.Publish
			if s.Publish == 0 {
				k.alone = i + 1
			}
		}
		n, known := index[k]
		if !known {
			n = len(all)
			index[k] = n
			all = append(all, Message{At: at})
		}
		all[n].add(s)
	}
	slices.Reverse(all)
	return all[:min(len(all), limit)]
}

func (m *Message) add(s *Step) {
	m.Steps = append(m.Steps, *s)
	m.Topic = cmp.Or(m.Topic, s.Topic)
	if s.Publish != 0 {
		m.From = s.Client
	}
}

// Steps returns the recorded steps in chronological order.
func (f *Tracer) Steps() []Step {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := slices.Concat(f.steps[f.next:], f.steps[:f.next])
	slices.SortStableFunc(all, func(a, b Step) int { return a.Time.Compare(b.Time) })
	return all
}
