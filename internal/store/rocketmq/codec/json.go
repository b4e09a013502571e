package codec

import (
	"strconv"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// The Java proxy reads user properties as fastjson writes them (MessageUtil.toMessage of develop_mqtt5.0):
//
//	[{"key":"name","value":"text"},{"key":"","value":"line\nline"}]
//
// This file has the little JSON that is needed. encoding/json would replace characters that it does not like, take
// "KEY" for "key", and allocate for each string.

const hexDigits = "0123456789abcdef"

// appendUsers appends the user properties to dst, as a JSON array.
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

// appendJSON appends s, which is UTF-8, as a JSON string. Control characters are escaped, \x01 and \x02 among them.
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

// readUsers parses an array of user properties and appends them to dst. They alias b, which it writes to. If b is no
// such array, it appends none.
func readUsers(dst []mqtt.UserProperty, b []byte) []mqtt.UserProperty {
	out := dst
	r := jsonReader{b: b}
	r.list('[', ']', func() { out = append(out, r.user()) })
	if r.end(); r.bad {
		return dst
	}
	return out
}

// user reads one user property. Its key or its value may be absent.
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

// jsonMember returns a member of the object b, whose members are all strings. The value aliases b, which jsonMember
// writes to.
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

// jsonReader parses JSON from the front of b. It decodes strings in place, because no decoded string is longer. After
// an error it reads nothing more.
type jsonReader struct {
	b   []byte
	bad bool
}

// members reads an object of strings, and calls f for each member.
func (r *jsonReader) members(f func(name, value []byte)) {
	r.list('{', '}', func() {
		name := r.string()
		r.expect(':')
		if value := r.string(); !r.bad {
			f(name, value)
		}
	})
}

// list reads elements between first and last, which commas divide. It calls one to read each.
func (r *jsonReader) list(first, last byte, one func()) {
	if r.expect(first); r.next(last) {
		return
	}
	for one(); r.next(','); {
		one()
	}
	r.expect(last)
}

// next skips white space, and c if that follows. It reports whether c did.
func (r *jsonReader) next(c byte) bool {
	r.space()
	if r.bad || len(r.b) == 0 || r.b[0] != c {
		return false
	}
	r.b = r.b[1:]
	return true
}

func (r *jsonReader) expect(c byte) { r.bad = !r.next(c) || r.bad }

// end sets bad if anything is left.
func (r *jsonReader) end() {
	r.space()
	r.bad = r.bad || len(r.b) > 0
}

func (r *jsonReader) space() {
	for len(r.b) > 0 && (r.b[0] == ' ' || r.b[0] == '\t' || r.b[0] == '\n' || r.b[0] == '\r') {
		r.b = r.b[1:]
	}
}

// string reads a string, which aliases r.b; nil after an error.
func (r *jsonReader) string() []byte {
	if r.expect('"'); r.bad {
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

// unescape decodes the escape sequence at the front of b. n is its length; 0: it is none. Half of a surrogate pair is
// none, because UTF-8 cannot express it.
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
	switch char = unit(b); {
	case char < 0:
		return 0, 0
	case !utf16.IsSurrogate(char):
		return char, 6
	case len(b) < 12:
		return 0, 0
	}
	if char = utf16.DecodeRune(char, unit(b[6:])); char == utf8.RuneError {
		return 0, 0
	}
	return char, 12
}

// unit decodes \uXXXX at the front of b; -1: b begins with something else.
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
