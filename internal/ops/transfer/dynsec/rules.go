package dynsec

import (
	"slices"
	"strings"
	"unicode"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// The plugin applies the first matching rule, and has separate rules for publishing, subscribing
// and receiving. In an ACL file, a deny line overrides every grant, and applies to both reading and
// writing. The conversion therefore keeps only the denials that restrict a later grant. It can take
// access away, but never adds any.

// access is a set of topics: those that match a filter in allow and none in deny.
type access struct {
	allow, deny []string
	// The plugin checks these denials only for the grants that follow them, so they belong in deny
	// only once they overlap such a grant.
	denied   []string
	narrowed bool // the set is smaller than the plugin's
}

// add applies the next rule.
func (a *access) add(filter string, allow bool) {
	safe := generalize(filter)
	switch {
	case !allow:
		a.denied = append(a.denied, safe)
	case strings.HasPrefix(filter, "$CONTROL"): // the plugin's own API
	case safe != filter:
		a.narrowed = true
	case !coveredBy(a.denied, filter) && !coveredBy(a.allow, filter):
		for _, d := range a.denied {
			if _, ok := overlap(d, filter); ok && !slices.Contains(a.deny, d) {
				a.deny = append(a.deny, d)
			}
		}
		a.allow = append(a.allow, filter)
	}
}

// hasExceptions reports whether a denial takes away topics that an earlier rule has granted.
func hasExceptions(rules []entry, deny []string) bool {
	for i, grant := range rules {
		for _, d := range deny {
			before := slices.ContainsFunc(rules[:i], func(e entry) bool { return !e.Allow && generalize(e.Topic) == d })
			if _, ok := overlap(d, grant.Topic); ok && grant.Allow && !before {
				return true
			}
		}
	}
	return false
}

// evaluate returns the topics that a list of rules allows. fallback lists the filters that apply if
// no rule matches.
func evaluate(rules []entry, fallback []string) (a access) {
	for _, e := range rules {
		a.add(e.Topic, e.Allow)
	}
	for _, filter := range fallback {
		a.add(filter, true)
	}
	a.narrowed = a.narrowed || hasExceptions(rules, a.deny)
	return a
}

// subscribeRules translates the rules for topic filters into rules for topics: a client can read a
// topic if it may subscribe to a filter that matches it.
func subscribeRules(roles []*role, dollar []string) (rules []entry) {
	refused := map[string]bool{} // filters with wildcards that are denied literally
	noWildcards := slices.ContainsFunc(roles, func(r *role) bool { return r.AllowWildcardSubs != nil && !*r.AllowWildcardSubs })
	for _, r := range roles {
		for _, e := range r.entries("subscribeLiteral") {
			_, _, _, invalid := topic.ParseShare(e.Topic)
			switch wildcard := topic.HasWildcard(e.Topic); {
			case invalid != nil: // no client can subscribe to it
			// This denies no topic, because the client can still subscribe to each one by name.
			// That is no way into a group, though.
			case wildcard && !e.Allow && !isAboutGroups(e):
				refused[e.Topic] = true
			case !e.Allow, !refused[e.Topic] && (!wildcard || !noWildcards):
				rules = append(rules, e)
			}
		}
		for _, e := range r.entries("subscribePattern") {
			rules = append(rules, e)
			// Unlike in MQTT, a leading wildcard in a pattern also matches a level that begins with
			// $.
			switch first, _, _ := strings.Cut(generalize(e.Topic), "/"); {
			case first == "#" && e.Topic == "#":
				rules = append(rules, underEach(e, dollar, "/#")...)
			case first == "+" && (!e.Allow || generalize(e.Topic) == e.Topic):
				rules = append(rules, underEach(e, dollar, generalize(e.Topic)[1:])...)
			}
		}
	}
	return rules
}

// underEach returns a copy of e for each of the given first-level topics, followed by rest.
func underEach(e entry, firsts []string, rest string) (all []entry) {
	for _, first := range firsts {
		if first == "$share" && strings.Count(rest, "/") < 2 && rest != "/#" {
			continue // too short to match a shared subscription
		}
		e.Topic = first + rest
		all = append(all, e)
	}
	return all
}

// dollarLevels returns $SYS, and the other first-level topics that begin with $ and appear in the
// roles. A filter cannot express "all topics that begin with $", so they have to be named.
func dollarLevels(roles []*role) []string {
	levels := []string{"$SYS"}
	for _, r := range roles {
		for _, e := range r.ACLs {
			// Default access never includes $CONTROL, which this broker does not have anyway.
			first := topic.First(generalize(e.Topic))
			if strings.HasPrefix(first, "$") && first != "$share" && !strings.HasPrefix(first,
				"$CONTROL") && !slices.Contains(levels, first) {
				levels = append(levels, first)
			}
		}
	}
	return levels
}

// intersect returns the topics that are in both sets.
func intersect(a, b access) access {
	both := access{narrowed: a.narrowed || b.narrowed}
	for _, x := range a.allow {
		for _, y := range b.allow {
			if common, ok := overlap(x, y); ok && !coveredBy(both.allow, common) {
				both.allow = append(both.allow, common)
			}
		}
	}
	for _, d := range slices.Concat(a.deny, b.deny) {
		if overlapsAny(both.allow, d) && !slices.Contains(both.deny, d) {
			both.deny = append(both.deny, d)
		}
	}
	return both
}

// generalize returns filter if an ACL file can hold it. Otherwise it replaces the offending levels
// with wildcards, so that the result is safe to use in a denial. %c and %u are among them, because
// mosquitto 2.1 substitutes them and 2.0 does not.
func generalize(filter string) string {
	levels := strings.Split(filter, "/")
	for i, l := range levels {
		last := i == len(levels)-1
		if (strings.ContainsAny(l, "+#") && (l != "#" || !last)) || strings.ContainsFunc(l, unicode.IsControl) ||
			strings.Contains(l, "%c") || strings.Contains(l, "%u") || filter == "" ||
			(i == 0 && strings.HasPrefix(l, " ")) || (last && strings.HasSuffix(l, " ")) {
			levels[i] = "+"
		}
	}
	filter = strings.Join(levels, "/")
	if !topic.ValidFilter(filter) {
		return "#"
	}
	return filter
}

// overlap returns the filter that matches the topics that both a and b match. ok is false if there
// are none.
func overlap(a, b string) (both string, ok bool) {
	levels, ok := topic.Overlap(strings.Split(a, "/"), strings.Split(b, "/"))
	both = strings.Join(levels, "/")
	return both, ok && both != "" // no topic is empty
}

// coveredBy reports whether one of the filters matches every topic that filter matches.
func coveredBy(filters []string, filter string) bool {
	return slices.ContainsFunc(filters, func(f string) bool {
		both, ok := overlap(f, filter)
		return ok && both == filter
	})
}

func overlapsAny(filters []string, filter string) bool {
	return slices.ContainsFunc(filters, func(f string) bool {
		_, ok := overlap(f, filter)
		return ok
	})
}
