package acl

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/textfile"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// maxErrors is the maximum number of errors that Parse reports for one file.
const maxErrors = 10

// Parse parses a file in the format of mosquitto's acl_file. name identifies the file in messages.
// The error lists the lines that are invalid or would allow more than they seem to, one per line.
func Parse(name string, text []byte) (*Rules, error) {
	p := parser{rules: &Rules{users: map[string]*section{}}, grantedPrefixes: map[string]bool{}}
	n, unread := 0, len(text)
	for line := range strings.Lines(string(text)) {
		n, unread = n+1, unread-len(line)
		where := fmt.Sprintf("%s:%d", name, n)
		misread := textfile.CheckLine([]byte(line))
		if err := cmp.Or(p.checkHiddenLines(line, unread == 0), p.line(line, where)); err != nil {
			p.fail(where, cmp.Or(misread, err))
		} else if misread != nil {
			p.warn(where, line, misread.Error())
		}
		if len(p.errs) == maxErrors {
			break
		}
	}
	if len(p.errs) == 0 { // a missing line would make the comparisons wrong
		p.checkOverlaps()
	}
	if len(p.errs) > 0 {
		return nil, errors.Join(p.errs...)
	}
	p.finish()
	return p.rules, nil
}

type parser struct {
	rules    *Rules
	errs     []error
	user     string // from the most recent "user" line
	userFlaw string // why that line probably matches nobody, or empty

	// for checkOverlaps
	sections        []string // the keys of rules.users, in the order of the file
	denyPatterns    []denyLine
	prefixDenies    []denyLine      // for $queue/ and $delayed/
	grantedPrefixes map[string]bool // those of the two that a grant names
	grantsConsume   bool
}

func (p *parser) fail(where string, err error) {
	if len(p.errs) < maxErrors {
		p.errs = append(p.errs, fmt.Errorf("%s: %w", where, err))
	}
}

// finish sorts deny rules first and builds the indexes. Within a user's section and within the
// patterns, a deny overrides a grant regardless of their order in the file.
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
			return errors.New("missing user name: want user NAME")
		}
		p.user = rest
		p.checkUser(where)
		return nil
	case "topic", "pattern":
		return p.rule(word, rest, where)
	}
	if strings.HasPrefix(strings.TrimLeft(word, blanks), "#") {
		return errors.New("the # of a comment must be in the first column")
	}
	if strings.ContainsAny(word, "\t") {
		return errors.New("words must be separated by spaces, not tabs")
	}
	return fmt.Errorf("%.80q: a line must begin with topic, pattern, user or #", word)
}

// rule parses the rest of a line that begins with "topic" or "pattern".
func (p *parser) rule(kind, rest, where string) error {
	plain := Entry{Allow: true, Actions: Publish | Read, Filter: rest, Source: where}
	e := plain
	access, filter, two := strings.Cut(rest, " ")
	known := e.setAccess(access)
	switch {
	case rest == "":
		return fmt.Errorf("missing topic filter: want %s [read|write|readwrite|deny] FILTER", kind)
	case two && !known:
		return fmt.Errorf("%.80q: want read, write, readwrite, consume, deny, denywrite or denyfilter "+
			"(required if the filter contains spaces)", access)
	case two:
		e.Filter = strings.TrimLeft(filter, " ")
	case access == "consume":
		e = plain // mosquitto lacks this word, so this line names a topic
	case known:
		return fmt.Errorf("missing topic filter after %s; if that is the topic name, write %s readwrite %s", access, kind, access)
	}
	if err := p.checkRule(kind, e); err != nil {
		return err
	}
	if e.Actions == Consume && !e.isAboutGroups() {
		return fmt.Errorf("%.80q: consume applies to shared subscriptions: want $share/GROUP/FILTER", e.Filter)
	}
	p.note(kind, e)
	if kind == "topic" {
		s := p.rules.users[p.user]
		if s == nil {
			s = &section{}
			p.rules.users[p.user], p.sections = s, append(p.sections, p.user)
		}
		s.rules = append(s.rules, rule{Entry: e})
		return nil
	}
	levels, err := parseLevels(e.Filter)
	if err != nil {
		return fmt.Errorf("%.80q: %w", e.Filter, err)
	}
	r := rule{e, levels}
	p.rules.patterns = append(p.rules.patterns, r)
	if !e.Allow {
		p.denyPatterns = append(p.denyPatterns, denyLine{r, "pattern", p.user})
	}
	return nil
}

// note records what a valid line means for the file as a whole.
func (p *parser) note(kind string, e Entry) {
	p.rules.count++
	p.rules.grantsGroups = p.rules.grantsGroups || e.grantsGroups()
	p.grantsConsume = p.grantsConsume || e.Actions == Consume
	if kind == "topic" && p.user != "" && !e.Allow {
		p.rules.userDeny = cmp.Or(p.rules.userDeny, e.Source)
	}

	switch first := topic.First(e.Filter); {
	case first != "$queue" && first != "$delayed":
	case e.Allow:
		p.grantedPrefixes[first] = true
	default:
		p.prefixDenies = append(p.prefixDenies, denyLine{rule{Entry: e}, kind, p.user})
	}
}

// setAccess applies the access keyword that may precede a filter. It reports whether word is such a
// keyword.
func (e *Entry) setAccess(word string) bool {
	switch word {
	case "read":
		e.Actions = Read
	case "write":
		e.Actions = Publish
	case "consume":
		e.Actions = Consume
	case "readwrite":
	case "deny":
		e.Allow = false
	case "denywrite":
		e.Allow, e.Actions = false, Publish
	case "denyfilter":
		e.Allow, e.Actions, e.Exact = false, Read, true
	default:
		return false
	}
	return true
}
