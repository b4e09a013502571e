package topic

import (
	"strings"
	"testing"
)

// The shortcut in Overlaps never changes the answer of Overlap.
func TestOverlaps(t *testing.T) {
	filters := strings.Fields("# + / a b $s a/ /a a/# a/+ a/b a/c +/b +/# +/+ $s/# a//b a/b/# a/+/c a/b/c b/b/c")
	for _, a := range filters {
		for _, b := range filters {
			if _, want := Overlap(strings.Split(a, "/"), strings.Split(b, "/")); Overlaps(a, b) != want {
				t.Errorf("Overlaps(%q, %q) is not %v", a, b, want)
			}
		}
	}
}
