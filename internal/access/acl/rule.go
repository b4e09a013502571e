package acl

import (
	"errors"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// rule is an Entry that is ready to be asked.
type rule struct {
	Entry
	levels []level // of Filter; nil: there is no name in it
}

// level is one level of a filter with names. With name 0 it is before, which may be a wildcard; else it is before, then the client id ('c') or
// user name ('u'), then after.
type level struct {
	before, after string
	name          byte
}

// What is wrong with a filter.
var (
	errNoFilter = errors.New("not a topic filter")
	errTwoNames = errors.New("%c and %u need a level each: whose topic it is could not be told otherwise")
)

// CheckFilter says what is wrong with the Filter of an Entry that is not Exact; nil: nothing.
func CheckFilter(filter string) error {
	if !topic.ValidFilter(filter) {
		return errNoFilter
	}
	_, err := namesIn(filter)
	return err
}

// newRule makes e ready. One that is broken allows nothing, or denies everything.
func newRule(e Entry) rule {
	r := rule{Entry: e}
	var err error
	switch {
	case e.All:
		return r
	case !topic.ValidFilter(e.Filter):
		err = errNoFilter
	case !e.Exact:
		r.levels, err = namesIn(e.Filter)
	}
	if err != nil {
		if r.All = !e.Allow; e.Allow {
			r.Actions = 0
		}
	}
	return r
}

// namesIn splits filter into levels; nil: it has neither %c nor %u.
func namesIn(filter string) (all []level, err error) {
	if !hasName(filter) {
		return nil, nil
	}
	for text := range topic.Levels(filter) {
		l := level{before: text}
		if i := nameAt(text); i >= 0 {
			l = level{before: text[:i], name: text[i+1], after: text[i+2:]}
			if hasName(l.after) {
				return nil, errTwoNames
			}
		}
		all = append(all, l)
	}
	return all, nil
}

func hasName(s string) bool { return nameAt(s) >= 0 }

// nameAt is where the first %c or %u is; -1: there is none.
func nameAt(s string) int {
	for i := 0; i+1 < len(s); i++ {
		if s[i] == '%' && (s[i+1] == 'c' || s[i+1] == 'u') {
			return i
		}
	}
	return -1
}

// matches reports whether r is about a topic, which is published, or comes through a subscription with filter.
func (r *rule) matches(name, filter string, p *Permissions) bool {
	switch {
	case r.All:
		return true
	case r.Exact:
		return r.Filter == filter
	case r.levels == nil:
		return topic.Match(r.Filter, name)
	}
	return r.fits(p) && r.matchesNames(name, p)
}

// fits reports whether the client's names can stand in r. What they are compared with is whole levels, so no letter in them is a wildcard; a name with a slash would span
// several, and one that begins with $ reach what is not for everybody. That must not win a client anything, but does not help it out of a deny either.
func (r *rule) fits(p *Permissions) bool {
	for i, l := range r.levels {
		name := p.name(l.name)
		switch {
		case l.name == 0:
		case name == "", r.Allow && strings.ContainsAny(name, "/+#"), r.Allow && i == 0 && l.before == "" && name[0] == '$':
			return false
		}
	}
	return true
}

// matchesNames compares name with the levels of r, byte by byte.
func (r *rule) matchesNames(name string, p *Permissions) bool {
	rest, more := name, true // more: there is a level left, which may be empty
	for i, l := range r.levels {
		wild := l.name == 0 && (l.before == "+" || l.before == "#")
		switch {
		case wild && i == 0 && strings.HasPrefix(name, "$"): // [MQTT-4.7.2-1]
			return false
		case wild && l.before == "#": // the parent level too
			return true
		case !more:
			return false
		case wild:
			_, rest, more = strings.Cut(rest, "/")
			continue
		}
		for _, part := range [...]string{l.before, p.name(l.name), l.after} {
			var ok bool
			if rest, ok = strings.CutPrefix(rest, part); !ok {
				return false
			}
		}
		if more = rest != ""; more {
			if rest[0] != '/' {
				return false
			}
			rest = rest[1:]
		}
	}
	return !more
}
