package redact

import (
	"strings"
	"testing"
)

func TestURLsInText(t *testing.T) {
	for _, c := range []struct{ text, origins, masked string }{
		{`Post "https://u:p@host/a?b": EOF`, `Post "https://host": EOF`, `Post "https://host/********": EOF`},
		{`Get "https://host/a\"b".`, `Get "https://host".`, `Get "https://host/********".`},
		{"(http://host/a), http://host/ok;", "(http://host http://host", "(http://host/********), http://host/ok;"},
		{"tcp://a:1,tcp://b,ws://u:p@c/d", "tcp://a:1,tcp://b,ws://c", "tcp://a:1,tcp://b,ws://c/********"},
		{"https://example,com/token", "https://example,com", "https://example,com/********"},
		{"http://u:pass?word@host", "http://********", "http://********"},
		{"http://host?mail=a@b&token=c", "http://********", "http://********"},
		{"http://host/?mail=a@b&token=c", "http://host", "http://host/********"},
	} {
		if origins, masked := KeepOrigins(c.text), MaskPaths(c.text, "/ok"); origins != c.origins || masked != c.masked {
			t.Errorf("%+v: got %q and %q", c, origins, masked)
		}
	}
}

// A token in a path or a query is removed, whatever surrounds it within the URL.
func FuzzURLsInText(f *testing.F) {
	f.Add("/", "")
	f.Add(`?a=b@c"`, `",ws://d/e`)
	f.Fuzz(func(t *testing.T, before, after string) {
		const token = "TOKEN"
		if strings.IndexAny(before, "/?#") != 0 || strings.ContainsAny(before, " \t\n\f\r") || strings.Contains(after, token) {
			return
		}
		text := "https://host" + before + token + after
		if got := KeepOrigins(text) + " " + MaskPaths(text); strings.Contains(got, token) {
			t.Errorf("%q became %q", text, got)
		}
	})
}
