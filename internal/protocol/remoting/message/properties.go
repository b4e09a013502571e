package message

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// Properties are encoded as text, with "name \x01 value \x02" for each property. The last \x02 may
// be missing. See string2messageProperties and messageProperties2String in MessageDecoder.
const (
	nameEnd  = 1 // MessageDecoder.NAME_VALUE_SEPARATOR
	valueEnd = 2 // MessageDecoder.PROPERTY_SEPARATOR
)

// MaxProperties is the maximum total size of a message's properties in bytes, because their length
// is a signed 16-bit integer. Callers must stay well below this limit, because the broker adds
// properties of its own. If the properties of a batch entry exceed 32,764 bytes, brokers 4.9.7 and
// 5.1.4 respond with SEND_OK but corrupt the data that follows in their commit log.
const MaxProperties = 1<<15 - 1

// ErrProperty means that a property cannot be encoded so that every reader gets it back unchanged.
var ErrProperty = errors.New("property cannot be stored")

// AppendProperty appends one property to dst. If RocketMQ would alter the property, it returns dst
// unchanged and an error that wraps ErrProperty. That applies in these cases:
//
//   - The name or the value is empty. Java would drop the property.
//   - Either contains \x01 or \x02. It would be split into two properties, and the second could be
//     an instruction to the broker, such as DELAY or INNER_MULTI_DISPATCH. Java accepts \x01 within
//     a value, but older versions dropped such a property.
//   - Either is not valid UTF-8. Java would replace the invalid bytes, which makes it longer.
//
// The caller must keep the total size within MaxProperties.
func AppendProperty[V string | []byte](dst []byte, name string, value V) ([]byte, error) {
	out := dst
	out = append(out, name...)
	out = append(out, nameEnd)
	out = append(out, value...)
	end := len(out)
	out = append(out, valueEnd)
	if why := invalidReason(name, out[end-len(value):end]); why != "" {
		return dst, fmt.Errorf("property %q with %d bytes of value: %s: %w", name, len(value), why, ErrProperty)
	}
	return out, nil
}

// invalidReason returns the reason why a property cannot be stored, or "" if it can.
func invalidReason(name string, value []byte) string {
	switch {
	case name == "" || len(value) == 0:
		return "empty"
	case strings.IndexByte(name, nameEnd) >= 0 || bytes.IndexByte(value, nameEnd) >= 0,
		strings.IndexByte(name, valueEnd) >= 0 || bytes.IndexByte(value, valueEnd) >= 0:
		return `contains the separator \x01 or \x02`
	case !utf8.ValidString(name) || !utf8.Valid(value):
		return "not UTF-8"
	}
	return ""
}

// Next returns the first property in props and the remaining bytes, all of which alias props. ok is
// false if there are no more properties. Like RocketMQ 5, it skips entries that have no separator,
// an empty name or an empty value. If a name occurs more than once, the last value applies.
//
//	for name, value, rest, ok := Next(m.Properties); ok; name, value, rest, ok = Next(rest) {
func Next(props []byte) (name, value, rest []byte, ok bool) {
	for len(props) > 0 {
		one := props
		if i := bytes.IndexByte(props, valueEnd); i >= 0 {
			one, props = props[:i:i], props[i+1:]
		} else {
			props = nil
		}
		i := bytes.IndexByte(one, nameEnd)
		if i > 0 && i < len(one)-1 {
			return one[:i:i], one[i+1:], props, true
		}
	}
	return nil, nil, nil, false
}

// Property returns the last value of the named property, which aliases props. Each call scans all
// of props, so use Next to read more than a few properties.
func Property(props []byte, name string) (value []byte, ok bool) {
	for n, v, rest, more := Next(props); more; n, v, rest, more = Next(rest) {
		if string(n) == name {
			value, ok = v, true
		}
	}
	return value, ok
}
