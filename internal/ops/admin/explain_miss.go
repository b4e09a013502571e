package admin

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// normalize removes the differences that commonly come from typos in a topic: case, spaces and
// extra slashes.
func normalize(name string) string {
	return strings.ToLower(strings.Trim(strings.ReplaceAll(strings.ReplaceAll(name, " ", ""), "//", "/"), "/"))
}

// nearestMiss is called when none of the filters matches a topic. It returns the filter that comes
// closest, and a suffix for the explanation that describes the difference.
func nearestMiss(filters []string, name string) (filter, why string) {
	best := -1
	for _, f := range filters {
		_, inner, _, err := topic.ParseShare(f)
		if err != nil {
			continue
		}
		if near, text := compare(inner, name); near > best {
			best, filter, why = near, f, text
		}
	}
	if why != "" {
		why = " (" + why + ")"
	}
	if n := len(filters) - 1; n > 0 {
		why += fmt.Sprintf(", and %d more", n)
	}
	return filter, why
}

// compare scores how close a filter comes to matching a topic, and explains why it does not match.
func compare(filter, name string) (near int, why string) {
	const nearMatch = 1000 // higher than any number of matching levels
	switch {
	case name != "" && name[0] == '$' && topic.Match(filter, name[1:]),
		strings.HasPrefix(name, "$") && (filter == "#" || strings.HasPrefix(filter, "+/")):
		return nearMatch, "a leading wildcard does not match topics that begin with $"
	case topic.Match(strings.TrimPrefix(filter, "/"), strings.TrimPrefix(name, "/")):
		return nearMatch, "only one of them has a leading slash"
	case topic.Match(strings.TrimSuffix(filter, "/"), strings.TrimSuffix(name, "/")):
		return nearMatch, "only one of them has a trailing slash"
	case topic.Match(strings.ToLower(filter), strings.ToLower(name)):
		return nearMatch, "topics are case-sensitive"
	case topic.Match(normalize(filter), normalize(name)):
		return nearMatch, "spaces or slashes differ"
	}
	levels, has := strings.Split(filter, "/"), strings.Split(name, "/")
	for i, l := range levels {
		switch {
		case i >= len(has):
			return i, fmt.Sprintf("the filter has %d levels, but the topic has %d", len(levels), len(has))
		case l != "+" && l != has[i]:
			return i, fmt.Sprintf("level %d of the topic is %q, not %q", i+1, has[i], l)
		}
	}
	return len(levels), fmt.Sprintf(
		"the filter ends after %d levels, but the topic has %d: + matches one level, # matches all remaining levels", len(levels), len(has))
}
