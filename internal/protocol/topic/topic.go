// Package topic implements the rules for MQTT topic names and topic filters [4.7, 4.8.2], and a
// trie that finds the filters that match a name.
//
// A PUBLISH packet carries a topic name, and a SUBSCRIBE packet carries topic filters. Both consist
// of levels separated by '/', and a level may be empty: "a" has one level, "a/" and "/a" have two,
// and all three are different [MQTT-4.7.3-1]. In a filter, the level "+" matches any single level,
// and a final "#" matches zero or more levels.
//
// The functions do not allocate, keep no state, and do not retain their arguments. They operate on
// bytes, because the packet decoder has already checked that a name is well-formed UTF-8.
//
// Filters and the names of new messages may have at most [MaxLevels] levels. The specification has
// no such limit. For filters, it bounds the depth of the trie, and thus of every match. For names,
// the entrances of messages apply it with [TooDeep]. Readers must not, because versions up to 0.6
// acknowledged deeper names. Their cost has to stay linear in the length of a name.
package topic

import (
	"fmt"
	"iter"
	"strings"
)

const (
	// MaxLength is the maximum length of a name or filter in bytes, because the length is a
	// two-byte integer on the wire [MQTT-4.7.3-3].
	MaxLength = 65535
	// MaxLevels is the maximum number of levels in a name or filter. The package comment explains
	// this limit, which is not part of MQTT.
	MaxLevels = 128
)

// text is a name or filter, either as bytes from a packet or as a stored string.
type text interface{ ~string | ~[]byte }

// ValidName reports whether MQTT allows b as a topic name. It must have 1 to MaxLength bytes, and
// contain neither wildcards nor U+0000. Names that start with '$' are valid, and the caller decides
// who may use them. The name of a new message must also not be [TooDeep].
func ValidName[T text](b T) bool {
	if len(b) == 0 || len(b) > MaxLength { // [MQTT-4.7.3-1] [MQTT-4.7.3-3]
		return false
	}
	for i := range len(b) {
		switch b[i] {
		case '+', '#', 0: // [MQTT-4.7.1-1] [MQTT-4.7.3-2]
			return false
		}
	}
	return true
}

// ErrTooDeep explains the refusal of a name or filter that is [TooDeep].
var ErrTooDeep = fmt.Errorf("the topic has more than %d levels", MaxLevels)

// TooDeep reports whether a name or filter has more than MaxLevels levels. Most names are too short
// for that, and cost only a comparison.
func TooDeep(name string) bool {
	return len(name) >= MaxLevels && strings.Count(name, "/") >= MaxLevels
}

// ValidFilter reports whether f is a valid topic filter. It must have 1 to MaxLength bytes and at
// most MaxLevels levels, and must not contain U+0000. A '+' must occupy an entire level, and a '#'
// the entire last level. For a shared subscription, pass the inner filter that [ParseShare]
// returns.
func ValidFilter[T text](f T) bool {
	if len(f) == 0 || len(f) > MaxLength { // [MQTT-4.7.3-1] [MQTT-4.7.3-3]
		return false
	}
	levels := 1
	for i := range len(f) {
		begins := i == 0 || f[i-1] == '/'
		last := i == len(f)-1
		switch f[i] {
		case 0: // [MQTT-4.7.3-2]
			return false
		case '#': // [MQTT-4.7.1-1]
			if !begins || !last {
				return false
			}
		case '+': // [MQTT-4.7.1-2]
			if !begins || (!last && f[i+1] != '/') {
				return false
			}
		case '/':
			levels++
		}
	}
	return levels <= MaxLevels
}

// HasWildcard reports whether filter contains a wildcard level, so that it can match names other
// than itself.
func HasWildcard(filter string) bool {
	if strings.IndexByte(filter, '+') < 0 && (filter == "" || filter[len(filter)-1] != '#') {
		return false
	}
	for pos := 0; pos <= len(filter); {
		l, next := level(filter, pos)
		if l == "+" || (l == "#" && next > len(filter)) {
			return true
		}
		pos = next
	}
	return false
}

// First returns the first level of a name or filter, which is empty if the name starts with '/'.
func First(name string) string {
	l, _ := level(name, 0)
	return l
}

// Levels returns an iterator over the levels of a name or filter, in order. There is always at
// least one level.
func Levels(name string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for pos := 0; pos <= len(name); {
			l, next := level(name, pos)
			if !yield(l) {
				return
			}
			pos = next
		}
	}
}

// Match reports whether filter matches name. Both should be valid. In an invalid filter, a '+' or
// '#' that does not occupy an entire level, and a '#' that is not the last level, are matched
// literally. For a shared subscription, pass the inner filter that [ParseShare] returns.
func Match(filter, name string) bool {
	if isSystem(name) && filter != "" && (filter[0] == '+' || filter[0] == '#') { // [MQTT-4.7.2-1]
		return false
	}
	for f, n := 0, 0; ; {
		want, fnext := level(filter, f)
		last := fnext > len(filter)
		// "#" also matches the parent level, so "a/#" matches "a" [4.7.1.2].
		if last && want == "#" {
			return true
		}
		if n > len(name) {
			return false
		}
		have, nnext := level(name, n)
		if want != "+" && want != have {
			return false
		}
		if last {
			return nnext > len(name)
		}
		f, n = fnext, nnext
	}
}

// isSystem reports whether name starts with '$', so that a wildcard in the first level must not
// match it [MQTT-4.7.2-1].
func isSystem(name string) bool { return name != "" && name[0] == '$' }

// level returns the level of s that starts at pos, and the start of the next level. After the last
// level, next is greater than len(s). Callers detect the end with pos > len(s), because an empty
// remainder would be ambiguous: "a/" has an empty level at position 2.
func level(s string, pos int) (l string, next int) {
	if i := strings.IndexByte(s[pos:], '/'); i >= 0 {
		return s[pos : pos+i], pos + i + 1
	}
	return s[pos:], len(s) + 1
}
