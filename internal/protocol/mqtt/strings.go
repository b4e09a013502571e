package mqtt

import (
	"bytes"
	"unicode/utf8"
)

// maxString is the maximum length of a string or of binary data, because the length is encoded as a
// two-byte integer [MQTT-1.5.4] [MQTT-1.5.6].
const maxString = 65535

// validString reports whether b is valid as the content of a UTF-8 encoded string. Control
// characters and noncharacters are allowed, because the specification leaves them to the receiver
// and rejecting them would break clients for no benefit.
func validString(b []byte) bool {
	return utf8.Valid(b) && // [MQTT-1.5.4-1]; also rejects surrogates and overlong forms
		bytes.IndexByte(b, 0) < 0 // [MQTT-1.5.4-2]
}

// hasWildcard reports whether the topic name b contains a character that is only allowed in topic
// filters [MQTT-4.7.0-1].
func hasWildcard(b []byte) bool {
	return bytes.IndexByte(b, '#') >= 0 || bytes.IndexByte(b, '+') >= 0
}
