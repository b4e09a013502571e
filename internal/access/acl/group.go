package acl

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// A member of a shared subscription group takes messages away from the other members, so joining is
// a permission of its own. The rules whose filters begin with $share/ decide it. If none applies,
// joining is allowed as in mosquitto, but only while no rule grants any group: whoever admits one
// user to a group does not mean to admit all others.

func (e *Entry) isAboutGroups() bool { return strings.HasPrefix(e.Filter, "$share/") }

func (e *Entry) grantsGroups() bool { return e.Allow && e.isAboutGroups() }

// MayJoin decides whether the client may be a member of the group $share/GROUP/FILTER, regardless
// of the topics that it may read.
func (p *Permissions) MayJoin(name string) Decision {
	if p == nil || p.unrestricted {
		return Decision{Allowed: true}
	}
	switch r := p.findRuleForPrefix(name, (*Entry).isAboutGroups); {
	case r != nil && !r.Allow:
		return Decision{Source: r.Source, ByFilter: true}
	case r == nil && p.needsGrantToJoin():
		return Decision{ByFilter: true}
	}
	return Decision{Allowed: true}
}

func (p *Permissions) needsGrantToJoin() bool {
	return (p.rules != nil && p.rules.grantsGroups) || slices.ContainsFunc(p.entries, func(e Entry) bool { return e.grantsGroups() })
}

// RemedyForGroup says how to admit a client that MayJoin has refused.
func (p *Permissions) RemedyForGroup(name string) string {
	grant := Entry{Allow: true, Actions: Read, Filter: name}
	_, filter, _, _ := topic.ParseShare(name)
	if d, _ := p.coverage(filter); !d.Allowed {
		grant.Actions = Consume
	}
	return p.remedy(p.findRuleForPrefix(name, (*Entry).isAboutGroups), grant)
}

// shareLevels is the number of levels in $share/GROUP, which precede a group's filter.
const shareLevels = 2

// maySubscribeShared is MaySubscribe for $share/group/filter.
func (p *Permissions) maySubscribeShared(group, filter string) (d Decision, only func(name string) bool) {
	name := topic.JoinShare(group, filter)
	if d := p.MayJoin(name); !d.Allowed {
		return d, nil
	}

	levels := slices.Collect(topic.Levels(name))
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
