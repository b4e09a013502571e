package acl

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// This file has what the rules for $share/ (group.go) and $replay/ (replay.go) have in common.

// findRuleForPrefix returns the rule that decides about a filter with one of these prefixes, or
// nil. A grant applies if it covers the whole filter. A deny applies if it names the prefix and
// matches any part of the filter.
func (p *Permissions) findRuleForPrefix(name string, namesPrefix func(*Entry) bool) *rule {
	levels := slices.Collect(topic.Levels(name))
	denies := func(r *rule) bool {
		return !r.Allow && r.Actions&Read != 0 && namesPrefix(&r.Entry) && overlap(p.expand(r, name, levels), levels)
	}
	for r := range p.all() {
		mayGrant := r.Allow && r.Actions&(Read|Consume) != 0 && (r.All || namesPrefix(&r.Entry))
		if denies(r) || (mayGrant && topic.Covers(p.expand(r, name, levels), levels)) {
			return r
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
// matters only for groups and replays, since nothing else is allowed after the patterns have been
// checked.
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

func (p *Permissions) decisionOf(r *rule) Decision {
	return Decision{Allowed: r.Allow, Source: r.Source, FromAuth: isIn(p.authRules, r)}
}

func isIn(list []rule, r *rule) bool {
	for i := range list {
		if &list[i] == r {
			return true
		}
	}
	return false
}

// remedy says how to give the client a grant. deny is the rule that has refused it, or nil.
func (p *Permissions) remedy(deny *rule, grant Entry) string {
	switch {
	// A topic line overrides only patterns.
	case deny != nil && (p.rules == nil || !isIn(p.rules.patterns, deny)):
		return fmt.Sprintf("remove the rule that denies %.200q (%s)", deny.Filter, deny.Source)
	case p.rules == nil:
		return fmt.Sprintf("allow subscribe for %.200q in the client's token or authentication response", grant.Filter)
	case p.user == "":
		return fmt.Sprintf("add %.200q to the ACL file, before the first user line", grant.line("topic"))
	}
	return fmt.Sprintf("add %.200q to the ACL file, below %.100q", grant.line("topic"), "user "+p.user)
}
