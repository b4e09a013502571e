package store

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

const (
	// MaxRuleKeys limits the keys of a TagRule, because each costs RocketMQ an index entry.
	MaxRuleKeys = 8
	// MaxLabel is the length in bytes of the longest tag or key that a Template produces.
	MaxLabel = 255
)

// TagRule sets the RocketMQ tag and keys of the messages whose topics match Filter.
type TagRule struct {
	Filter string
	Tag    Template // nil selects the default tag
	Keys   []Template
	text   string
}

// Template is a tag or key with placeholders.
type Template []templatePart

// templatePart is either literal text or a placeholder.
type templatePart struct {
	literal  string
	level    int // counted from 1
	isClient bool
}

// ParseTagRule parses a rule such as "fleet/+/alarm tag=ALARM key=${2} key=${clientid}".
func ParseTagRule(text string) (r TagRule, ok bool) {
	words := strings.Fields(text)
	if len(words) < 2 || !topic.ValidFilter(words[0]) || !utf8.ValidString(text) {
		return r, false
	}
	r.Filter, r.text = words[0], strings.Join(words, " ")
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		switch t := parseTemplate(value, r.Filter); {
		case t != nil && name == "tag" && r.Tag == nil:
			r.Tag = t
		case t != nil && name == "key" && len(r.Keys) < MaxRuleKeys:
			r.Keys = append(r.Keys, t)
		default:
			return r, false
		}
	}
	return r, true
}

// String returns the rule in the form that ParseTagRule reads.
func (r TagRule) String() string { return r.text }

// parseTemplate returns nil if text is invalid, or names a level that filter rules out.
func parseTemplate(text, filter string) (t Template) {
	if len(text) > MaxLabel {
		return nil
	}
	for text != "" {
		literal, rest, found := strings.Cut(text, "${")
		if slices.ContainsFunc([]byte(literal), needsEscape) {
			return nil
		}
		if literal != "" {
			t = append(t, templatePart{literal: literal})
		}
		if !found {
			break
		}
		name, rest, closed := strings.Cut(rest, "}")
		level, err := strconv.Atoi(name)
		isLevel := err == nil && level > 0 && (level <= strings.Count(filter, "/")+1 || strings.HasSuffix(filter, "#"))
		if !closed || (!isLevel && name != "clientid") {
			return nil
		}
		t, text = append(t, templatePart{level: level, isClient: !isLevel}), rest
	}
	return t
}

// needsEscape reports whether c has a meaning of its own in a tag or key. Spaces separate keys,
// control characters separate properties, and | and * are the operators of tag expressions.
func needsEscape(c byte) bool { return c <= ' ' || c == 0x7F || c == '|' || c == '*' || c == '%' }

// Append appends the tag or key for m. Clients choose the values of the placeholders, so special
// characters in them are percent-encoded. Append adds nothing if a placeholder has no value, or if
// the result would be longer than MaxLabel.
func (t Template) Append(dst []byte, m *Message) []byte {
	const hex = "0123456789ABCDEF"
	start := len(dst)
	for _, part := range t {
		value := part.valueFor(m)
		for i := range min(len(value), MaxLabel+1) {
			if c := value[i]; needsEscape(c) {
				dst = append(dst, '%', hex[c>>4], hex[c&0xF])
			} else {
				dst = append(dst, c)
			}
		}
		if value == "" || len(dst)-start > MaxLabel {
			return dst[:start]
		}
	}
	return dst
}

func (p templatePart) valueFor(m *Message) string {
	if p.isClient {
		return m.Publisher.Client
	}
	n := 0
	for level := range strings.SplitSeq(m.Topic, "/") {
		n++
		if n == p.level {
			return level
		}
	}
	return p.literal
}
