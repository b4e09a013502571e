// Package redact removes secrets from URLs before they are logged or shown. It has two policies:
//
//   - A node's own log and its operators see a URL without its query, which may contain a token.
//     This file implements that policy.
//   - Other nodes, and the strangers who receive a bundle, see only the scheme and the host,
//     because the path of a webhook is often all that it takes to post there. See origin.go.
package redact

import (
	"errors"
	"net/url"
	"strings"
)

// Mask is displayed in place of a secret.
const Mask = "********"

// URL returns rawURL without its query. It does not parse the URL, because a hook's URL may contain
// placeholders that make it invalid.
func URL(rawURL string) string {
	base, _, _ := strings.Cut(rawURL, "?")
	return base
}

// ParsedURL returns u without its user, query and fragment.
func ParsedURL(u *url.URL) string { return u.Scheme + "://" + u.Host + u.EscapedPath() }

// MaskQuery is like URL, but shows that there is a query. It is for a setting that has not been
// validated, so it masks the whole URL if that may contain a password.
func MaskQuery(rawURL string) string {
	base, query, _ := strings.Cut(rawURL, "?")
	hasPath := strings.Count(base, "/") > len("//")
	switch {
	case strings.Contains(base, "@"):
		return Mask
	case !hasPath && strings.Contains(query, "@"): // the password may contain the question mark
		return Mask
	case query == "":
		return rawURL
	}
	return base + "?" + Mask
}

// Error removes the URL that net/http adds to the error of a request, along with any text that was
// wrapped around it. It returns other errors, and nil, unchanged.
func Error(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return withURL.Err
	}
	return err
}
