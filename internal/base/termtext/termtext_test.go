package termtext_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
)

func TestEscapeAndTruncate(t *testing.T) {
	for text, want := range map[string]string{
		"é b": "é b", "\x1b[2J": `\x1b[2J`, "a\n\tb": `a\n\tb`, "\u009b": `\u009b`, "\u202e": `\u202e`, "\xff": `\xff`,
		"12345678": "12345678", "123456789": "1234567…", "温度传感": "温度传感", "温度传感器": "温度传…",
	} {
		if got := termtext.Truncate(termtext.Escape(text), 8); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func FuzzEscape(f *testing.F) {
	f.Add("a\x1b]0;title\a\r\n\x9b\u2028温")
	f.Fuzz(func(t *testing.T, text string) {
		got := termtext.Truncate(termtext.Escape(text), 20)
		if !utf8.ValidString(got) || termtext.Width(got) > 20 || strings.ContainsFunc(got,
			func(r rune) bool { return !unicode.IsGraphic(r) }) {
			t.Errorf("%q became %q", text, got)
		}
	})
}
