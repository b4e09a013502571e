// Package termtext makes untrusted text safe to print on a terminal, and formats numbers for
// people.
package termtext

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/width"
)

// Escape returns s as one line. Control characters, invisible characters such as those that change
// the direction of text, and bytes that are not UTF-8 become escape codes such as \x1b or \u202e.
func Escape(s string) string {
	var b strings.Builder
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		switch {
		case r == utf8.RuneError && n == 1:
			fmt.Fprintf(&b, `\x%02x`, s[0])
		case unicode.IsGraphic(r):
			b.WriteString(s[:n])
		default:
			b.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		}
		s = s[n:]
	}
	return b.String()
}

// Width returns the number of terminal columns that the escaped text s occupies.
func Width(s string) (columns int) {
	for _, r := range s {
		columns += runeWidth(r)
	}
	return columns
}

func runeWidth(r rune) int {
	if unicode.In(r, unicode.Mn, unicode.Me) {
		return 0
	}
	if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
		return 2
	}
	return 1
}

// Truncate shortens the escaped text s to the given number of columns, and marks the cut with an
// ellipsis.
func Truncate(s string, columns int) string {
	if Width(s) <= columns {
		return s
	}
	for i, r := range s {
		columns -= runeWidth(r)
		if columns < 1 {
			return s[:i] + "…"
		}
	}
	return s
}

// Thousands formats n with a comma between groups of three digits.
func Thousands[N int | int64](n N) string {
	text := fmt.Sprint(n)
	for i := len(text) - 3; i > 0 && text[i-1] != '-'; i -= 3 {
		text = text[:i] + "," + text[i:]
	}
	return text
}

// Plural formats a count and its noun, as in "1 topic" or "1,200 topics".
func Plural[N int | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return Thousands(n) + " " + noun + "s"
}
