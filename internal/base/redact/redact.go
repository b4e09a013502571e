// Package redact removes secrets from URLs before they are logged or shown. Only the scheme and the
// host remain, because the user, the path and the query can each hold a token. The path of a
// webhook is often all that it takes to post there.
package redact

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// Mask is displayed in place of a secret.
const Mask = "********"

// Origin returns the scheme and the host of a URL in lowercase, or "" if the URL is invalid. Nodes
// of different releases compare the result, so its format must not change.
func Origin(rawURL string) string {
	// A hook's query may contain placeholders that make it invalid.
	base, _, _ := strings.Cut(rawURL, "?")
	u, err := url.Parse(base)
	if err != nil {
		return ""
	}
	return u.Scheme + "://" + strings.ToLower(u.Host)
}

// beforePath matches a text up to its first path, query or fragment.
var beforePath = regexp.MustCompile(`^(://|[^/?#])*`)

// MaskSetting is like Origin, but shows where it has removed something. It is for a setting that
// has not been validated, and that may lack a scheme or list several addresses.
func MaskSetting(value string) string {
	origin := beforePath.FindString(value)
	switch {
	case strings.Contains(value, "@"): // a password may contain a slash, so no part is safe
		return Mask
	case value == origin, value == origin+"/":
		return value
	}
	return origin + "/" + Mask
}

// Error removes the URL that net/http adds to the error of a request, along with any text that was
// wrapped around it. It returns other errors, and nil, unchanged.
func Error(err error) error {
	if withURL, ok := errors.AsType[*url.Error](err); ok {
		return withURL.Err
	}
	return err
}
