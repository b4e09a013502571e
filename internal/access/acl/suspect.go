package acl

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// The parser gives every valid line the meaning that it has in mosquitto. The functions in this
// file recognize lines where that meaning is probably not the intended one. Such a line is an error
// if clients would get more access than its author meant, and otherwise a warning.

var (
	// A number sign before a digit is part of a name, as in "Pump #7".
	trailingComment  = regexp.MustCompile(`\s+(#(\D|$)|//|;)`)
	otherPlaceholder = regexp.MustCompile(`(?i:\$\{(clientid|username)\})|%[CU](/|$)`)
	// hiddenLine matches the start of a deny line or a user line after a character that an editor
	// shows as a line break. A deny line may also have been appended to an unfinished line.
	hiddenLine = regexp.MustCompile(`[\r\v\f\x{85}\x{2028}\x{2029}] *(?:(user) |(?:topic|pattern) +deny)`)
	joinedDeny = regexp.MustCompile(`(?:topic|pattern) +(deny(?:write|filter)?) +(.+)`)
)

const quotes = "\"'`“”‘’"

// warn records why the text of a line is suspect.
func (p *parser) warn(where, text, why string) {
	if len(p.rules.warnings) < maxErrors {
		p.rules.warnings = append(p.rules.warnings, fmt.Sprintf("%s: %.80q: %s", where, text, why))
	}
}

// isInvisible reports whether r has no glyph, or looks like a space. The two joiners are parts of
// emoji and of Persian words.
func isInvisible(r rune) bool {
	isJoiner := r == '\u200c' || r == '\u200d'
	return r == '\u00a0' || r == '\u202f' || unicode.IsControl(r) || (unicode.Is(unicode.Cf, r) && !isJoiner)
}

// findTextFlaw checks text that extends to the end of its line. what names the text. meant is the
// text without that flaw, or empty if it cannot be guessed.
func findTextFlaw(text, what string) (why, meant string) {
	first, _ := utf8.DecodeRuneInString(text)
	last, _ := utf8.DecodeLastRuneInString(text)
	switch comment := trailingComment.FindStringIndex(text); {
	case !utf8.ValidString(text):
		return "the " + what + " is in a legacy encoding such as Windows-1252: save the file as UTF-8", ""
	case strings.ContainsFunc(text, isInvisible) || unicode.IsSpace(first) || unicode.IsSpace(last):
		return "the " + what + " contains an invisible or typographic character", strings.TrimSpace(strings.Map(makeVisible, text))
	case comment != nil:
		return "the comment is part of the " + what + ": put comments on their own line", text[:comment[0]]
	case utf8.RuneCountInString(text) > 1 && strings.ContainsRune(quotes, first) && strings.ContainsRune(quotes, last):
		return "the quotes are part of the " + what, strings.Trim(text, quotes)
	}
	return "", text
}

func makeVisible(r rune) rune {
	switch {
	case !isInvisible(r):
		return r
	case unicode.IsSpace(r):
		return ' '
	}
	return -1
}

// checkHiddenLines looks for lines that an editor shows, but that are a part of the given line.
func (p *parser) checkHiddenLines(line string, isLast bool) error {
	if !strings.ContainsFunc(strings.TrimRight(line, "\r\n"), func(r rune) bool { return r < ' ' || r > '~' }) {
		return nil // spares almost all lines the regular expression
	}
	for _, match := range hiddenLine.FindAllStringSubmatch(line, -1) {
		// Without its user line, a section's rules would go to the user before it.
		if match[1] == "" || !isLast {
			return errors.New("a line break other than LF or CRLF hides a deny line or a user line: type the line breaks again")
		}
	}
	return nil
}

// checkUser warns of a user line that probably matches nobody. The first deny line in its section
// makes that an error.
func (p *parser) checkUser(where string) {
	why, meant := findTextFlaw(p.user, "user name")
	switch {
	case p.user == "*" || p.user == "#" || p.user == "+" || hasPlaceholder(p.user):
		why = "a user line matches only this exact name: use pattern lines for rules that apply to all users"
	case why != "" && meant != "":
		why += fmt.Sprintf(": write %.200q", "user "+meant)
	}

	p.userFlaw = ""
	if why != "" {
		p.userFlaw = fmt.Sprintf("%s: %.80q: %s", where, p.user, why)
		p.warn(where, p.user, why)
	}
}

// checkRule checks a line that begins with kind, which is "topic" or "pattern".
func (p *parser) checkRule(kind string, e Entry) error {
	why, meant := correct(e, kind == "pattern", p.user)
	if why != "" && meant.Filter != "" {
		why += fmt.Sprintf(": write %.200q", meant.line(kind))
	}

	// The broker's statistics are often granted to all clients at the end of a file.
	isOwnBranch := hasPlaceholder(e.Filter) || (strings.HasPrefix(e.Filter, "$") && !e.isAboutGroups() && !e.isAboutReplay())
	switch {
	case !topic.ValidFilter(e.Filter) && why == "":
		return fmt.Errorf("%.80q: %w", e.Filter, errInvalidFilter)
	case !topic.ValidFilter(e.Filter):
		return fmt.Errorf("%.80q: %w: %s", e.Filter, errInvalidFilter, why)
	case why != "" && (!e.Allow || !meant.Allow):
		return fmt.Errorf("%.80q: the line does not deny what it seems to, because %s", e.Filter, why)
	case why != "":
		p.warn(e.Source, e.Filter, why)
	case kind == "topic" && !e.Allow && p.userFlaw != "":
		return fmt.Errorf("%.80q: the line applies to nobody, because of %s", e.Filter, p.userFlaw)
	case kind == "pattern" && p.user != "" && e.Allow && !isOwnBranch:
		return fmt.Errorf("%.80q: a pattern applies to all clients, not only to the user above it: write %.200q or, "+
			"if it is meant for all clients, move it before the first user line", e.Filter, e.line("topic"))
	}
	return nil
}

// correct returns the first flaw of a rule, or "" if it has none, and the rule without any flaws.
// Its filter is empty if it cannot be guessed. user is the user of the section.
func correct(e Entry, hasPlaceholders bool, user string) (why string, meant Entry) {
	const maxFlaws = 8 // a correction can uncover another flaw, such as a * between quotes
	meant = e
	for range maxFlaws {
		flaw := meant.removeFlaw(hasPlaceholders, user)
		if why == "" {
			why = flaw
		}
		if flaw == "" && topic.ValidFilter(meant.Filter) {
			return why, meant
		} else if flaw == "" {
			break
		}
	}
	meant.Filter = ""
	return why, meant
}

// removeFlaw corrects one flaw of e and describes it. It returns "" if there is none.
func (e *Entry) removeFlaw(hasPlaceholders bool, user string) (why string) {
	filter := e.Filter
	if why := e.removeAccessWord(); why != "" {
		return why
	}
	why, e.Filter = findTextFlaw(filter, "topic filter")
	switch {
	case why != "":
		return why
	case strings.HasPrefix(filter, "!"):
		e.Filter = filter[1:]
		e.forbid()
		return "! is part of the topic filter, and excludes nothing"
	case strings.ContainsAny(filter, "*＃＋"):
		e.Filter = withWildcards(filter)
		return "* is not a wildcard in MQTT, which has + for one level and # for all remaining levels, both in ASCII"
	case strings.ContainsAny(filter, "$%") && otherPlaceholder.MatchString(filter):
		e.Filter = otherPlaceholder.ReplaceAllStringFunc(filter, toPlaceholder)
		return "the only placeholders are %c and %u, in pattern lines"
	case !hasPlaceholders && hasPlaceholder(filter):
		e.Filter = withoutPlaceholders(filter, user, !e.Allow && !e.Exact)
		return "%c and %u are replaced only in pattern lines, so this rule matches them literally"
	case e.lacksFilterAfterPrefix():
		e.Filter += "/#"
		return "a rule for groups or replays ends with a topic filter"
	}
	return ""
}

// removeAccessWord corrects a filter that contains an access type, as in "topic deny write a/b".
func (e *Entry) removeAccessWord() (why string) {
	const advice = " is part of the topic filter: a line has one access type, followed by a space"
	space := strings.IndexFunc(e.Filter, unicode.IsSpace)
	if space < 0 {
		return ""
	}
	word, rest := strings.ToLower(e.Filter[:space]), strings.TrimSpace(e.Filter[space:])
	switch joined := joinedDeny.FindStringSubmatch(e.Filter); {
	case joined != nil:
		*e = Entry{Actions: Publish | Read, Filter: joined[2]}
		e.setAccess(joined[1])
		return "a line break is missing before a deny line"
	case word == "deny":
		e.forbid()
	case !e.Allow && (word == "publish" || word == "write"):
		e.Actions = Publish
	case !e.Allow && (word == "subscribe" || word == "read" || word == "consume"):
	case !e.setAccess(word):
		return ""
	}
	e.Filter = rest
	return word + advice
}

// forbid turns a grant into the deny rule that comes closest to its opposite.
func (e *Entry) forbid() {
	if e.Allow && e.Actions != Publish {
		e.Actions = Publish | Read
	}
	e.Allow = false
}

// lacksFilterAfterPrefix reports whether e is a deny such as $share/GROUP, which matches no group.
func (e *Entry) lacksFilterAfterPrefix() bool {
	isGroupName := e.isAboutGroups() && strings.Count(e.Filter, "/") < shareLevels && !strings.HasSuffix(e.Filter, "#")
	return !e.Allow && (isGroupName || e.Filter == "$share" || e.Filter == "$replay")
}

// withWildcards replaces the levels that contain a * or a full-width wildcard.
func withWildcards(filter string) string {
	levels := slices.Collect(topic.Levels(filter))
	for i, l := range levels {
		if i == len(levels)-1 && l != "" && strings.Trim(l, ".*＃") == "" && l[len(l)-1] != '.' {
			levels[i] = "#"
		} else if strings.ContainsAny(l, "*＃＋") {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

// toPlaceholder converts a match of otherPlaceholder.
func toPlaceholder(match string) string {
	if match[0] == '%' {
		return strings.ToLower(match)
	}
	return "%" + strings.ToLower(match[len("${"):][:1])
}

// withoutPlaceholders returns the filter of a topic line that stands in for a pattern in a user's
// section. Only a deny may be widened to all clients, so the result for a grant can be empty.
func withoutPlaceholders(filter, user string, mayWiden bool) string {
	if user != "" && !strings.ContainsAny(user, "+#") {
		filter = strings.ReplaceAll(filter, "%u", user)
	}
	if hasPlaceholder(filter) && !mayWiden {
		return ""
	}
	levels := slices.Collect(topic.Levels(filter))
	for i, l := range levels {
		if hasPlaceholder(l) {
			levels[i] = "+"
		}
	}
	return strings.Join(levels, "/")
}

// line returns e as a line of an ACL file that begins with kind.
func (e *Entry) line(kind string) string {
	access := map[Action]string{Read: "read", Publish: "write", Publish | Read: "readwrite", Consume: "consume"}[e.Actions]
	switch {
	case e.Allow:
	case e.Actions == Publish:
		access = "denywrite"
	case e.Exact:
		access = "denyfilter"
	default:
		access = "deny"
	}
	return kind + " " + access + " " + e.Filter
}

// CheckEntries returns an error if one of the rules of an authentication method tries to deny and
// cannot. The first rule that matches decides.
func CheckEntries(entries []Entry) error {
	anyClient := Permissions{client: anyClientID, user: anyUserName}
	var earlier []expanded
	for _, e := range entries {
		if e.All || e.Exact {
			continue
		}
		why, meant := correct(e, true, "")
		if why != "" && (!e.Allow || !meant.Allow) {
			if meant.Filter != "" {
				why += fmt.Sprintf(": deny %.200q", meant.Filter)
			}
			return fmt.Errorf("%.80q: the rule does not deny what it seems to, because %s", e.Filter, why)
		}

		r := newRule(e)
		this := expanded{&r, anyClient.expand(&r, "", nil)}
		if wide := this.findOverriding(earlier); wide != nil {
			return fmt.Errorf("the deny rule for %.80q never applies, because the rule for %.80q comes first: swap the two",
				e.Filter, wide.Filter)
		}
		earlier = append(earlier, this)
	}
	return nil
}

// findOverriding returns the grant that always decides before a deny rule, or nil. A grant of the
// very same topics is a deliberate exception.
func (e expanded) findOverriding(earlier []expanded) *rule {
	if e.Allow {
		return nil
	}
	i := slices.IndexFunc(earlier, func(g expanded) bool { return g.Actions&e.Actions == e.Actions && topic.Covers(g.filter, e.filter) })
	if i < 0 || !earlier[i].Allow || slices.Equal(earlier[i].filter, e.filter) {
		return nil
	}
	return earlier[i].rule
}
