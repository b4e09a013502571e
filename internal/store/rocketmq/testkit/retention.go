package testkit

import (
	"sort"
	"time"
)

// Expire makes the messages that were stored before a time unreadable, as fileReservedTime does.
// It returns the size of the remaining messages, keyed by topic/queue.
func (b *FakeBroker) Expire(before time.Time) (bytes map[string]int64) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.first, bytes = map[string]int{}, map[string]int64{}
	for key, log := range b.Log {
		b.first[key] = sort.Search(len(log), func(i int) bool { return log[i].At >= before.UnixMilli() })
		for _, m := range log[b.first[key]:] {
			bytes[key] += int64(len(m.Raw.Body) + len(m.Raw.Properties))
		}
	}
	return bytes
}

// Trim makes all current messages of one queue unreadable. key has the form topic/queue.
func (b *FakeBroker) Trim(key string) {
	b.Mu.Lock()
	defer b.Mu.Unlock()
	if b.first == nil {
		b.first = map[string]int{}
	}
	b.first[key] = len(b.Log[key])
}
