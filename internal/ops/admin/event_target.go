package admin

import (
	"hash/maphash"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
)

// Target is the set of clients or users that an operator's action was applied to.
type Target struct {
	Kind  string   `json:"kind" enum:"client,user" doc:"What the names identify."`
	Names []string `json:"names" doc:"Up to 10 of the client IDs or user names, each cut at 256 bytes."`
	Count int      `json:"count" doc:"The number of all of them."`

	// hashes stand for the names beyond Names, so that every device of a large batch has the action
	// in its history. The events of a node keep a limited number; see events.trimTargetsLocked.
	hashes []uint64
	seed   maphash.Seed
}

const (
	maxTargetNames = 10
	// hashesPerAction is the average number of hashes for each action that a node can remember. All
	// actions together can therefore have 200,000, which take 1.6 MB.
	hashesPerAction = 200
)

func newTarget(kind string, names ...string) *Target {
	t := &Target{Kind: kind, Names: []string{}, seed: maphash.MakeSeed()}
	for _, name := range names {
		t.add(name)
	}
	return t
}

func (t *Target) add(name string) {
	t.Count++
	switch {
	case t.Kind == health.UserSubject && CheckUserName(name) != nil: // see quoteUser
	case len(t.Names) < maxTargetNames:
		t.Names = append(t.Names, cloneTruncated(name))
	case len(t.hashes) < hashesPerAction*maxActions:
		t.hashes = append(t.hashes, maphash.String(t.seed, truncate(name)))
	}
}

// includes reports whether t has a name of the given kind. t may be nil.
func (t *Target) includes(kind, name string) bool {
	if t == nil || t.Kind != kind || name == "" {
		return false
	}
	name = truncate(name)
	return slices.Contains(t.Names, name) || (len(t.hashes) > 0 && slices.Contains(t.hashes, maphash.String(t.seed, name)))
}

// ledBy returns a copy of t that lists one of its names first.
func (t *Target) ledBy(name string) *Target {
	name = strings.Clone(truncate(name))
	others := slices.DeleteFunc(slices.Clone(t.Names), func(other string) bool { return other == name })
	names := slices.Insert(others, 0, name)
	return &Target{Kind: t.Kind, Names: names[:min(len(names), maxTargetNames)], Count: t.Count}
}

// trimTargetsLocked drops the oldest hashes that exceed the limit. Those actions are then found
// only by their first names.
func (ev *events) trimTargetsLocked() {
	room := hashesPerAction * ev.actions.capacity
	for i := range ev.actions.length {
		e := ev.actions.at(i)
		if e.Target == nil {
			continue
		}
		if len(e.Target.hashes) > room {
			// Pages that are being sent share the old target, and the clone lets the rest be freed.
			trimmed := *e.Target
			trimmed.hashes = slices.Clone(trimmed.hashes[:room])
			e.Target = &trimmed
		}
		room -= len(e.Target.hashes)
	}
}
