package prose

import (
	"strings"
	"testing"
)

func TestWrap(t *testing.T) {
	filler := strings.Repeat("µ", 95)
	blocks := "# " + filler + " long heading\n\n| " + filler + " | cell |\n![" + filler + " chart](a.svg)\n"
	for _, c := range []struct{ name, in, want string }{
		{"empty", "", ""},
		{"short lines are joined", "a\nb\n\nc\n", "a b\n\nc\n"},
		{"100 columns fit", filler + " four a\n", filler + " four\na\n"},
		{"list items are indented", "- " + filler + " word\n- b\n  c\n", "- " + filler + "\n  word\n- b c\n"},
		{"code spans stay together", filler + " `a b c`.\n", filler + "\n`a b c`.\n"},
		{"a number does not start a list", filler + " QoS 1. a\n", filler + "\nQoS 1. a\n"},
		{"headings, tables and images are unchanged", blocks, blocks},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := Wrap(c.in); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
			if got := Wrap(c.want); got != c.want {
				t.Errorf("wrapping twice: got %q, want %q", got, c.want)
			}
		})
	}
}
