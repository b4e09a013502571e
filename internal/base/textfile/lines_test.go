package textfile

import (
	"fmt"
	"strings"
	"testing"
)

func TestCheckLines(t *testing.T) {
	for text, want := range map[string]string{
		"a\nb\r\nc\r\r\n\rd\r": "<nil>",
		"a\n# b\rc\n":          "f:2: a lone carriage return",
		"a\n\ufeffb\n":         "f:2: the line begins with an invisible byte order mark",
	} {
		if got := fmt.Sprint(CheckLines("f", []byte(text))); !strings.HasPrefix(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestCheckSecret(t *testing.T) {
	for secret, want := range map[string]string{
		"two words":                "<nil>",
		" \x9c\x01\xe2 ":           "<nil>",
		"\ufeffabcd":               "byte order mark, and",
		"\xff\xfea\x00b\x00":       "UTF-16",
		"\x00a\x00b\x00c\x00d\x00": "<nil>",
		"\x00a\x00b\x00c\x00d":     "UTF-16",
		"abcd ":                    "white space",
	} {
		if got := fmt.Sprint(CheckSecret("f", []byte(secret))); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", secret, got, want)
		}
	}
}
