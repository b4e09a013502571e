package acl

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// MaySubscribe decides how much of a topic filter the client may read. If the filter has a $share
// prefix, the client must also be allowed to join the group. There are three outcomes:
//   - d.Allowed is false and only is nil: the client may read none of the matching topics.
//   - d.Allowed is true and only is nil: it may read all of them.
//   - d.Allowed is true and only is not nil: each topic must be checked with only.
func (p *Permissions) MaySubscribe(filter string) (d Decision, only func(name string) bool) {
	switch {
	case p == nil:
		return Decision{Allowed: true}, nil
	case slices.Contains(p.deniedFilters, filter):
		return Decision{Source: p.deniedBy}, nil
	case p.unrestricted:
		return Decision{Allowed: true}, nil
	}
	if group, inner, shared, _ := topic.ParseShare(filter); shared {
		return p.maySubscribeShared(group, inner)
	}
	return p.mayReadFilter(filter)
}

func (p *Permissions) mayReadFilter(filter string) (d Decision, only func(name string) bool) {
	d, allTopics := p.coverage(filter)
	if !d.Allowed || allTopics {
		return d, nil
	}
	return d, func(name string) bool { return p.decide(Read, name, filter).Allowed }
}

// Narrow returns filters that together match every topic that the client may read through the given
// filter, which has no $share prefix. They may also match topics that a rule denies.
func (p *Permissions) Narrow(filter string) (filters []string) {
	if p == nil || p.unrestricted {
		return []string{filter}
	}
	levels := slices.Collect(topic.Levels(filter))
	for r := range p.all() {
		if !r.Allow || r.Actions&Read == 0 {
			continue
		}
		common, some := topic.Overlap(p.expand(r, filter, levels), levels)
		narrow := strings.Join(common, "/")
		if some && narrow != "" { // + and /# overlap only in the empty name, which is not a topic
			filters = append(filters, narrow)
		}
	}
	return filters
}

// coverage compares the given filter with the filter of each rule, in order of precedence.
// allTopics is true if the client may read every topic that the given filter matches.
//
// The result is conservative. If several rules cover the filter only in combination, allTopics is
// false, and each topic is checked on delivery.
func (p *Permissions) coverage(filter string) (d Decision, allTopics bool) {
	filterLevels := slices.Collect(topic.Levels(filter))
	var denied [][]string
	n := 0
	for r := range p.all() {
		n++
		if r.Actions&Read == 0 {
			continue
		}

		fromAuth := n <= len(p.authRules)
		ruleLevels := p.expand(r, filter, filterLevels)
		common, some := topic.Overlap(ruleLevels, filterLevels)
		all := topic.Covers(ruleLevels, filterLevels)
		// A grant within an earlier deny would accept a subscription that never gets a message.
		decided := slices.ContainsFunc(denied, func(by []string) bool { return topic.Covers(by, common) })
		switch {
		case !some || decided:
		case r.Allow:
			if !d.Allowed {
				d = Decision{Allowed: true, Source: r.Source}
			}
			if all {
				d.FromAuth = fromAuth
				return d, len(denied) == 0
			}
		case all: // this deny covers the filter, so later rules are irrelevant
			// A denyfilter line also overrides earlier grants for a part of the filter. Otherwise
			// the subscription would succeed, and silently miss the topics of the later grants.
			isDenyfilter := r.Exact && !fromAuth
			if !d.Allowed || isDenyfilter {
				d = Decision{Source: r.Source, ByFilter: r.Exact}
			}
			d.FromAuth = fromAuth
			return d, false
		default:
			denied = append(denied, ruleLevels)
		}
	}
	return d, false
}

// expand returns the levels of r's filter with the client's values substituted, or nil if r cannot
// match.
func (p *Permissions) expand(r *rule, filter string, filterLevels []string) []string {
	switch {
	case r.All, r.Exact && r.hasFilter(filter, p):
		return filterLevels
	case r.Exact:
		return nil
	case r.levels == nil:
		return slices.Collect(topic.Levels(r.Filter))
	case !r.canSubstitute(p):
		return nil
	}
	var all []string
	for _, l := range r.levels {
		name := p.placeholderValue(l.placeholder)
		// topics never contain wildcards, so this deny matches nothing
		if strings.ContainsAny(name, "+#") {
			return nil
		}
		all = append(all, strings.Split(l.before+name+l.after, "/")...)
	}
	return all
}
