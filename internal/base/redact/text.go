package redact

import (
	"regexp"
	"slices"
	"strings"
)

// KeepOrigins shortens each URL in text to its scheme and host.
func KeepOrigins(text string) string {
	return replaceURLs(text, func(string) string { return "" })
}

// MaskPaths is like KeepOrigins, but shows where it has removed a path or a query. It keeps the
// given public paths, such as "/readyz", and the punctuation that follows a URL.
func MaskPaths(text string, public ...string) string {
	return replaceURLs(text, func(rest string) string {
		path := strings.TrimRight(rest, ":;,)")
		if len(path) <= len("/") || slices.Contains(public, path) {
			return rest
		}
		return "/" + Mask + rest[len(path):]
	})
}

// urlPattern matches a URL within a text, and has a group on each line.
var urlPattern = regexp.MustCompile(
	`(\w://(?:[^\s/?#"@]*,\w+://)*)` + // the scheme, and in "tcp://a,ws://b/c" all that precedes b
		`([^\s/]*@)?` + // the user and the password
		`([^\s/?#"]*)` + // the host
		`((?:\S*\w)?[^\s"]*)`) // the rest, up to a space or a closing quotation mark

// replaceURLs removes the user and the password from each URL in text, and replaces everything
// after the host with the result of replaceRest.
func replaceURLs(text string, replaceRest func(rest string) string) string {
	return urlPattern.ReplaceAllStringFunc(text, func(match string) string {
		groups := urlPattern.FindStringSubmatch(match)
		scheme, user, host, rest := groups[1], groups[2], groups[3], groups[4]
		// In "http://a:1?b@c", either "1?b" is a password or "b@c" is a query, so no part is safe.
		if strings.ContainsAny(user, "?#") {
			host = Mask
		}
		return scheme + host + replaceRest(rest)
	})
}
