package textutil

import "testing"

func TestTruncate(t *testing.T) {
	for _, c := range []struct {
		s        string
		maxBytes int
		want     string
	}{
		{"", 0, ""},
		{"abc", 0, ""},
		{"abc", 2, "ab"},
		{"abc", 3, "abc"},
		{"aü", 2, "a"},
		{"üü", 2, "ü"},
		{"a😀b", 4, "a"},
		{"a😀b", 5, "a😀"},
		{"😀", 3, ""},
		{"\x80\x80", 1, "\x80"},
		{"a\x80\x80\x80\x80\x80", 5, "a\x80\x80\x80\x80"},
	} {
		if got := Truncate(c.s, c.maxBytes); got != c.want {
			t.Errorf("Truncate(%q, %d) = %q, want %q", c.s, c.maxBytes, got, c.want)
		}
	}
}
