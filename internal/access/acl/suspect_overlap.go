package acl

import (
	"fmt"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Grants only add up, and the most specific filter does not win. This file finds lines that seem to
// make an exception to a wider grant, such as "topic read locks/#" beside "topic readwrite #". A
// line that only repeats a wider one is harmless, and is not reported.

// maxComparisons ends the search after a fraction of a second, because its cost is quadratic in the
// size of a section.
const maxComparisons = 5_000_000

// expanded is a rule with the levels of its filter for a certain client.
type expanded struct {
	*rule
	filter []string
}

// overlapSearch holds the state of one search.
type overlapSearch struct {
	*parser
	denied      [][]string // the filters of the deny patterns, for any client
	comparisons int
}

// warnOfOverlaps must be called while the rules are still in the order of the file.
func (p *parser) warnOfOverlaps() {
	s := overlapSearch{parser: p}
	for i := range p.rules.patterns {
		if r := &p.rules.patterns[i]; !r.Allow && !r.Exact {
			s.denied = append(s.denied, r.levelsForAnyClient())
		}
	}

	// No filter contains a zero byte, so these names match only wildcards and placeholders.
	patterns := s.expandRules(p.rules.patterns, "\x00c", "\x00u")
	for _, narrow := range patterns {
		if wide := s.findWider(narrow, patterns); wide != nil {
			s.report(narrow, wide, "replace that line with patterns for only the topics that need it")
		}
	}
	for _, user := range p.sections {
		if s.comparisons < maxComparisons {
			s.searchSection(user)
		}
	}
	for _, deny := range p.denyPatterns {
		s.checkDenyPattern(deny)
	}
}

func (s *overlapSearch) searchSection(user string) {
	own := s.expandRules(s.rules.users[user].rules, "", "")
	if !slices.ContainsFunc(own, expanded.isOneWay) {
		return
	}
	// A device's client ID is usually its user name.
	all := append(slices.Clip(own), s.expandRules(s.rules.patterns, user, user)...)
	for _, narrow := range own {
		if wide := s.findWider(narrow, own); wide != nil {
			s.report(narrow, wide, "narrow that line or, if it may apply to all clients, make it a pattern line and add %.100q",
				"pattern deny "+narrow.Filter)
		} else if wide := s.findWider(narrow, all); wide != nil && !s.isDenied(narrow.filter) {
			s.report(narrow, wide, "add %.100q, which leaves these topics to the topic lines of each user", "pattern deny "+narrow.Filter)
		}
	}
}

// expandRules returns the grants of topics and the denywrite lines, as they apply to one client.
func (s *overlapSearch) expandRules(rules []rule, client, user string) (grants []expanded) {
	const cost = 10 // expanding a rule allocates, and comparing two does not
	s.comparisons += cost * len(rules)
	p := Permissions{client: client, user: user}
	for i := range rules {
		if r := &rules[i]; (r.Allow || r.Actions == Publish) && !r.isAboutGroups() {
			grants = append(grants, expanded{r, p.expand(r, "", nil)})
		}
	}
	return grants
}

func (e expanded) isOneWay() bool { return e.Allow && (e.Actions == Read || e.Actions == Publish) }

// findWider returns a grant of the access that narrow leaves out, if the other grants also make
// narrow unnecessary. Otherwise it returns nil.
func (s *overlapSearch) findWider(narrow expanded, grants []expanded) (wide *rule) {
	if !narrow.isOneWay() || s.comparisons >= maxComparisons {
		return nil
	}
	s.comparisons += len(grants)
	unnecessary := false
	for _, g := range grants {
		switch {
		case !topic.Covers(g.filter, narrow.filter):
		case !g.Allow:
			if narrow.Actions == Read {
				return nil // a denywrite line makes the exception
			}
		case g.isOneWay() && slices.Equal(g.filter, narrow.filter):
			if g.Actions != narrow.Actions {
				return nil // the two lines spell out readwrite
			}
		default:
			unnecessary = unnecessary || g.Actions&narrow.Actions != 0
			if wide == nil && g.Actions != narrow.Actions {
				wide = g.rule
			}
		}
	}
	if !unnecessary {
		return nil
	}
	return wide
}

// isDenied reports whether a deny pattern may match a part of filter. A topic line then has an
// effect, because it takes precedence.
func (s *overlapSearch) isDenied(filter []string) bool {
	s.comparisons += len(s.denied)
	return slices.ContainsFunc(s.denied, func(denied []string) bool { return overlap(denied, filter) })
}

// report warns of narrow. The remedy is for a write line, because no word forbids only reading.
func (s *overlapSearch) report(narrow expanded, wide *rule, remedy string, args ...any) {
	access, other, advice := "read", "writing", "replace read with denywrite"
	if narrow.Actions == Publish {
		access, other, advice = "write", "reading", fmt.Sprintf(remedy, args...)
	}
	why := fmt.Sprintf("%s has no effect, because %s still allows %s: to forbid that, ", access, wide.Source, other)
	s.warn(narrow.Source, narrow.Filter, why+advice)
}

// denyPattern is a pattern line that denies something, and the user whose section it is written in.
type denyPattern struct {
	rule
	user string
}

// word returns the line's access keyword.
func (d *denyPattern) word() string {
	switch {
	case d.Exact:
		return "denyfilter"
	case d.Actions == Publish:
		return "denywrite"
	}
	return "deny"
}

// checkDenyPattern reports a deny pattern that restricts no other pattern, and thus seems to be
// meant for a wider topic line of its section.
func (s *overlapSearch) checkDenyPattern(deny denyPattern) {
	section := s.rules.users[deny.user]
	if section == nil || s.comparisons >= maxComparisons {
		return
	}
	// A deny pattern also keeps clients out of groups, and restricts every user's consume lines.
	if deny.isAboutGroups() || s.grantsConsume {
		return
	}
	if deny.Exact && len(s.sections) > 1 { // it also overrides the narrower grants of other users
		return
	}

	denied := deny.levelsForAnyClient()
	s.comparisons += len(s.rules.patterns)
	isRestricted := func(r rule) bool { return r.Allow && overlap(r.levelsForAnyClient(), denied) }
	if slices.ContainsFunc(s.rules.patterns, isRestricted) {
		return
	}

	for _, g := range s.expandRules(section.rules, "", "") {
		overrides := g.Allow && g.Actions&deny.Actions != 0 && topic.Covers(g.filter, denied)
		// A grant of the very same topics is a deliberate exception for this user.
		isException := !deny.Exact && slices.Equal(g.filter, denied)
		if overrides && !isException {
			s.warn(deny.Source, deny.Filter, fmt.Sprintf(
				"pattern %s has no effect, because the topic line %s takes precedence: use topic %[1]s in that section",
				deny.word(), g.Source))
			return
		}
	}
}

// levelsForAnyClient returns the levels of r's filter, with + for each that has a placeholder.
func (r *rule) levelsForAnyClient() []string {
	levels := slices.Collect(topic.Levels(r.Filter))
	for i, l := range r.levels {
		if l.placeholder != 0 {
			levels[i] = "+"
		}
	}
	return levels
}

func overlap(a, b []string) bool {
	_, some := topic.Overlap(a, b)
	return some
}
