package config

import (
	"bytes"
	"encoding/binary"
	"errors"
	"regexp"
	"strings"
	"unicode/utf16"
)

// DecodeText converts the contents of a text file to UTF-8 without a byte order mark. It recognizes
// UTF-8, and also the UTF-16 that some Windows editors and shells produce. Other encodings cannot
// be detected reliably, so such input is returned unchanged.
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
	// Only UTF-16 text contains zero bytes. For Latin letters every second byte is zero, so their
	// position reveals the byte order.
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

var errNoText = errors.New("not a text file, or corrupted: save it as UTF-8")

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
	// windowsPath matches a line that sets a file key to an unescaped Windows path. The Java
	// properties format would require the path's backslashes to be doubled.
	windowsPath = regexp.MustCompile(`(?im)^([ \t\f]*[\w.-]+File[ \t]*[=: \t][ \t]*)((?:[a-z]:|\\)\\[^\\\r\n][^\r\n]*)`)
	// droppedBackslash matches a backslash followed by a letter, unless the two form an escape
	// sequence. The Java properties format silently drops such a backslash.
	droppedBackslash = regexp.MustCompile(`^(?:[^\\]|\\[^a-zA-Z]|\\[tnrfu])*\\([a-eg-mo-qsv-zA-Z])`)
	// trailingComment matches text after a value that looks like a comment.
	trailingComment = regexp.MustCompile(`\s[#!]`)
)

// keepBackslashes doubles the backslashes in unescaped Windows paths.
func keepBackslashes(b []byte) []byte {
	return windowsPath.ReplaceAllFunc(b, func(line []byte) []byte {
		m := windowsPath.FindSubmatch(line)
		if bytes.Contains(m[2][2:], []byte(`\\`)) {
			return line // already doubled
		}
		return append(bytes.Clone(m[1]), bytes.ReplaceAll(m[2], []byte(`\`), []byte(`\\`))...)
	})
}

// likelyMistake returns a warning if a free-text value contains something that its author probably
// did not mean literally. Otherwise it returns "".
func likelyMistake(value string) string {
	value = strings.TrimSpace(value)
	quoted := len(value) > 1 && strings.ContainsRune(`"'`, rune(value[0])) && value[0] == value[len(value)-1]
	switch {
	case quoted:
		return "is enclosed in quotes, which are part of the value: remove them"
	case trailingComment.MatchString(value):
		return "ends in what looks like a comment, which is part of the value: put comments on their own line"
	}
	return ""
}

// unquoted strips surrounding quotes. It is used for values that cannot contain quotes.
func unquoted(value string) string {
	if len(value) > 1 && (value[0] == '"' || value[0] == '\'') && value[0] == value[len(value)-1] {
		return strings.TrimSpace(value[1 : len(value)-1])
	}
	return value
}
