package acl

import (
	"iter"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Permissions holds the rules that apply to one client. It is immutable and safe for concurrent
// use. A nil *Permissions allows everything.
//
// The first matching rule decides, and access is denied if none matches. Rules are checked in this
// order:
//   - the rules from the authentication method, in the order given
//   - the deny rules, then the grants, in the user's section of the ACL file
//   - the deny patterns, then the granting patterns, of the ACL file
type Permissions struct {
	client, user  string
	authRules     []rule // compiled from entries
	entries       []Entry
	rules         *Rules // nil if there is no ACL file
	section       *section
	consumable    []rule   // rules within one group; see maySubscribeShared
	deniedFilters []string // see WithDeniedFilters
	deniedBy      string   // the source to report for deniedFilters
	unrestricted  bool     // there are no rules, so only deniedFilters restricts the client
}

// Decision is the result of a permission check.
type Decision struct {
	Allowed  bool
	Source   string // the rule that decided, or empty if no rule matched
	FromAuth bool   // the authentication method's rules decided without the ACL file
	// ByFilter means that a subscription is refused for its filter or its group, although the
	// client may be allowed to read the topics.
	ByFilter bool
}

// MayPublish decides whether the client may publish to a topic.
func (p *Permissions) MayPublish(name string) Decision { return p.decide(Publish, name, name) }

// MayRead decides whether the client may receive messages on a topic.
func (p *Permissions) MayRead(name string) Decision {
	if p != nil && slices.ContainsFunc(p.deniedFilters, func(filter string) bool { return topic.Match(filter, name) }) {
		return Decision{Source: p.deniedBy}
	}
	return p.decide(Read, name, "")
}

// WithDeniedFilters returns permissions that equal p, except that subscriptions with the given
// filters receive nothing. The list replaces any filters that p already denies. The last argument
// is reported as the source of these denials.
func (p *Permissions) WithDeniedFilters(filters []string, by string) *Permissions {
	if slices.Equal(p.DeniedFilters(), filters) {
		return p
	}
	next := &Permissions{unrestricted: true}
	if p != nil {
		next = new(*p)
	}
	next.deniedFilters, next.deniedBy = filters, by
	if next.unrestricted && len(filters) == 0 {
		return nil
	}
	return next
}

// DeniedFilters returns the filters that were passed to WithDeniedFilters.
func (p *Permissions) DeniedFilters() []string {
	if p == nil {
		return nil
	}
	return p.deniedFilters
}

// BuiltFrom reports whether p was built from the ACL file r.
func (p *Permissions) BuiltFrom(r *Rules) bool {
	if p == nil {
		return r == nil
	}
	return p.rules == r
}

// Entries returns the rules from the authentication method, or nil if it supplied none.
func (p *Permissions) Entries() []Entry {
	if p == nil {
		return nil
	}
	return p.entries
}

// placeholderValue returns the client ID for 'c' and the user name for 'u'.
func (p *Permissions) placeholderValue(which byte) string {
	switch which {
	case 'c':
		return p.client
	case 'u':
		return p.user
	}
	return ""
}

// decide applies the first rule that matches an action on a topic. For Read, filter is the
// subscription through which the message would be delivered.
func (p *Permissions) decide(a Action, name, filter string) Decision {
	if p == nil || p.unrestricted {
		return Decision{Allowed: true}
	}
	for i := range p.authRules {
		if r := &p.authRules[i]; r.Actions&a != 0 && r.matches(name, filter, p) {
			return Decision{Allowed: r.Allow, Source: r.Source, FromAuth: true}
		}
	}
	if r := p.section.find(a, name); r != nil {
		return Decision{Allowed: r.Allow, Source: r.Source}
	}
	for _, list := range [...][]rule{p.patterns(), p.consumable} {
		for i := range list {
			if r := &list[i]; r.Actions&a != 0 && r.matches(name, filter, p) {
				return Decision{Allowed: r.Allow, Source: r.Source}
			}
		}
	}
	return Decision{}
}

// patterns returns the pattern rules of the ACL file. As in mosquitto, patterns do not apply to a
// client whose ID or user name contains a wildcard.
func (p *Permissions) patterns() []rule {
	if p.rules == nil || p.hasWildcardName() {
		return nil
	}
	return p.rules.patterns
}

func (p *Permissions) hasWildcardName() bool {
	return strings.ContainsAny(p.client, "+#") || strings.ContainsAny(p.user, "+#")
}

// all iterates over the rules in order of precedence.
func (p *Permissions) all() iter.Seq[*rule] {
	return func(yield func(*rule) bool) {
		lists := [][]rule{p.authRules, nil, p.patterns(), p.consumable}
		if p.section != nil {
			lists[1] = p.section.rules
		}
		for _, list := range lists {
			for i := range list {
				if !yield(&list[i]) {
					return
				}
			}
		}
	}
}
