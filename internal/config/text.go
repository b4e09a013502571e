package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"regexp"
	"strings"
	"unicode/utf16"
)

// DecodeText returns b, a file as an editor, a shell or Windows has saved it, as UTF-8 without a byte order mark. Other encodings than UTF-8 and UTF-16 are left
// as they are: which one it is cannot be known.
func DecodeText(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, []byte("\xef\xbb\xbf")):
		return b[3:], nil
	case bytes.HasPrefix(b, []byte("\xff\xfe")):
		return fromUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte("\xfe\xff")):
		return fromUTF16(b[2:], binary.BigEndian)
	case bytes.IndexByte(b, 0) < 0:
		return b, nil
	}
	// No text has zero bytes but in UTF-16: every second one, where letters are Latin.
	zeros := [2]int{}
	for i, c := range b {
		if c == 0 {
			zeros[i%2]++
		}
	}
	if zeros[1] > zeros[0] {
		return fromUTF16(b, binary.LittleEndian)
	}
	return fromUTF16(b, binary.BigEndian)
}

var errNoText = errors.New("not a text file, or damaged: save it as UTF-8")

func fromUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, errNoText
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	s := string(utf16.Decode(units))
	if strings.ContainsAny(s, "\x00\uFFFD") {
		return nil, errNoText
	}
	return []byte(s), nil
}

var (
	// windowsPath is a key that names a file, with a path as Windows shows it. In Java properties its backslashes would have to be doubled.
	windowsPath = regexp.MustCompile(`(?im)^([ \t\f]*\w+File[ \t]*[=: \t][ \t]*)((?:[a-z]:|\\)\\[^\\\r\n][^\r\n]*)`)
	// dropped is a backslash that Java properties take away: before a letter that it does not make anything else of.
	dropped = regexp.MustCompile(`^(?:[^\\]|\\[^a-zA-Z]|\\[tnrfu])*\\([a-eg-mo-qsv-zA-Z])`)
	// comment is what people take for one behind a value.
	comment = regexp.MustCompile(`\s[#!]`)
)

// keepBackslashes doubles those of paths that were written as Windows shows them.
func keepBackslashes(b []byte) []byte {
	return windowsPath.ReplaceAllFunc(b, func(line []byte) []byte {
		m := windowsPath.FindSubmatch(line)
		if bytes.Contains(m[2][2:], []byte(`\\`)) {
			return line // they are doubled
		}
		return append(bytes.Clone(m[1]), bytes.ReplaceAll(m[2], []byte(`\`), []byte(`\\`))...)
	})
}

// doubt says of a value that is taken as it stands what its author may not have meant; empty: nothing.
func doubt(value string) string {
	value = strings.TrimSpace(value)
	quoted := len(value) > 1 && strings.ContainsRune(`"'`, rune(value[0])) && value[0] == value[len(value)-1]
	switch {
	case quoted:
		return "is in quotes, which count: take them off"
	case comment.MatchString(value):
		return "has what looks like a comment, and counts: comments have lines of their own"
	}
	return ""
}

// unquoted is for values that no quotes can belong to.
func unquoted(value string) string {
	if len(value) > 1 && (value[0] == '"' || value[0] == '\'') && value[0] == value[len(value)-1] {
		return strings.TrimSpace(value[1 : len(value)-1])
	}
	return value
}
