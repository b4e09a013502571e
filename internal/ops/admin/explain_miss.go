package admin

import (
	"fmt"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

// plain is what a topic and its usual misspellings have in common.
func plain(name string) string {
	return strings.ToLower(strings.Trim(strings.ReplaceAll(strings.ReplaceAll(name, " ", ""), "//", "/"), "/"))
}

// nearestMiss finds the filter that comes nearest to a topic which none matches, and says what is between them.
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

// compare says how near filter comes to name, and why it does not match.
func compare(filter, name string) (near int, why string) {
	const nearly = 1000 // above any number of levels
	switch {
	case name != "" && name[0] == '$' && topic.Match(filter, name[1:]), strings.HasPrefix(name, "$") && (filter == "#" || strings.HasPrefix(filter, "+/")):
		return nearly, "a wildcard at the beginning does not match topics with $"
	case topic.Match(strings.TrimPrefix(filter, "/"), strings.TrimPrefix(name, "/")):
		return nearly, "a slash at the beginning makes another topic"
	case topic.Match(strings.TrimSuffix(filter, "/"), strings.TrimSuffix(name, "/")):
		return nearly, "a slash at the end makes another topic"
	case topic.Match(strings.ToLower(filter), strings.ToLower(name)):
		return nearly, "upper and lower case differ"
	case topic.Match(plain(filter), plain(name)):
		return nearly, "spaces or slashes differ"
	}
	levels, has := strings.Split(filter, "/"), strings.Split(name, "/")
	for i, l := range levels {
		switch {
		case i >= len(has):
			return i, fmt.Sprintf("it has %d levels, the topic has %d", len(levels), len(has))
		case l != "+" && l != has[i]:
			return i, fmt.Sprintf("level %d is %q, not %q", i+1, has[i], l)
		}
	}
	return len(levels), fmt.Sprintf("it ends after %d levels, the topic has %d: + stands for one level, # for all that follow", len(levels), len(has))
}
