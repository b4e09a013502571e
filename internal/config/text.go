package config

import (
	"bytes"
	"regexp"
	"strings"
)

var (
	// windowsPath matches a line that sets a file key to an unescaped Windows path. The Java
	// properties format would require the path's backslashes to be doubled.
	windowsPath = regexp.MustCompile(
		`(?im)^([ \t\f]*[\w.-]+(?:File|Users|caDir|caPath)[ \t]*[=: \t][ \t]*)((?:[a-z]:|\\)\\[^\\\r\n][^\r\n]*)`)
	// droppedBackslash matches a backslash followed by a letter, unless the two form an escape
	// sequence. The Java properties format silently drops such a backslash.
	droppedBackslash = regexp.MustCompile(`^(?:[^\\]|\\[^a-zA-Z]|\\[tnrfu])*\\([a-eg-mo-qsv-zA-Z])`)
	// trailingComment matches text after a value that looks like a comment.
	trailingComment = regexp.MustCompile(`\s[#!]`)
)

// keepBackslashes doubles the backslashes in unescaped Windows paths.
func keepBackslashes(b []byte) []byte {
	return windowsPath.ReplaceAllFunc(b, func(line []byte) []byte {
		m := windowsPath.FindSubmatch(line)
		if bytes.Contains(m[2][2:], []byte(`\\`)) {
			return line // already doubled
		}
		return append(bytes.Clone(m[1]), bytes.ReplaceAll(m[2], []byte(`\`), []byte(`\\`))...)
	})
}

const enclosedInQuotes = "is enclosed in quotes, which are part of the value: remove them"

const endsInComment = "ends in what looks like a comment, which is part of the value: put comments on their own line"

// likelyMistake returns a warning if a free-text value contains something that its author probably
// did not mean literally. Otherwise it returns "".
func likelyMistake(value string) string {
	value = strings.TrimSpace(value)
	quoted := len(value) > 1 && strings.ContainsRune(`"'`, rune(value[0])) && value[0] == value[len(value)-1]
	switch {
	case quoted:
		return enclosedInQuotes
	case trailingComment.MatchString(value):
		return endsInComment
	}
	return ""
}

// unquoted strips surrounding quotes. It is used for values that cannot contain quotes.
func unquoted(value string) string {
	if len(value) > 1 && (value[0] == '"' || value[0] == '\'') && value[0] == value[len(value)-1] {
		return strings.TrimSpace(value[1 : len(value)-1])
	}
	return value
}
