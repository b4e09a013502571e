package codec

import (
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The Java proxy expects user properties in the form that fastjson writes (MessageUtil.toMessage on
// the develop_mqtt5.0 branch):
//
//	[{"key":"name","value":"text"},{"key":"","value":"line\nline"}]
//
// This file implements the small subset of JSON that this needs. encoding/json is unsuitable
// because it replaces some characters, accepts "KEY" for "key", and allocates for every string.

const hexDigits = "0123456789abcdef"

// appendUsers appends user properties to dst as a JSON array.
func appendUsers(dst []byte, users []mqtt.UserProperty) []byte {
	for i := range users {
		if i == 0 {
			dst = append(dst, '[')
		} else {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"key":`...)
		dst = appendJSON(dst, users[i].Key)
		dst = append(dst, `,"value":`...)
		dst = appendJSON(dst, users[i].Value)
		dst = append(dst, '}')
	}
	return append(dst, ']')
}

// appendJSON appends s, which must be UTF-8, as a JSON string. It escapes control characters,
// including the property separators \x01 and \x02.
func appendJSON(dst, s []byte) []byte {
	dst = append(dst, '"')
	for _, c := range s {
		switch {
		case c == '"' || c == '\\':
			dst = append(dst, '\\', c)
		case c < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hexDigits[c>>4], hexDigits[c&15])
		default:
			dst = append(dst, c)
		}
	}
	return append(dst, '"')
}

// readUsers parses a JSON array of user properties and appends them to dst. It modifies b in place,
// and the results alias b. If b is not such an array, nothing is appended.
func readUsers(dst []mqtt.UserProperty, b []byte) []mqtt.UserProperty {
	out := dst
	r := jsonReader{b: b}
	r.list('[', ']', func() { out = append(out, r.user()) })
	r.end()
	if r.bad {
		return dst
	}
	return out
}

// user reads one user property, whose key or value may be absent.
func (r *jsonReader) user() (u mqtt.UserProperty) {
	r.members(func(name, value []byte) {
		switch string(name) {
		case "key":
			u.Key = value
		case "value":
			u.Value = value
		default:
			r.bad = true
		}
	})
	r.bad = r.bad || !validString(u.Key) || !validString(u.Value)
	return u
}

// jsonMember returns the named member of the JSON object b, all of whose members must be strings.
// It modifies b in place, and the result aliases b.
func jsonMember(b []byte, name string) (value []byte, ok bool) {
	r := jsonReader{b: b}
	r.members(func(n, v []byte) {
		if string(n) == name {
			value, ok = v, true
		}
	})
	r.end()
	return value, ok && !r.bad
}

// jsonReader parses JSON from the front of b. It decodes strings in place, which is possible
// because decoding never makes a string longer. After an error it reads nothing more.
type jsonReader struct {
	b   []byte
	bad bool
}

// members reads an object whose values are strings, and calls f for each member.
func (r *jsonReader) members(f func(name, value []byte)) {
	r.list('{', '}', func() {
		name := r.string()
		r.expect(':')
		value := r.string()
		if !r.bad {
			f(name, value)
		}
	})
}

// list reads a comma-separated list that is enclosed in the given delimiters. It calls the callback
// once to read each element.
func (r *jsonReader) list(first, last byte, one func()) {
	r.expect(first)
	if r.next(last) {
		return
	}
	one()
	for r.next(',') {
		one()
	}
	r.expect(last)
}

// next skips white space and then consumes c if it is the next byte. It reports whether it consumed
// c.
func (r *jsonReader) next(c byte) bool {
	r.space()
	if r.bad || len(r.b) == 0 || r.b[0] != c {
		return false
	}
	r.b = r.b[1:]
	return true
}

func (r *jsonReader) expect(c byte) { r.bad = !r.next(c) || r.bad }

// end marks the input as invalid if anything but white space remains.
func (r *jsonReader) end() {
	r.space()
	r.bad = r.bad || len(r.b) > 0
}

func (r *jsonReader) space() {
	for len(r.b) > 0 && (r.b[0] == ' ' || r.b[0] == '\t' || r.b[0] == '\n' || r.b[0] == '\r') {
		r.b = r.b[1:]
	}
}

// string reads a JSON string and returns a slice of the input, or nil after an error.
func (r *jsonReader) string() []byte {
	r.expect('"')
	if r.bad {
		return nil
	}
	b, to := r.b, 0
	for i := 0; i < len(b); {
		switch c := b[i]; c {
		case '"':
			r.b = b[i+1:]
			return b[:to:to]
		case '\\':
			char, n := unescape(b[i:])
			if n == 0 {
				r.bad = true
				return nil
			}
			to += utf8.EncodeRune(b[to:], char)
			i += n
		default:
			b[to] = c
			to++
			i++
		}
	}
	r.bad = true
	return nil
}

// unescape decodes the escape sequence at the front of b and returns its length n, which is 0 if
// the sequence is invalid. An unpaired surrogate is invalid, because UTF-8 cannot represent it.
func unescape(b []byte) (char rune, n int) {
	if len(b) < 2 {
		return 0, 0
	}
	switch b[1] {
	case '"', '\\', '/':
		return rune(b[1]), 2
	case 'b':
		return '\b', 2
	case 'f':
		return '\f', 2
	case 'n':
		return '\n', 2
	case 'r':
		return '\r', 2
	case 't':
		return '\t', 2
	}
	char = unit(b)
	switch {
	case char < 0:
		return 0, 0
	case !utf16.IsSurrogate(char):
		return char, 6
	case len(b) < 12:
		return 0, 0
	}
	char = utf16.DecodeRune(char, unit(b[6:]))
	if char == utf8.RuneError {
		return 0, 0
	}
	return char, 12
}

// unit decodes a \uXXXX code unit at the front of b. It returns -1 if b starts with anything else.
func unit(b []byte) rune {
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return -1
	}
	n, err := strconv.ParseUint(string(b[2:6]), 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}
