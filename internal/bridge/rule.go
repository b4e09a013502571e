package bridge

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// Rule selects the topics that cross a bridge. It corresponds to one of mosquitto's topic lines.
type Rule struct {
	Pattern                   string // empty if the rule maps one topic to another
	Out, In                   bool
	QoS                       byte
	LocalPrefix, RemotePrefix string
}

// ruleToken matches a quoted field, a plain field or the separator between rules.
var ruleToken = regexp.MustCompile(`"[^"]*"|[^\s;]+|[;\n]`)

// ParseRules parses rules of the form "pattern [[[out|in|both] qos] local-prefix remote-prefix]",
// separated by semicolons. A field that is empty, or contains a space or a semicolon, is quoted.
func ParseRules(s string) (rules []Rule, err error) {
	var fields []string
	for _, token := range ruleToken.FindAllString(s+"\n", -1) {
		if token != ";" && token != "\n" {
			fields = append(fields, token)
			continue
		}
		if len(fields) == 0 {
			continue
		}
		r, err := parseRule(fields)
		if err != nil {
			return nil, fmt.Errorf("%q: %w", strings.Join(fields, " "), err)
		}
		rules, fields = append(rules, r), nil
	}
	return rules, nil
}

func parseRule(fields []string) (Rule, error) {
	f := [...]string{"", "out", "1", "", ""}
	for i, s := range fields {
		if i > 0 && s[0] == '#' { // a comment
			break
		}
		if i == len(f) {
			return Rule{}, errors.New("too many fields; separate rules with semicolons")
		}
		if len(s) >= 2 && s[0] == '"' && s[len(s)-1] == '"' {
			s = s[1 : len(s)-1]
		}
		f[i] = s
	}
	way := strings.ToLower(f[1])
	r := Rule{Pattern: f[0], Out: way == "out" || way == "both", In: way == "in" || way == "both", LocalPrefix: f[3], RemotePrefix: f[4]}
	switch {
	case !r.Out && !r.In:
		return r, errors.New("the direction must be out, in or both")
	case f[2] != "0" && f[2] != "1" && f[2] != "2":
		return r, errors.New("the QoS must be 0, 1 or 2")
	}
	r.QoS = f[2][0] - '0'
	return r, r.validate()
}

func (r *Rule) validate() error {
	_, _, localShared, localErr := topic.ParseShare(r.localFilter())
	_, remote, remoteShared, remoteErr := topic.ParseShare(r.remoteFilter())
	switch {
	case strings.ContainsAny(r.LocalPrefix+r.RemotePrefix, "+#"):
		return errors.New("a prefix cannot contain wildcards")
	case r.Pattern == "" && (r.LocalPrefix == "" || r.RemotePrefix == ""):
		return errors.New("an empty pattern needs both prefixes")
	case topic.TooDeep(r.localFilter()) || topic.TooDeep(remote):
		return topic.ErrTooDeep
	case localErr != nil || remoteErr != nil || !topic.ValidFilter(r.localFilter()) || !topic.ValidFilter(remote):
		return errors.New("the prefix and the pattern do not form a valid topic filter")
	case r.Out && (localShared || remoteShared):
		return errors.New("$share can only be used with the direction in")
	}
	return nil
}

func (r *Rule) localFilter() string  { return r.LocalPrefix + r.Pattern }
func (r *Rule) remoteFilter() string { return r.RemotePrefix + r.Pattern }

// String returns the rule in the form that ParseRules accepts.
func (r *Rule) String() string {
	way := "both"
	if !r.In {
		way = "out"
	} else if !r.Out {
		way = "in"
	}
	s := fmt.Sprintf("%s %s %d", quote(r.Pattern), way, r.QoS)
	if r.LocalPrefix != "" || r.RemotePrefix != "" {
		s += " " + quote(r.LocalPrefix) + " " + quote(r.RemotePrefix)
	}
	return s
}

func quote(field string) string {
	if field == "" || strings.ContainsAny(field, " \t\r\n\f;") {
		return `"` + field + `"`
	}
	return field
}

// route is one direction of a rule.
type route struct {
	subscription string // the filter to subscribe to
	filter       string // the same filter without a $share prefix
	qos          byte
	from, to     string // the prefix to remove, and the prefix to add
}

// routes maps the topics of one side to the topics of the other side.
type routes []route

func routesOf(rules []Rule) (out, in routes) {
	for i := range rules {
		r := &rules[i]
		if r.Out {
			out = append(out, route{r.localFilter(), r.localFilter(), r.QoS, r.LocalPrefix, r.RemotePrefix})
		}
		if r.In {
			_, filter, _, _ := topic.ParseShare(r.remoteFilter()) // already validated
			in = append(in, route{r.remoteFilter(), filter, r.QoS, r.RemotePrefix, r.LocalPrefix})
		}
	}
	return out, in
}

// translate returns the name of a topic on the other side. As in mosquitto, the first matching rule
// with a prefix decides. ok is false if no rule matches or the result is invalid or too deep.
func (rs routes) translate(name string) (mapped string, ok bool) {
	for i := range rs {
		r := &rs[i]
		if !topic.Match(r.filter, name) {
			continue
		}
		if r.from != "" || r.to != "" {
			mapped = r.to + strings.TrimPrefix(name, r.from)
			return mapped, topic.ValidName(mapped) && !topic.TooDeep(mapped)
		}
		ok = true
	}
	return name, ok
}

// explainUnmapped returns the reason for a drop, given the result of a failed translate.
func explainUnmapped(mapped string) string {
	if topic.TooDeep(mapped) {
		return topic.ErrTooDeep.Error()
	}
	return "no topic rule maps the message to a valid topic"
}

// subscriptions returns the filters to subscribe to, each with the highest QoS of its rules.
func (rs routes) subscriptions() map[string]byte {
	all := map[string]byte{}
	for _, r := range rs {
		all[r.subscription] = max(all[r.subscription], r.qos)
	}
	return all
}

// overlaps reports whether a route can match a message of the given subscription.
func (rs routes) overlaps(subscription string) bool {
	_, filter, _, _ := topic.ParseFilter(subscription, true)
	return slices.ContainsFunc(rs, func(r route) bool { return topic.Overlaps(filter, r.filter) })
}

// qosOf returns the highest QoS of the routes that match a topic.
func (rs routes) qosOf(name string) (qos byte) {
	for i := range rs {
		if topic.Match(rs[i].filter, name) {
			qos = max(qos, rs[i].qos)
		}
	}
	return qos
}

// countRetaining returns the number of subscriptions that get the retained message of a topic.
// Shared subscriptions get none.
func (rs routes) countRetaining(name string) (count int) {
	for i, r := range rs {
		isSame := func(other route) bool { return other.subscription == r.subscription }
		if r.subscription == r.filter && topic.Match(r.filter, name) && !slices.ContainsFunc(rs[:i], isSame) {
			count++
		}
	}
	return count
}
