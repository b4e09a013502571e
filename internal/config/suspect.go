package config

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
)

// The functions in this file find valid values that are probably typing mistakes. Such a value is
// still used as it is written, because it may be intended. See kind.suspect.

var (
	// secondURL matches a list of URLs. A URL in a query parameter follows an equals sign instead.
	secondURL = regexp.MustCompile(`[,;|]https?://`)
	// bridgeRule matches the direction or QoS that follows the filter in a bridge's rule.
	bridgeRule = regexp.MustCompile(`\s(in|out|both)(\s+[012]\b.*)?$`)
	// quotedField matches a pattern or a prefix in quotes.
	quotedField = regexp.MustCompile(`"[^"]*"`)
	// ruleInComment matches text after a semicolon in a comment. A # that begins a rule is
	// a filter.
	ruleInComment = regexp.MustCompile(`[^\s;][ \t]+#.*;[ \t]*\S`)
)

// suspectCharacter finds the characters that come with text that is copied from a document.
func suspectCharacter(s string) string {
	for _, r := range s {
		if !unicode.IsPrint(r) || strings.ContainsRune("‘’“”„«»‐‑–—…；，", r) {
			return fmt.Sprintf("contains the invisible or typographic character %U: type the value again", r)
		}
	}
	return ""
}

// suspectURL does not quote the URL, whose query may be secret.
func suspectURL(s string) string {
	switch {
	case trailingComment.MatchString(s):
		return endsInComment
	case secondURL.MatchString(s):
		return "seems to list several URLs, but is used as one"
	case strings.Contains(s, " "):
		return "contains a space: remove it, or write it as %20"
	case strings.Contains(s, "#"):
		return "contains #, so the rest is not sent: remove it, or write it as %23"
	case strings.TrimRight(s, `,;"'>`) != s:
		return "ends in punctuation, which is part of the URL"
	}
	return suspectCharacter(s)
}

func suspectRules(s string) string {
	isOneField := quotedField.FindString(s) == s
	if inner := unquoted(s); inner != s && (s[0] == '\'' || (isOneField && bridgeRule.MatchString(inner))) {
		return enclosedInQuotes
	}
	return ""
}

func hasRuleInComment(rules string) bool {
	return ruleInComment.MatchString(quotedField.ReplaceAllString(rules, `""`))
}

func suspectFilters(all []string) string {
	for _, filter := range all {
		if why := suspectFilter(filter); why != "" {
			return fmt.Sprintf("filter %.100q %s", filter, why)
		}
	}
	return ""
}

func suspectFilter(s string) string {
	switch {
	case bridgeRule.MatchString(s):
		return "looks like a bridge's rule, but all of it is the filter: remove the direction and the QoS"
	case strings.ContainsAny(s, " |"):
		return "is a single filter: separate filters with semicolons"
	case strings.Trim(s, "\"'`[]") != s:
		return "has quotes or brackets, which are part of the filter: remove them"
	case strings.ContainsAny(s, "*{>"), strings.Contains(s, "%c"), strings.Contains(s, "%u"):
		return "seems to have a wildcard or placeholder, but only + and # match other text"
	case strings.HasPrefix(s, "$events/"):
		return "names an event of EMQX: use the topic that clientEventTopic sets"
	}
	return suspectCharacter(s)
}
