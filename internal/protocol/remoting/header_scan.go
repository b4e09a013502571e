package remoting

import (
	"encoding/binary"
	"math"
)

// Brokers respond with a JSON header regardless of the request's header type, because JSON is the
// default of serializeTypeConfigInThisServer (class RemotingCommand). Every send and pull response
// therefore has one. This file is a fast path for the form that brokers actually write: no white
// space, ASCII strings without escapes, and integers. Anything else falls back to encoding/json,
// which gives the same result for this form but is many times slower.

// scanHeader decodes a header on the fast path. If the header needs the general decoder, ok is
// false and h is undefined.
func scanHeader(b []byte) (h header, ok bool) {
	s := scanner(b)
	ok = s.object(func(name []byte) bool { return s.member(string(name), &h) })
	return h, ok && len(s) == 0
}

// member reads the value of a top-level member of a header. Unknown names are left to
// encoding/json, because it matches names case-insensitively.
func (s *scanner) member(name string, h *header) bool {
	switch name {
	case "code":
		return s.number(&h.code)
	case "opaque":
		return s.number(&h.opaque)
	case "flag":
		return s.number(&h.flag)
	case "version":
		return s.number(&h.version)
	case "language", "serializeTypeCurrentRPC":
		_, ok := s.text()
		return ok
	case "remark":
		text, ok := s.text()
		h.remark = string(text)
		return ok
	case "extFields":
		h.ext = make(pairs, 0, len(*s)) // A pair is never longer than its JSON form.
		return s.object(func(name []byte) bool { return s.pair(name, &h.ext) })
	}
	return false
}

// scanner is the unread part of the JSON input.
type scanner []byte

// byte consumes the next byte if it is c, and reports whether it did.
func (s *scanner) byte(c byte) bool {
	if len(*s) == 0 || (*s)[0] != c {
		return false
	}
	*s = (*s)[1:]
	return true
}

// object consumes an object. It calls value to consume the value of each member.
func (s *scanner) object(value func(name []byte) bool) bool {
	if !s.byte('{') {
		return false
	}
	if s.byte('}') {
		return true
	}
	for {
		name, ok := s.text()
		if !ok || !s.byte(':') || !value(name) {
			return false
		}
		if s.byte('}') {
			return true
		}
		if !s.byte(',') {
			return false
		}
	}
}

// text consumes a string. The result aliases s.
func (s *scanner) text() (text []byte, ok bool) {
	if !s.byte('"') {
		return nil, false
	}
	for i, c := range *s {
		switch {
		case c == '"':
			text, *s = (*s)[:i], (*s)[i+1:]
			return text, true
		case c < ' ' || c > '~' || c == '\\':
			return nil, false
		}
	}
	return nil, false
}

// number consumes a 32-bit integer.
func (s *scanner) number(to *int32) bool {
	minus := s.byte('-')
	n, digits := int64(0), 0
	for digits < len(*s) && n <= math.MaxInt32 && '0' <= (*s)[digits] && (*s)[digits] <= '9' {
		n = 10*n + int64((*s)[digits]-'0')
		digits++
	}
	if digits == 0 || (digits > 1 && (*s)[0] == '0') || n > math.MaxInt32 {
		return false
	}
	if minus {
		n = -n
	}
	*to, *s = int32(n), (*s)[digits:]
	return true
}

// pair consumes the value of a field, and appends the name and the value to p.
func (s *scanner) pair(name []byte, p *pairs) bool {
	text, ok := s.text()
	if !ok || len(name) > math.MaxUint16 {
		return false
	}
	*p = binary.BigEndian.AppendUint16(*p, uint16(len(name)))
	*p = append(*p, name...)
	*p = binary.BigEndian.AppendUint32(*p, uint32(len(text)))
	*p = append(*p, text...)
	return true
}
