package topic

import "strings"

// These functions compare two filters. A filter of type []string is a list of levels.

// Covers reports whether filter a matches every topic that b matches. It may wrongly return false
// for "+/#", which is equivalent to "#".
func Covers(a, b []string) bool {
	if len(a) == 0 || excludesDollar(a, b) {
		return false
	}
	for i, want := range a {
		switch {
		case want == "#":
			return true
		case i >= len(b) || b[i] == "#" || (want != "+" && want != b[i]):
			return false
		}
	}
	return len(a) == len(b)
}

// Overlaps reports whether a topic can match both filters. Most pairs differ in a level without
// wildcards, which it finds without allocating.
func Overlaps(a, b string) bool {
	for x, y := a, b; x != "" && y != ""; {
		var left, right string
		left, x, _ = strings.Cut(x, "/")
		right, y, _ = strings.Cut(y, "/")
		if left != right && left != "+" && left != "#" && right != "+" && right != "#" {
			return false
		}
	}
	_, ok := Overlap(strings.Split(a, "/"), strings.Split(b, "/"))
	return ok
}

// Overlap returns a filter for the topics that match both a and b. ok is false if there are no such
// topics.
func Overlap(a, b []string) (both []string, ok bool) {
	if len(a) == 0 || excludesDollar(a, b) || excludesDollar(b, a) {
		return nil, false
	}
	for i := 0; ; i++ {
		switch {
		case i < len(a) && a[i] == "#":
			return append(both, b[i:]...), true
		case i < len(b) && b[i] == "#":
			return append(both, a[i:]...), true
		case i >= len(a) || i >= len(b):
			return both, len(a) == len(b)
		case a[i] == "+":
			both = append(both, b[i])
		case b[i] == "+" || b[i] == a[i]:
			both = append(both, a[i])
		default:
			return nil, false
		}
	}
}

// excludesDollar reports whether a begins with a wildcard and b begins with $. In that case a
// matches none of the topics that b matches [MQTT-4.7.2-1].
func excludesDollar(a, b []string) bool {
	return len(a) > 0 && (a[0] == "+" || a[0] == "#") && len(b) > 0 && strings.HasPrefix(b[0], "$")
}
