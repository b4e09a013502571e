// Package sys holds the values that a node publishes under $SYS. They behave like retained
// messages, but are not stored in the log because each node has its own.
package sys

import (
	"cmp"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Values are the current $SYS messages. The zero value is empty.
type Values struct {
	records atomic.Pointer[[]store.Record]
}

// All returns the messages sorted by topic. The caller must not modify them.
func (v *Values) All() []store.Record {
	if p := v.records.Load(); p != nil {
		return *p
	}
	return nil
}

// Set replaces all values, which are keyed by topic, and returns those that have changed.
func (v *Values) Set(values map[string]string) (changed []store.Record) {
	old := v.All()
	all := make([]store.Record, 0, len(values))
	for _, name := range slices.Sorted(maps.Keys(values)) {
		rec := store.Record{Position: store.Position{Offset: -1}, Topic: name, Payload: []byte(values[name]), Retain: true}
		all = append(all, rec)
		i, known := slices.BinarySearchFunc(old, name, func(r store.Record, name string) int { return cmp.Compare(r.Topic, name) })
		if !known || string(old[i].Payload) != values[name] {
			changed = append(changed, rec)
		}
	}
	v.records.Store(&all)
	return changed
}
