// Package textutil shortens UTF-8 text.
package textutil

import "unicode/utf8"

// Truncate returns a prefix of s that has at most maxBytes bytes, and does not end inside a
// character. It adds no ellipsis. The result shares its memory with s, so clone it to keep it.
func Truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	for end := maxBytes; end >= 0 && end > maxBytes-utf8.UTFMax; end-- {
		if utf8.RuneStart(s[end]) {
			return s[:end]
		}
	}
	return s[:maxBytes] // not UTF-8, so there is no character to keep whole
}
