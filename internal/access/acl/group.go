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

// shareLevels is the number of levels in $share/GROUP, which precede a group's filter.
const shareLevels = 2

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
		granted, isForGroup := topic.Overlap(p.expand(r, name, levels), []string{"$share", group, "#"})
		namesTopics := len(granted) > shareLevels
		if isForGroup && namesTopics {
			grant := Entry{Allow: true, Actions: Read, Filter: strings.Join(granted[shareLevels:], "/"), Source: r.Source}
			member.consumable = append(member.consumable, rule{Entry: grant})
		}
	}

	// Deny patterns take precedence over these grants, also for a client that gets no patterns.
	if member.consumable != nil {
		member.consumable = slices.Concat(p.skippedDenies(), member.consumable)
	}
	return member.mayReadFilter(filter)
}

// findJoinDenial returns the rule that keeps the client out of a group, or nil. A grant applies if
// it covers the group's whole filter, and a deny if it matches any part of it.
func (p *Permissions) findJoinDenial(name string, levels []string) *rule {
	denies := func(r *rule) bool { return r.deniesJoining() && overlap(p.expand(r, name, levels), levels) }
	for r := range p.all() {
		if denies(r) {
			return r
		}
		grantsJoining := r.Allow && r.Actions&(Read|Consume) != 0
		if grantsJoining && topic.Covers(p.expand(r, name, levels), levels) {
			return nil
		}
	}

	skipped := p.skippedDenies()
	for i := range skipped {
		if denies(&skipped[i]) {
			return &skipped[i]
		}
	}
	return nil
}

// skippedDenies returns the deny patterns of the ACL file if the client gets no patterns, because
// its ID or user name contains a wildcard. Such a name must not be a way around a deny. That
// matters only for groups, since nothing else is allowed after the patterns have been checked.
func (p *Permissions) skippedDenies() []rule {
	if p.rules == nil || !p.hasWildcardName() {
		return nil
	}
	patterns := p.rules.patterns
	if firstGrant := slices.IndexFunc(patterns, func(r rule) bool { return r.Allow }); firstGrant >= 0 {
		return patterns[:firstGrant]
	}
	return patterns
}
