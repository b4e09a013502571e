package acl

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// mostMistakes is how many of a file are told.
const mostMistakes = 10

// Parse reads a file in the form of mosquitto's acl_file. name is what people know it by. The error lists mistakes, one on a line.
func Parse(name string, text []byte) (*Rules, error) {
	p := parser{rules: &Rules{users: map[string]*section{}}}
	var mistakes []error
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		if err := p.line(line, fmt.Sprintf("%s:%d", name, n)); err != nil {
			if len(mistakes) == mostMistakes {
				break
			}
			mistakes = append(mistakes, fmt.Errorf("%s:%d: %w", name, n, err))
		}
	}
	if len(mistakes) > 0 {
		return nil, errors.Join(mistakes...)
	}
	p.finish()
	return p.rules, nil
}

type parser struct {
	rules *Rules
	user  string // whose section it is
}

// finish puts denies first: they are stronger than what is granted beside them, wherever they stand.
func (p *parser) finish() {
	deniesFirst := func(a, b rule) int {
		switch {
		case a.Allow == b.Allow:
			return 0
		case b.Allow:
			return -1
		}
		return 1
	}
	slices.SortStableFunc(p.rules.patterns, deniesFirst)
	for _, s := range p.rules.users {
		s.rules = slices.Clip(s.rules)
		slices.SortStableFunc(s.rules, deniesFirst)
		s.buildIndex()
	}
}

func (p *parser) line(line, where string) error {
	if strings.HasPrefix(line, "#") {
		return nil
	}
	const blanks = " \t\r\n\v\f"
	line = strings.TrimLeft(strings.TrimRight(line, blanks), " ")
	word, rest, _ := strings.Cut(line, " ")
	rest = strings.Trim(rest, blanks)
	switch word {
	case "":
		return nil
	case "user":
		if rest == "" {
			return errors.New("no user name: want user NAME")
		}
		p.user = rest
		return nil
	case "topic", "pattern":
		return p.rule(word, rest, where)
	}
	if strings.ContainsAny(word, "\t") {
		return errors.New("a tab between words: want spaces")
	}
	return fmt.Errorf("%.80q: a line begins with topic, pattern, user or #", word)
}

// rule takes what stands behind topic or pattern.
func (p *parser) rule(kind, rest, where string) error {
	e := Entry{Allow: true, Actions: Publish | Read, Filter: rest, Where: where}
	access, filter, two := strings.Cut(rest, " ")
	known := e.access(access)
	switch {
	case rest == "":
		return fmt.Errorf("no topic filter: want %s [read|write|readwrite|deny] FILTER", kind)
	case two && !known:
		return fmt.Errorf("%.80q: want read, write, readwrite or deny; before a filter with spaces too", access)
	case two:
		e.Filter = strings.TrimLeft(filter, " ")
	case known:
		return fmt.Errorf("no topic filter behind %s; if that is the topic, write %s readwrite %s", access, kind, access)
	}
	if !topic.ValidFilter(e.Filter) {
		return fmt.Errorf("%.80q: %w", e.Filter, errNoFilter)
	}
	p.rules.count++
	if kind == "topic" {
		if hasName(e.Filter) {
			return fmt.Errorf("%.80q: %%c and %%u are names in lines that begin with pattern only", e.Filter)
		}
		s := p.rules.users[p.user]
		if s == nil {
			s = &section{}
			p.rules.users[p.user] = s
		}
		s.rules = append(s.rules, rule{Entry: e})
		return nil
	}
	r := newRule(e)
	if err := CheckFilter(e.Filter); err != nil {
		return fmt.Errorf("%.80q: %w", e.Filter, err)
	}
	p.rules.patterns = append(p.rules.patterns, r)
	return nil
}

// access sets what the word says that may stand before a filter; false: it is none.
func (e *Entry) access(word string) bool {
	switch word {
	case "read":
		e.Actions = Read
	case "write":
		e.Actions = Publish
	case "readwrite":
	case "deny":
		e.Allow = false
	default:
		return false
	}
	return true
}
