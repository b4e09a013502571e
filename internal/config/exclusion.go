package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/bridge"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Bridges and webhooks cannot exclude topics. The notations that people try for that are valid
// topic filters, so the private topic would leave the broker.

var (
	// negatedLevel matches the start of a level that is negated, as in .gitignore or in a regular
	// expression.
	negatedLevel = regexp.MustCompile(`(^|[/ ])(!|\(\?!|\[\^)`)
	// meshtasticNode matches a level that really begins with an exclamation mark.
	meshtasticNode = regexp.MustCompile(`(^|/)![0-9a-f]{8}(/|$)`)
	// exceptWord matches a word that stands in the place of a prefix, as in "# out 1 except a/b".
	exceptWord = regexp.MustCompile(`^(?i:!|-|not|but|except|exclude|excluding|without|ignore|deny)$`)
)

// Exclusion describes a rule that tries to exclude topics.
type Exclusion struct {
	Text  string // names the rule that would work
	Leaks bool   // another rule forwards the topics
}

// DescribeExclusions finds each of a bridge's rules that tries to exclude topics, by the index of
// the rule. keyword precedes each rule that it shows.
func DescribeExclusions(topics, keyword string) map[int]Exclusion {
	rules, _ := bridge.ParseRules(topics) // checkBridge reports the error
	return describeExclusions(rules, func(r bridge.Rule) string { return keyword + r.String() })
}

// reportExclusions reports the bridges and webhooks that try to exclude topics.
func (l *loader) reportExclusions(key string, rules []bridge.Rule, show func(bridge.Rule) string) {
	if l.isDirective(key) { // the translation knows the line of each rule
		return
	}
	found := describeExclusions(rules, show)
	for i := range rules {
		if x, ok := found[i]; ok {
			l.reportIneffective(x.Leaks, "%s: %s", l.withSource(key), x.Text)
		}
	}
}

func (l *loader) reportWebhookExclusions(key string, filters []string) {
	var rules []bridge.Rule
	for _, filter := range filters {
		rules = append(rules, bridge.Rule{Pattern: filter})
	}
	l.reportExclusions(key, rules, func(r bridge.Rule) string { return r.Pattern })
}

func describeExclusions(rules []bridge.Rule, show func(bridge.Rule) string) map[int]Exclusion {
	found := map[int]Exclusion{}
	for i, r := range rules {
		x, ok := parseExclusion(r)
		if !ok {
			continue
		}
		wider := slices.IndexFunc(rules, x.isForwardedBy)
		if wider < 0 && !x.certain {
			continue
		}

		example, effect, remedy := x.rule, "it matches only topics with that very text", "replace it"
		if wider >= 0 {
			example, remedy = rules[wider], "replace both"
			effect = fmt.Sprintf("'%s' still forwards the topic", show(example))
		}
		example.Pattern = strings.TrimPrefix(x.parent, example.LocalPrefix) + "NAME/#"
		text := fmt.Sprintf("'%s' excludes nothing, because there are no exclusions, and %s; %s with a list of the wanted topics, "+
			"such as '%s'", show(r), effect, remedy, show(example))
		found[i] = Exclusion{Text: text, Leaks: wider >= 0}
	}
	return found
}

// exclusion is the presumed meaning of a rule.
type exclusion struct {
	rule    bridge.Rule // without the fields that only express the exclusion
	filter  string      // the topics to exclude
	parent  string      // the levels above them, each with its slash
	certain bool        // the notation is too unusual for a real topic
}

func parseExclusion(r bridge.Rule) (x exclusion, ok bool) {
	x = exclusion{rule: r, certain: true}
	switch mark := negatedLevel.FindStringIndex(r.Pattern); {
	case mark != nil && !meshtasticNode.MatchString(r.Pattern):
		x.filter = r.Pattern[mark[1]:]
		if r.Pattern[mark[0]] == '/' {
			x.parent = r.Pattern[:mark[0]+1]
			x.filter = x.parent + x.filter
			return x, true
		}
	case exceptWord.MatchString(r.LocalPrefix):
		x.filter, x.rule.LocalPrefix, x.rule.RemotePrefix = r.RemotePrefix, "", ""
	case strings.HasPrefix(r.LocalPrefix, "!") && !meshtasticNode.MatchString(r.LocalPrefix):
		x.filter, x.rule.LocalPrefix, x.rule.RemotePrefix = r.LocalPrefix[1:], "", ""
	case strings.IndexAny(r.Pattern, "-^~") == 0:
		x.filter, x.certain = r.Pattern[1:], false
	default:
		return x, false
	}
	name := strings.TrimRight(x.filter, "/#+")
	x.parent = name[:strings.LastIndexByte(name, '/')+1]
	return x, true
}

// isForwardedBy reports whether an ordinary rule matches the topics to exclude, with or without its
// prefix.
func (x exclusion) isForwardedBy(r bridge.Rule) bool {
	_, isExclusion := parseExclusion(r)
	return !isExclusion && (topic.Overlaps(x.filter, r.Pattern) || topic.Overlaps(x.filter, r.LocalPrefix+r.Pattern))
}
