package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
)

// find returns the key with the given name, ignoring letter case and word separators. It returns
// nil if there is no such key.
func (l *loader) find(name string) *Key {
	if k := l.index[name]; k != nil {
		return k
	}
	for i := range l.keys {
		for _, n := range append([]string{l.keys[i].Name}, l.keys[i].Aliases...) {
			if NormalizeKey(n) == NormalizeKey(name) {
				return &l.keys[i]
			}
		}
	}
	return nil
}

// rejectUnknown rejects a setting whose key does not exist, because nobody can tell whether it was
// meant to restrict something. It suggests the most similar key.
func (l *loader) rejectUnknown(s setting) {
	if s.file != "" && strings.IndexAny(s.key, "[;/") == 0 {
		l.fail("%s: a conf file has no sections, and its comments begin with #: remove the line, or begin it with #", s.from)
		return
	}

	spell, written := func(key string) string { return key }, s.key
	if strings.HasPrefix(s.from, envPrefix) {
		spell, written = envName, strings.TrimPrefix(strings.TrimPrefix(s.from, imagePrefix), envPrefix)
	}
	keys := map[string]*Key{}
	for name, k := range l.index {
		keys[spell(name)] = k
	}
	similar := nearest(written, slices.Sorted(maps.Keys(keys)))

	subject := fmt.Sprintf("unknown key %.100q", s.key)
	switch {
	case strings.HasPrefix(s.from, envPrefix):
		subject = "unknown key"
	// A secret that was wrapped onto a line of its own parses as a key without a value. Base64
	// padding parses as a value that consists only of equals signs.
	case similar == "" && strings.Trim(s.value, "= \t") == "":
		subject = fmt.Sprintf("unknown key %q", hidden)
	}
	if similar == "" {
		l.fail("%s: %s; remove it, or look up its name in docs/reference/configuration.md", s.from, subject)
		return
	}

	// Any text may be a secret that was meant for another key.
	k, value := keys[similar], "VALUE"
	if !k.FreeText && k.field == "" && k.set != nil && k.set(new(Config), s.text()) == nil {
		value = k.mask(s.text())
	}
	if strings.HasPrefix(s.from, envPrefix) {
		similar = envPrefix + similar
	}
	l.fail("%s: %s; did you mean %s? Then write %[3]s=%s", s.from, subject, similar, value)
}

// showKey prepares text for display. If the text starts with a key, showKey keeps the key and masks
// the rest, which may be a secret. Otherwise it masks the whole text.
func (l *loader) showKey(text string) string {
	end := strings.IndexFunc(text+" ", func(r rune) bool { return !unicode.IsLetter(r) })
	switch {
	case l.find(text[:end]) == nil:
		return hidden
	case end < len(text):
		return text[:end] + hidden
	}
	return text
}
