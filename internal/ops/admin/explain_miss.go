package admin

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// normalize removes the differences that commonly come from typos in a topic: case, spaces and
// extra slashes.
func normalize(name string) string {
	return strings.ToLower(strings.Trim(strings.ReplaceAll(strings.Join(strings.Fields(name), ""), "//", "/"), "/"))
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
	if strings.Contains(filter, " ") {
		filter = strconv.Quote(filter)
	}
	if why != "" {
		why = " (" + why + ")"
	}
	if n := len(filters) - 1; n > 0 {
		why += fmt.Sprintf(", and %d more", n)
	}
	return filter, why
}

// nearMiss names the difference if a filter would match a topic but for case, spaces or slashes.
// Otherwise it returns "".
func nearMiss(filter, name string) string {
	for _, difference := range []struct {
		remove func(string) string
		text   string
	}{
		{func(s string) string { return strings.TrimRight(s, " ") }, "only one of them has a trailing space"},
		{func(s string) string { return strings.TrimLeft(s, " ") }, "only one of them has a leading space"},
		{func(s string) string { return strings.TrimPrefix(s, "/") }, "only one of them has a leading slash"},
		{func(s string) string { return strings.TrimSuffix(s, "/") }, "only one of them has a trailing slash"},
		{strings.ToLower, "topics are case-sensitive"},
		{normalize, "case, spaces or slashes differ"},
	} {
		if topic.Match(difference.remove(filter), difference.remove(name)) {
			return difference.text
		}
	}
	return ""
}

// compare scores how close a filter comes to matching a topic, and explains why it does not match.
func compare(filter, name string) (near int, why string) {
	const nearMatch = 1000 // higher than any number of matching levels
	if strings.HasPrefix(name, "$") && (filter == "#" || strings.HasPrefix(filter, "+/")) {
		return nearMatch, "a leading wildcard does not match topics that begin with $"
	}
	if why := nearMiss(filter, name); why != "" {
		return nearMatch, why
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
