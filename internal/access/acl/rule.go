package acl

import (
	"errors"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// rule is an Entry that has been compiled for matching.
type rule struct {
	Entry
	levels []level // the levels of Filter, or nil if it has no placeholder
}

// level is one level of a filter that contains placeholders. The level's text consists of the
// before field, the placeholder's value, and the after field. The placeholder is 'c' for the client
// ID or 'u' for the user name. If it is 0, the before field holds the whole level, which may be a
// wildcard.
type level struct {
	before, after string
	placeholder   byte
}

// Errors returned by CheckFilter.
var (
	errInvalidFilter   = errors.New("not a topic filter")
	errTwoPlaceholders = errors.New("a level may contain only one %c or %u, or the topic's owner would be ambiguous")
)

// CheckFilter returns an error if filter is not valid for an Entry that is not Exact.
func CheckFilter(filter string) error {
	if !topic.ValidFilter(filter) {
		return errInvalidFilter
	}
	_, err := parseLevels(filter)
	return err
}

// newRule compiles e. An invalid entry fails closed: a grant allows nothing, and a deny matches
// every topic.
func newRule(e Entry) rule {
	r := rule{Entry: e}
	var err error
	switch {
	case e.All:
		return r
	case !topic.ValidFilter(e.Filter):
		err = errInvalidFilter
	case !e.Exact:
		r.levels, err = parseLevels(e.Filter)
	}
	if err != nil {
		r.All = !e.Allow
		if e.Allow {
			r.Actions = 0
		}
	}
	return r
}

// parseLevels splits filter into levels. It returns nil if the filter contains neither %c nor %u.
func parseLevels(filter string) (all []level, err error) {
	if !hasPlaceholder(filter) {
		return nil, nil
	}
	for text := range topic.Levels(filter) {
		l := level{before: text}
		if i := placeholderIndex(text); i >= 0 {
			l = level{before: text[:i], placeholder: text[i+1], after: text[i+2:]}
			if hasPlaceholder(l.after) {
				return nil, errTwoPlaceholders
			}
		}
		all = append(all, l)
	}
	return all, nil
}

func hasPlaceholder(s string) bool { return placeholderIndex(s) >= 0 }

// placeholderIndex returns the index of the first %c or %u in s, or -1 if there is none.
func placeholderIndex(s string) int {
	for i := 0; i+1 < len(s); i++ {
		if s[i] == '%' && (s[i+1] == 'c' || s[i+1] == 'u') {
			return i
		}
	}
	return -1
}

// matches reports whether r applies to a topic. For a delivery, filter is the subscription that
// matched the topic.
func (r *rule) matches(name, filter string, p *Permissions) bool {
	switch {
	case r.All:
		return true
	case r.Exact:
		return r.hasFilter(filter, p)
	case r.levels == nil:
		return topic.Match(r.Filter, name)
	}
	return r.canSubstitute(p) && r.matchesLevels(name, p)
}

// hasFilter reports whether the filter of r equals the given one, once the placeholders are
// substituted.
func (r *rule) hasFilter(filter string, p *Permissions) bool {
	if r.levels == nil {
		return r.Filter == filter
	}

	// This runs for deliveries, so it does not build the substituted filter.
	rest, separator := filter, ""
	for _, l := range r.levels {
		for _, part := range [...]string{separator, l.before, p.placeholderValue(l.placeholder), l.after} {
			if !strings.HasPrefix(rest, part) {
				return false
			}
			rest = rest[len(part):]
		}
		separator = "/"
	}
	return rest == "" && r.canSubstitute(p)
}

// canSubstitute reports whether the client's ID and user name may be substituted for the
// placeholders of r.
//
// Substituted values are compared literally, so they never act as wildcards. But a value with a
// slash would span several levels, and a leading $ would reach reserved topics. A grant therefore
// does not apply to such values. A deny still does, so that a client cannot evade it by its choice
// of name.
func (r *rule) canSubstitute(p *Permissions) bool {
	firstLevel := 0 // of the topics that the rule is about
	if r.Actions == Consume {
		firstLevel = shareLevels
	}

	for i, l := range r.levels {
		name := p.placeholderValue(l.placeholder)
		beginsTopic := i == firstLevel && l.before == ""
		switch {
		case l.placeholder == 0:
		case name == "":
			return false
		case !r.Allow:
		case strings.ContainsAny(name, "/+#"), beginsTopic && name[0] == '$':
			return false
		}
	}
	return true
}

// matchesLevels reports whether a topic matches r.levels once the placeholders are substituted.
func (r *rule) matchesLevels(name string, p *Permissions) bool {
	rest, more := name, true // more is true while a level remains, even an empty one
	for i, l := range r.levels {
		wild := l.before == "+" // # is never the first level, because a placeholder precedes it
		switch {
		case wild && i == 0 && strings.HasPrefix(name, "$"): // [MQTT-4.7.2-1]
			return false
		case l.before == "#": // # also matches the parent level
			return true
		case !more:
			return false
		case wild:
			_, rest, more = strings.Cut(rest, "/")
			continue
		}

		for _, part := range [...]string{l.before, p.placeholderValue(l.placeholder), l.after} {
			var ok bool
			rest, ok = strings.CutPrefix(rest, part)
			if !ok {
				return false
			}
		}

		// The level has to end here, or dev/%c would give the client c the topic dev/c2.
		more = rest != ""
		if more {
			if rest[0] != '/' {
				return false
			}
			rest = rest[1:]
		}
	}
	return !more
}
