package acl

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Grants only add up, and the most specific filter does not win. This file finds lines that seem to
// make an exception to a wider grant, such as "topic read locks/#" beside "topic readwrite #". A
// line that only repeats a wider one is harmless, and is not reported. It also finds deny lines
// that can never apply.

// maxComparisons ends the search after a fraction of a second, because its cost is quadratic in the
// size of a section.
const maxComparisons = 5_000_000

// expandCost is the cost of expanding a rule, which allocates, in comparisons, which do not.
const expandCost = 10

// No filter contains a zero byte, so these names match only wildcards and placeholders.
const anyClientID, anyUserName = "\x00c", "\x00u"

// expanded is a rule with the levels of its filter for a certain client.
type expanded struct {
	*rule
	filter []string
}

// overlapSearch holds the state of one search.
type overlapSearch struct {
	*parser
	denied      [][]string // the filters of the deny patterns, for any client
	denyfilters [][]string // the same for the denyfilter patterns
	comparisons int
}

// checkOverlaps must be called while the rules are still in the order of the file.
func (p *parser) checkOverlaps() {
	s := overlapSearch{parser: p}
	for i := range p.rules.patterns {
		if r := &p.rules.patterns[i]; !r.Allow && !r.Exact {
			s.denied = append(s.denied, r.levelsForAnyClient())
		} else if !r.Allow {
			s.denyfilters = append(s.denyfilters, r.levelsForAnyClient())
		}
	}
	for _, deny := range p.prefixDenies {
		s.checkPrefixDeny(deny)
	}
	for _, deny := range p.denyPatterns {
		s.checkDenyPattern(deny)
	}

	patterns := s.expandRules(p.rules.patterns, anyClientID, anyUserName)
	for _, narrow := range patterns {
		if wide := s.findWider(narrow, patterns); wide != nil {
			s.report(narrow, "pattern", wide, "replace that line with patterns for only the topics that need it")
		}
	}
	for _, user := range p.sections {
		if s.comparisons < maxComparisons {
			s.searchSection(user)
			s.checkJoinGrants(user)
		}
	}
}

func (s *overlapSearch) searchSection(user string) {
	own := s.expandRules(s.rules.users[user].rules, "", "")
	if !slices.ContainsFunc(own, expanded.isOneWay) {
		return
	}
	always := slices.Concat(own, s.expandRules(s.rules.patterns, anyClientID, user))
	// A device's ID is usually its user name.
	usually := slices.Concat(own, s.expandRules(s.rules.patterns, user, user))
	for _, narrow := range own {
		denyPattern := fmt.Sprintf("%.200q", "pattern deny "+narrow.Filter)
		if wide := s.findWider(narrow, own); wide != nil {
			s.report(narrow, "topic", wide,
				"narrow that line or, if it may apply to all clients, make it a pattern line and add "+denyPattern)
			continue
		}

		wide := s.findWider(narrow, usually)
		switch {
		case wide == nil || s.isDenied(narrow.filter):
		case s.findWider(narrow, always) != nil:
			s.report(narrow, "topic", wide, "add "+denyPattern+", which leaves these topics to the topic lines of each user")
		default: // the line is needed if the user connects with another ID
			s.warn(narrow.Source, narrow.Filter, fmt.Sprintf(
				"the line has no effect on a client whose ID is %.80q, because %s allows it more: to forbid that, add %s",
				user, wide.Source, denyPattern))
		}
	}
}

// checkJoinGrants warns of a line that admits a user to a group, but to none of its topics.
func (s *overlapSearch) checkJoinGrants(user string) {
	p := s.rules.For(user, user, nil)
	for _, r := range p.section.rules {
		group, filter, isGroup, err := topic.ParseShare(r.Filter)
		if !r.Allow || r.Actions&Read == 0 || !isGroup || err != nil || s.comparisons >= maxComparisons {
			continue
		}
		s.comparisons += expandCost * (len(p.section.rules) + len(s.rules.patterns))
		if d, _ := p.maySubscribeShared(group, filter); d == (Decision{}) {
			s.warn(r.Source, r.Filter,
				"this allows joining the group, but its topics are checked without its prefix: use consume to allow both")
		}
	}
}

// expandRules returns the rules about topics, as they apply to one client.
func (s *overlapSearch) expandRules(rules []rule, client, user string) (all []expanded) {
	s.comparisons += expandCost * len(rules)
	p := Permissions{client: client, user: user}
	for i := range rules {
		if r := &rules[i]; !r.Exact && !r.isAboutGroups() && !r.isAboutReplay() {
			all = append(all, expanded{r, p.expand(r, "", nil)})
		}
	}
	return all
}

func (e expanded) isOneWay() bool { return e.Allow && (e.Actions == Read || e.Actions == Publish) }

// findWider returns a grant of the access that narrow leaves out, if the other grants also make
// narrow unnecessary. Otherwise it returns nil. If a deny overrides both, it returns that deny.
func (s *overlapSearch) findWider(narrow expanded, grants []expanded) (wide *rule) {
	if !narrow.isOneWay() || s.comparisons >= maxComparisons {
		return nil
	}
	s.comparisons += len(grants)
	unnecessary := false
	var deny *rule
	for _, g := range grants {
		switch {
		case !topic.Covers(g.filter, narrow.filter):
		case !g.Allow && g.Actions&Read != 0:
			deny = g.rule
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
	if !unnecessary || wide == nil {
		return nil
	}
	return cmp.Or(deny, wide)
}

// isDenied reports whether a deny pattern may match a part of filter, or a denyfilter pattern is
// within it. A topic line then has an effect, because it takes precedence.
func (s *overlapSearch) isDenied(filter []string) bool {
	s.comparisons += len(s.denied) + len(s.denyfilters)
	return slices.ContainsFunc(s.denied, func(denied []string) bool { return overlap(denied, filter) }) ||
		slices.ContainsFunc(s.denyfilters, func(denied []string) bool { return topic.Covers(filter, denied) })
}

// report rejects narrow, which is a line that begins with kind. The remedy is for a write line,
// because no word forbids only reading.
func (s *overlapSearch) report(narrow expanded, kind string, wide *rule, remedy string) {
	if !wide.Allow {
		s.warn(narrow.Source, narrow.Filter, "the line has no effect, because "+wide.Source+" takes precedence")
		return
	}
	access, other := "write", "reading"
	if narrow.Actions == Read {
		denywrite := Entry{Actions: Publish, Filter: narrow.Filter}
		access, other, remedy = "read", "writing", fmt.Sprintf("write %.200q", denywrite.line(kind))
	}
	s.fail(narrow.Source, fmt.Errorf("%.80q: %s has no effect, because %s still allows %s: to forbid that, %s; otherwise delete the line",
		narrow.Filter, access, wide.Source, other, remedy))
}

// denyLine is a line that denies something, with its first word and the user of its section.
type denyLine struct {
	rule
	kind, user string
}

// checkPrefixDeny rejects a deny for $queue/ or $delayed/, because rules apply to what follows
// these prefixes. Beside a grant with the prefix, it is about ordinary topics.
func (s *overlapSearch) checkPrefixDeny(deny denyLine) {
	prefix, rest, _ := strings.Cut(deny.Filter, "/")
	if s.grantedPrefixes[prefix] {
		return
	}
	meant := deny.Entry
	meant.Filter = topic.JoinShare(prefix, cmp.Or(rest, "#"))
	if prefix == "$delayed" {
		_, meant.Filter, _ = strings.Cut(rest, "/")
	}
	remedy := "delete the line, and set delayedPublish=false"
	if meant.Filter != "" && meant.Filter != "#" {
		remedy = fmt.Sprintf("write %.200q", meant.line(deny.kind))
	}
	s.fail(deny.Source, fmt.Errorf("%.80q: the line denies nothing, because rules never see the prefix %s/: %s",
		deny.Filter, prefix, remedy))
}

// checkDenyPattern rejects a deny pattern that restricts no other pattern, and thus seems to be
// meant for a wider topic line of its section.
func (s *overlapSearch) checkDenyPattern(deny denyLine) {
	section := s.rules.users[deny.user]
	if section == nil || s.comparisons >= maxComparisons {
		return
	}
	// A deny pattern also keeps clients from groups and replays, and restricts all consume lines.
	if deny.isAboutGroups() || deny.isAboutReplay() || s.grantsConsume {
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
			meant := deny.Entry
			meant.Filter = withoutPlaceholders(deny.Filter, deny.user, true)
			s.fail(deny.Source, fmt.Errorf("%.80q: the pattern denies nothing, because the topic line %s takes precedence: write %.200q",
				deny.Filter, g.Source, meant.line("topic")))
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
