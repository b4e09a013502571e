package acl

import (
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// MaySubscribe says what of a topic filter, without $share, the client may read. Not allowed: no topic of it for certain. only is then nil, as it is
// when the client may read all of it; else only says which topics it may.
func (p *Permissions) MaySubscribe(filter string) (d Decision, only func(name string) bool) {
	switch {
	case p == nil:
		return Decision{Allowed: true}, nil
	case slices.Contains(p.refused, filter):
		return Decision{Where: p.by}, nil
	case p.free:
		return Decision{Allowed: true}, nil
	}
	d, whole := p.extent(filter)
	if !d.Allowed || whole {
		return d, nil
	}
	return d, func(name string) bool { return p.ask(Read, name, filter).Allowed }
}

// extent compares filters with each other, in the order in which a topic is asked for. It errs to the side of a check for each topic: several rules that cover the
// filter together are not seen to do so.
func (p *Permissions) extent(filter string) (d Decision, whole bool) {
	asked := slices.Collect(topic.Levels(filter))
	var denied [][]string
	n := 0
	for r := range p.all() {
		n++
		if r.Actions&Read == 0 {
			continue
		}
		about := p.spell(r, filter, asked)
		common, some := overlap(about, asked)
		all := covers(about, asked)
		decided := slices.ContainsFunc(denied, func(by []string) bool { return covers(by, common) })
		switch {
		case !some || decided:
		case r.Allow:
			if !d.Allowed {
				d = Decision{Allowed: true, Where: r.Where}
			}
			if all {
				d.Own = n <= len(p.own)
				return d, len(denied) == 0
			}
		case all: // what comes after it does not count
			if !d.Allowed {
				d = Decision{Where: r.Where}
			}
			d.Own = n <= len(p.own)
			return d, false
		default:
			denied = append(denied, about)
		}
	}
	return d, false
}

// spell returns the levels that r is about for this client; nil: none.
func (p *Permissions) spell(r *rule, filter string, asked []string) []string {
	switch {
	case r.All, r.Exact && r.Filter == filter:
		return asked
	case r.Exact:
		return nil
	case r.levels == nil:
		return slices.Collect(topic.Levels(r.Filter))
	case !r.fits(p):
		return nil
	}
	var all []string
	for _, l := range r.levels {
		name := p.name(l.name)
		if strings.ContainsAny(name, "+#") { // no topic has that, so it denies nothing
			return nil
		}
		all = append(all, strings.Split(l.before+name+l.after, "/")...)
	}
	return all
}

// covers reports whether filter a matches every topic that b matches. It may be wrong about "+/#", which is as much as "#".
func covers(a, b []string) bool {
	if len(a) == 0 || beyond(a, b) {
		return false
	}
	for i, want := range a {
		switch {
		case want == "#":
			return true
		case i >= len(b) || b[i] == "#" || want != "+" && want != b[i]:
			return false
		}
	}
	return len(a) == len(b)
}

// overlap returns the filter of the topics that both filters match; not ok: there are none.
func overlap(a, b []string) (both []string, ok bool) {
	if len(a) == 0 || beyond(a, b) || beyond(b, a) {
		return nil, false
	}
	for i := 0; ; i++ {
		switch {
		case i < len(a) && a[i] == "#":
			return append(both, b[i:]...), true
		case i < len(b) && b[i] == "#":
			return append(both, a[i:]...), true
		case i >= len(a) || i >= len(b):
			return both, len(a) == len(b)
		case a[i] == "+":
			both = append(both, b[i])
		case b[i] == "+" || b[i] == a[i]:
			both = append(both, a[i])
		default:
			return nil, false
		}
	}
}

// beyond reports whether b is about topics that begin with $, which a does not match since it begins with a wildcard [MQTT-4.7.2-1].
func beyond(a, b []string) bool {
	return len(a) > 0 && (a[0] == "+" || a[0] == "#") && len(b) > 0 && strings.HasPrefix(b[0], "$")
}
