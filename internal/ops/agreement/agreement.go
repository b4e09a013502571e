// Package agreement decides which settings differ between the nodes of a cluster, and when a
// difference has lasted too long. It performs no I/O, and reads no clock.
//
// A key is compared among the nodes that have it. A key that only one release knows, or a bridge
// that only some nodes run, is therefore no difference. Settings.Require makes exceptions.
//
// Each value of a differing key has a timer, which runs while the difference exists. It restarts
// when the value is held by more or by fewer nodes than ever before, which every step of a rollout
// causes. A node in a crash loop only repeats the same numbers, and a stale node's value keeps its
// timer however often the other nodes change theirs. The difference is overdue once a timer has
// reached the grace period.
package agreement

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// maxKeys limits the differences that are tracked. Further keys are counted, and wait for room.
	maxKeys = 256
	// memory is how long the timers are kept after the differing nodes have left. Kubernetes waits
	// up to five minutes before it restarts a crashed node, which then needs time to start.
	memory = 15 * time.Minute
)

// Node is a live node whose settings are known.
type Node struct {
	ID, Name string
	Settings Settings
}

// Difference is a key that has several values.
type Difference struct {
	Key      string
	Variants []Variant // the most common value comes first
	Since    time.Time
	Overdue  bool
	// IsNew is true in the first Result with this difference, and when a further value appears.
	IsNew bool
}

// Variant is one value of a key, with the nodes that have it.
type Variant struct {
	Value string
	Nodes []Node
}

// Result is the outcome of one comparison. Its lists are sorted by key.
type Result struct {
	Differences []Difference
	Ended       []string // the keys that differed in the previous Result, and no longer do
	Omitted     int      // the number of differing keys beyond maxKeys
}

// Tracker follows the differences over time. The zero value is ready to use. It is not safe for
// concurrent use.
type Tracker struct {
	disputes map[string]*dispute // by key
}

// dispute is the history of a key that differs, or that differed until a node left.
type dispute struct {
	since, lastSeen time.Time
	active, overdue bool
	timers          map[string]timer // by value, as of lastSeen
}

type timer struct {
	elapsed      time.Duration
	holders      int // the number of nodes that have the value
	most, fewest int // the maximum of holders, and the minimum since then
}

// Compare takes the current nodes, including the local one.
func (t *Tracker) Compare(now time.Time, grace time.Duration, nodes []Node) (r Result) {
	if t.disputes == nil {
		t.disputes = map[string]*dispute{}
	}

	differing := differingKeys(nodes)
	for _, key := range slices.Sorted(maps.Keys(t.disputes)) {
		if differing[key] {
			continue
		}
		d := t.disputes[key]
		if d.active {
			r.Ended = append(r.Ended, key)
		}
		d.active = false
		if d.isSettled(variantsOf(key, nodes)) || now.Sub(d.lastSeen) > memory {
			delete(t.disputes, key)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(differing)) {
		d := t.disputes[key]
		if d == nil {
			if len(t.disputes) >= maxKeys {
				r.Omitted++
				continue
			}
			d = &dispute{since: now}
			t.disputes[key] = d
		}
		variants := variantsOf(key, nodes)
		isNew := d.advance(now, grace, variants)
		r.Differences = append(r.Differences, Difference{Key: key, Variants: variants, Since: d.since, Overdue: d.overdue, IsNew: isNew})
	}
	return r
}

// isSettled reports whether a node has adopted the remaining value. Otherwise the nodes with other
// values have only left, and may return unchanged.
func (d *dispute) isSettled(remaining []Variant) bool {
	return len(remaining) == 0 || len(remaining[0].Nodes) > d.timers[remaining[0].Value].holders
}

// advance updates the timers of a key that differs now.
func (d *dispute) advance(now time.Time, grace time.Duration, variants []Variant) (isNew bool) {
	isNew = !d.active
	timers := make(map[string]timer, len(variants))
	for _, v := range variants {
		n := len(v.Nodes)
		t, known := d.timers[v.Value]
		switch {
		case !known:
			t, isNew = timer{fewest: n, most: n}, true
		case n > t.most:
			// A starting node hears the others one by one, so the earlier minimum means nothing.
			t = timer{fewest: n, most: n}
		case n < t.fewest:
			t = timer{fewest: n, most: t.most}
		case d.active:
			t.elapsed += now.Sub(d.lastSeen)
		}
		t.holders = n
		timers[v.Value] = t
		d.overdue = d.overdue || t.elapsed >= grace
	}
	d.timers, d.lastSeen, d.active = timers, now, true
	return isNew
}

// differingKeys visits each distinct set of values once, so that equal nodes add little work.
func differingKeys(nodes []Node) map[string]bool {
	distinct := map[string]Settings{}
	for _, n := range nodes {
		distinct[n.Settings.Digest] = n.Settings
	}
	if len(distinct) < 2 {
		return nil
	}

	seen, differing := map[string]string{}, map[string]bool{}
	for _, s := range distinct {
		for key, value := range s.Values {
			if other, ok := seen[key]; ok && other != value {
				differing[key] = true
			}
			seen[key] = value
		}
	}
	return differing
}

func variantsOf(key string, nodes []Node) (variants []Variant) {
	holders := map[string][]Node{}
	for _, n := range nodes {
		if value, ok := n.Settings.Values[key]; ok {
			holders[value] = append(holders[value], n)
		}
	}

	for value, nodes := range holders {
		slices.SortFunc(nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
		variants = append(variants, Variant{value, nodes})
	}
	slices.SortFunc(variants, func(a, b Variant) int {
		return cmp.Or(cmp.Compare(len(b.Nodes), len(a.Nodes)), cmp.Compare(a.Value, b.Value))
	})
	return variants
}
