package auth

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// maxRules is the number of rules that one token or response may contain.
const maxRules = 1000

// SuperuserRules returns rules that allow everything. The argument names their source in logs.
func SuperuserRules(where string) []acl.Entry {
	return []acl.Entry{{Allow: true, Actions: acl.Publish | acl.Read, All: true, Source: where}}
}

// ParseRules parses permissions in EMQX's format, the fields is_superuser and acl, from a token or
// an HTTP response. fields is the decoded JSON object. The acl is either a list, in which the first
// matching rule decides:
//
//	[{"permission": "allow", "action": "publish", "topic": "t/${clientid}"}]
//
// or an object that lists everything that is allowed:
//
//	{"pub": ["t/${username}"], "sub": ["eq t/#"], "all": []}
//
// The result is nil if fields contains no permissions. Any unsupported feature is an error, because
// skipping a condition or a deny rule would grant more access than intended. So is a deny rule
// that cannot apply.
func ParseRules(fields map[string]any, client *Request, where string) ([]acl.Entry, error) {
	if isTrue(fields["is_superuser"]) {
		return SuperuserRules(where), nil
	}
	p := ruleParser{commonName: client.CommonName(), where: where}
	if err := p.parse(fields["acl"]); err != nil {
		return nil, fmt.Errorf("acl: %w", err)
	}
	return p.entries, nil
}

// isTrue converts a value to a boolean as EMQX does. The values that count as true are the boolean
// true and integers of 1 or more, including when they are written as strings.
func isTrue(value any) bool {
	text := fmt.Sprint(value)
	n, err := strconv.ParseInt(text, 10, 64)
	return text == "true" || (err == nil && n >= 1)
}

type ruleParser struct {
	commonName string
	where      string
	entries    []acl.Entry
}

func (p *ruleParser) parse(value any) error {
	switch value := value.(type) {
	case nil:
		return nil
	case []any:
		p.entries = []acl.Entry{} // an empty list differs from no list
		for _, rule := range value {
			if err := p.parseRule(rule); err != nil {
				return err
			}
		}
		return acl.CheckEntries(p.entries)
	case map[string]any:
		return p.parseGrants(value)
	}
	return errors.New("want a list or an object")
}

func parseAction(name string) (acl.Action, error) {
	switch name {
	case "publish", "pub":
		return acl.Publish, nil
	case "subscribe", "sub":
		return acl.Read, nil
	case "all":
		return acl.Publish | acl.Read, nil
	}
	return 0, fmt.Errorf("%.40q is not an action: want publish, subscribe or all", name)
}

func (p *ruleParser) parseRule(value any) error {
	rule, ok := value.(map[string]any)
	if !ok {
		return errors.New("a rule is not an object")
	}
	if rule["permission"] != "allow" && rule["permission"] != "deny" {
		return errors.New("a rule has no permission: want allow or deny")
	}
	name, _ := rule["action"].(string)
	action, err := parseAction(name)
	if err != nil {
		return err
	}
	if err := checkConditions(rule); err != nil {
		return err
	}

	filters, isList := rule["topics"].([]any)
	isAllow := rule["permission"] == "allow"
	if !isAllow && !isList && rule["topics"] != nil { // ignoring it would grant what it denies
		return errors.New("in a deny rule, topics is not a list")
	}
	if one := rule["topic"]; one != nil {
		if len(filters) > 0 {
			return errors.New("a rule has both topic and topics")
		}
		filters = []any{one}
	}
	if len(filters) == 0 {
		return errors.New("a rule has no topic")
	}
	return p.add(isAllow, action, filters)
}

// checkConditions rejects a rule that applies to only some clients or messages.
func checkConditions(rule map[string]any) error {
	for _, name := range slices.Sorted(maps.Keys(rule)) {
		switch value := rule[name]; name {
		case "permission", "action", "topic", "topics":
		case "retain":
			if value != nil && value != "all" {
				return errors.New("rules that depend on retain are not supported")
			}
		case "qos":
			if value != nil && !isEveryQoS(value) {
				return errors.New("rules that depend on QoS are not supported")
			}
		default:
			return fmt.Errorf("the field %.40q of a rule is not supported", name)
		}
	}
	return nil
}

// isEveryQoS reports whether value is [0, 1, 2] or "0,1,2", in any order.
func isEveryQoS(value any) bool {
	var levels []string
	switch value := value.(type) {
	case string:
		levels = strings.Split(value, ",")
	case []any:
		for _, level := range value {
			levels = append(levels, fmt.Sprint(level))
		}
	}
	slices.Sort(levels)
	return slices.Equal(slices.Compact(levels), []string{"0", "1", "2"})
}

func (p *ruleParser) parseGrants(grants map[string]any) error {
	for _, name := range slices.Sorted(maps.Keys(grants)) {
		action, err := parseAction(name)
		if err != nil {
			return err
		}
		filters, ok := grants[name].([]any)
		if !ok && grants[name] != nil {
			return fmt.Errorf("%s is not a list of topics", name)
		}
		if err := p.add(true, action, filters); err != nil {
			return err
		}
	}
	if err := acl.CheckEntries(p.entries); err != nil {
		return err
	}
	p.entries = append(p.entries, acl.Entry{Actions: acl.Publish | acl.Read, All: true, Source: p.where})
	return nil
}

func (p *ruleParser) add(allow bool, action acl.Action, filters []any) error {
	if n := len(p.entries) + len(filters); n > maxRules {
		return fmt.Errorf("%d rules, but the maximum is %d", n, maxRules)
	}
	for _, value := range filters {
		text, _ := value.(string)
		e := acl.Entry{Allow: allow, Actions: action, Source: p.where}
		e.Filter, e.Exact = strings.CutPrefix(text, "eq ")
		if !e.Exact {
			var err error
			e.Filter, err = p.expand(text)
			if err != nil {
				return fmt.Errorf("%.200q: %w", text, err)
			}
		}
		p.entries = append(p.entries, e)
	}
	return nil
}

var placeholder = regexp.MustCompile(`\$\{[^}]*\}?`)

// expand turns a topic with EMQX's placeholders into a filter of package acl.
func (p *ruleParser) expand(text string) (filter string, err error) {
	filter = placeholder.ReplaceAllStringFunc(text, func(name string) string {
		switch name {
		case "${clientid}":
			return "%c"
		case "${username}":
			return "%u"
		case "${cert_common_name}":
			// A name such as "#" or "%c" would give the client the topics of other clients.
			isLiteralLevel := p.commonName != "" && !strings.ContainsAny(p.commonName, "/+#%$")
			if !isLiteralLevel {
				err = errors.New("the client has no certificate whose common name can be a topic level")
			}
			return p.commonName
		}
		err = fmt.Errorf("the placeholder %.40s is not supported", name)
		return ""
	})
	if err != nil {
		return "", err
	}
	return filter, acl.CheckFilter(filter)
}
