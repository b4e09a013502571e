package acl

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A member of a shared subscription group takes messages away from the other members, so joining is
// a permission of its own. The rules whose filters begin with $share/ decide it. If none applies,
// joining is allowed, as in mosquitto.

func (e *Entry) isAboutGroups() bool { return strings.HasPrefix(e.Filter, "$share/") }

func (e *Entry) deniesJoining() bool { return !e.Allow && e.Actions&Read != 0 && e.isAboutGroups() }

// maySubscribeShared is MaySubscribe for $share/group/filter.
func (p *Permissions) maySubscribeShared(group, filter string) (d Decision, only func(name string) bool) {
	name := topic.JoinShare(group, filter)
	levels := slices.Collect(topic.Levels(name))
	if deny := p.findJoinDenial(name, levels); deny != nil {
		return Decision{Source: deny.Source, ByFilter: true}, nil
	}
	member := *p
	for r := range p.all() {
		if r.Actions&Consume == 0 {
			continue
		}
		if granted, ok := topic.Overlap(p.expand(r, name, levels), []string{"$share", group, "#"}); ok && len(granted) > 2 {
			grant := Entry{Allow: true, Actions: Read, Filter: strings.Join(granted[2:], "/"), Source: r.Source}
			member.consumable = append(member.consumable, rule{Entry: grant})
		}
	}
	return member.mayReadFilter(filter)
}

// findJoinDenial returns the rule that keeps the client out of a group, or nil. A grant applies if
// it covers the group's whole filter, and a deny if it matches any part of it.
func (p *Permissions) findJoinDenial(name string, levels []string) *rule {
	denies := func(r *rule) bool {
		if !r.deniesJoining() {
			return false
		}
		_, some := topic.Overlap(p.expand(r, name, levels), levels)
		return some
	}
	for r := range p.all() {
		if denies(r) {
			return r
		}
		if r.Allow && r.Actions&(Read|Consume) != 0 && topic.Covers(p.expand(r, name, levels), levels) {
			return nil
		}
	}
	// Patterns are skipped for a name with a wildcard, which must not be a way around a deny.
	for i := 0; p.rules != nil && i < len(p.rules.patterns); i++ {
		if r := &p.rules.patterns[i]; denies(r) {
			return r
		}
	}
	return nil
}
