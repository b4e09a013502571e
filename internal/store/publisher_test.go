package store

import (
	"strings"
	"testing"
	"unicode/utf8"
)

// A shortened name is valid text, cannot be mistaken for a whole name, and is not shortened again.
func TestLongPublisherNames(t *testing.T) {
	whole := strings.Repeat("x", MaxPublisherName)
	if p := NewPublisher(whole, whole); p != (Publisher{whole, whole}) {
		t.Errorf("names of %d bytes were changed", len(whole))
	}
	for _, name := range []string{whole + "x", whole[1:] + "🙂", whole[1:] + strings.Repeat("🙂", 10_000)} {
		p := NewPublisher(name, name)
		if n := len(p.Client); n <= MaxPublisherName || n > MaxPublisherName+10 || !utf8.ValidString(p.Client) || p.User != p.Client {
			t.Errorf("a name of %d bytes became %q", len(name), p.Client[MaxPublisherName-4:])
		}
		if NewPublisher(p.Client, p.User) != p {
			t.Errorf("a name of %d bytes changed when it was shortened again", len(name))
		}
	}
}
