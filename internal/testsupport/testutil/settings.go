package testutil

import (
	"slices"
	"strings"
)

// LastSettings keeps only the last key=value setting of each key, so that a test can replace the
// defaults of its harness. The broker refuses a restriction that one source sets twice.
func LastSettings(settings []string) (last []string) {
	for _, setting := range settings {
		key, _, _ := strings.Cut(setting, "=")
		last = append(slices.DeleteFunc(last, func(old string) bool { return strings.HasPrefix(old, key+"=") }), setting)
	}
	return last
}
