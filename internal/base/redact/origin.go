package redact

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Origin returns the scheme and the host of a URL in lowercase, or "" if the URL is invalid. Nodes
// of different releases compare the result, so its format must not change.
func Origin(rawURL string) string {
	u, err := url.Parse(URL(rawURL))
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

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

// PathHider returns a function that replaces the paths of the given URLs in a text with "/...".
// Unlike KeepOrigins, it also finds them without their scheme, and leaves other URLs unchanged.
func PathHider(urls []string) func(text string) string {
	// The longest comes first, because one URL may begin with another.
	longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) }
	var pairs []string
	for _, rawURL := range slices.SortedFunc(slices.Values(urls), longestFirst) {
		_, rest, _ := strings.Cut(rawURL, "://")
		if host, path, _ := strings.Cut(rest, "/"); path != "" {
			pairs = append(pairs, rawURL, strings.TrimSuffix(rawURL, path)+"...", rest, host+"/...")
		}
	}
	return strings.NewReplacer(pairs...).Replace
}
