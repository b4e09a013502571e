package trace

import (
	"cmp"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Message is one message and its steps, in the order of their times.
type Message struct {
	Topic string
	From  string         // its publisher; empty: another node has it, or an application
	At    store.Position // Offset -1: it has no place, or did not get one yet
	Steps []Step
}

// Messages puts together what was noted, the newest message first, most at most. What happened to a client without a message is one of its own.
func (f *Follower) Messages(most int) []Message {
	steps := f.Steps()
	places := map[uint64]store.Position{} // of publishes
	for i := range steps {
		if s := &steps[i]; s.Publish != 0 && s.At.Offset >= 0 {
			places[s.Publish] = s.At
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
		at, ok := places[s.Publish]
		if !ok {
			at = s.At
		}
		k := key{at: at}
		if at.Offset < 0 {
			if k.publish = s.Publish; s.Publish == 0 {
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
	return all[:min(len(all), most)]
}

func (m *Message) add(s *Step) {
	m.Steps = append(m.Steps, *s)
	m.Topic = cmp.Or(m.Topic, s.Topic)
	if s.Publish != 0 {
		m.From = s.Client
	}
}

// Steps is what was noted, in order of time.
func (f *Follower) Steps() []Step {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := slices.Concat(f.steps[f.next:], f.steps[:f.next])
	slices.SortStableFunc(all, func(a, b Step) int { return a.Time.Compare(b.Time) })
	return all
}
