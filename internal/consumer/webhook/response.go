package webhook

import (
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
)

const (
	maxExcerpt = 200 // characters
	// minSecret keeps values such as "1" or "json" from being masked wherever they occur.
	minSecret = 6
)

// excerpt returns the beginning of an error response on one line. It masks the webhook's headers,
// path and query, because error pages like to quote the request.
func (w *Config) excerpt(body io.Reader) string {
	b, _ := io.ReadAll(io.LimitReader(body, maxResponse)) // a part is better than nothing
	text := string(b)
	for _, secret := range w.secrets() {
		text = strings.ReplaceAll(text, secret, "***")
	}
	text = strings.ToValidUTF8(text[:min(len(text), 8*maxExcerpt)], "?")
	return fmt.Sprintf("%.*s", maxExcerpt, strings.Join(strings.Fields(text), " "))
}

// secrets returns the parts of a request that may be credentials, longest first.
func (w *Config) secrets() (all []string) {
	for _, values := range w.Header {
		all = append(all, strings.Fields(strings.Join(values, " "))...)
	}
	if u, err := url.Parse(w.URL); err == nil {
		for _, path := range []string{u.Path, u.EscapedPath()} {
			all = append(append(all, path), strings.Split(path, "/")...)
		}
		for parameter := range strings.SplitSeq(u.RawQuery, "&") {
			value := parameter[strings.IndexByte(parameter, '=')+1:]
			decoded, _ := url.QueryUnescape(value)
			all = append(all, value, decoded)
		}
	}
	slices.SortFunc(all, func(a, b string) int { return len(b) - len(a) })
	return slices.DeleteFunc(all, func(s string) bool { return len(s) < minSecret })
}
