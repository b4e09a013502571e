package acl

import (
	"iter"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Permissions are the rules about one client. They do not change, and may be asked on any goroutine; nil: it may do everything. The first rule that matches decides:
// those of the login in their order, then the file's: denies of the user, what is granted to him, denies of patterns, grants of patterns. None: denied.
type Permissions struct {
	client, user string
	own          []rule // of the login
	entries      []Entry
	rules        *Rules // nil: there is no file
	section      *section
	refused      []string // see Refusing
	by           string   // who refuses them
	free         bool     // there are neither rules nor entries: the client may do everything else
}

// Decision is an answer.
type Decision struct {
	Allowed bool
	Where   string // names the rule that decided; empty: there is none that matches
	Own     bool   // the rules of the login alone have decided
}

// MayPublish says whether the client may publish to a topic.
func (p *Permissions) MayPublish(name string) Decision { return p.ask(Publish, name, name) }

// MayRead says whether the client may get the messages of a topic.
func (p *Permissions) MayRead(name string) Decision {
	if p != nil && slices.ContainsFunc(p.refused, func(filter string) bool { return topic.Match(filter, name) }) {
		return Decision{Where: p.by}
	}
	return p.ask(Read, name, "")
}

// Refusing returns the same permissions, but that subscriptions with these filters get nothing. by names who says so, for people. What p refused before does not count.
func (p *Permissions) Refusing(filters []string, by string) *Permissions {
	if slices.Equal(p.Refused(), filters) {
		return p
	}
	next := &Permissions{free: true}
	if p != nil {
		next = new(*p)
	}
	if next.refused, next.by = filters, by; next.free && len(filters) == 0 {
		return nil
	}
	return next
}

// Refused are the filters that Refusing was given.
func (p *Permissions) Refused() []string {
	if p == nil {
		return nil
	}
	return p.refused
}

// MadeOf reports whether p has the rules of r.
func (p *Permissions) MadeOf(r *Rules) bool {
	if p == nil {
		return r == nil
	}
	return p.rules == r
}

// Entries are the rules of the login; nil: it has none.
func (p *Permissions) Entries() []Entry {
	if p == nil {
		return nil
	}
	return p.entries
}

// name is the client id or the user name, as level.name has it.
func (p *Permissions) name(which byte) string {
	switch which {
	case 'c':
		return p.client
	case 'u':
		return p.user
	}
	return ""
}

// ask finds the rule that decides on a topic. filter is that of the subscription through which it comes.
func (p *Permissions) ask(a Action, name, filter string) Decision {
	if p == nil || p.free {
		return Decision{Allowed: true}
	}
	for i := range p.own {
		if r := &p.own[i]; r.Actions&a != 0 && r.matches(name, filter, p) {
			return Decision{r.Allow, r.Where, true}
		}
	}
	if r := p.section.find(a, name); r != nil {
		return Decision{Allowed: r.Allow, Where: r.Where}
	}
	patterns := p.patterns()
	for i := range patterns {
		if r := &patterns[i]; r.Actions&a != 0 && r.matches(name, filter, p) {
			return Decision{Allowed: r.Allow, Where: r.Where}
		}
	}
	return Decision{}
}

// patterns are those of the file. Like mosquitto, they give nothing to who has a wildcard in the name or client id.
func (p *Permissions) patterns() []rule {
	if p.rules == nil || strings.ContainsAny(p.client, "+#") || strings.ContainsAny(p.user, "+#") {
		return nil
	}
	return p.rules.patterns
}

// all lists the rules in the order in which they are asked.
func (p *Permissions) all() iter.Seq[*rule] {
	return func(yield func(*rule) bool) {
		lists := [][]rule{p.own, nil, p.patterns()}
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
