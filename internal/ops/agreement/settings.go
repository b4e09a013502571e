package agreement

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxValueLength is the number of characters from which a value is abbreviated. A list of topics
// can be far too long for a log line.
const maxValueLength = 200

// Settings holds one node's values of the keys that must agree. It is immutable. Its JSON is a
// format between releases.
type Settings struct {
	Digest string            `json:"digest"` // identifies the other fields
	Values map[string]string `json:"values"` // by key
	// Principals are some of those who can log in on the node. They are not compared.
	Principals []string `json:"principals,omitempty"`
}

// NewSettings copies the values. It replaces the end of a long value with a digest.
func NewSettings(values map[string]string, principals ...string) Settings {
	s := Settings{Values: make(map[string]string, len(values)), Principals: principals}
	var all []byte
	for _, key := range slices.Sorted(maps.Keys(values)) {
		// JSON would replace invalid UTF-8, but only in the copy that the other nodes receive.
		runes := []rune(values[key])
		value := string(runes)
		if len(runes) > maxValueLength {
			value = string(runes[:maxValueLength]) + "... (digest " + digest([]byte(value)) + ")"
		}
		s.Values[key] = value
		all = fmt.Appendf(all, "%s=%q\n", key, value)
	}
	for _, name := range principals {
		all = fmt.Appendf(all, "%q\n", name)
	}
	s.Digest = digest(all)
	return s
}

// Require returns a copy of s in which each of the given keys has a value, so that the lack of one
// is a difference. The copy keeps the digest that its node announces.
func (s Settings) Require(keys []string) Settings {
	values := map[string]string{}
	for _, key := range keys {
		values[key] = "not enforced (needs an upgrade)"
	}
	maps.Copy(values, s.Values)
	s.Values = values
	return s
}

// KeyName returns the name that operators know. A key of Values may add @ and a release to it, so
// that earlier releases do not compare it.
func KeyName(key string) string {
	name, _, _ := strings.Cut(key, "@")
	return name
}

func digest(b []byte) string { return fmt.Sprintf("%.8x", sha256.Sum256(b)) }
