// Package redact removes secrets from values before they are logged or shown.
package redact

import "strings"

// URL returns rawURL without its query, which may contain a token. It does not parse the URL,
// because a hook's URL may contain placeholders that make it invalid.
func URL(rawURL string) string {
	base, _, _ := strings.Cut(rawURL, "?")
	return base
}
