package topic

import "unicode/utf8"

// Printable reports whether the UTF-8 string name is free of control characters and Unicode
// noncharacters. MQTT only discourages them, but some clients cannot handle them. Paho for Java,
// for example, closes its connection when it receives one, and does so again after it has
// reconnected.
func Printable(name string) bool {
	for i := 0; i < len(name); {
		if c := name[i]; c < utf8.RuneSelf {
			if c < ' ' || c == 0x7F {
				return false
			}
			i++
			continue
		}
		r, n := utf8.DecodeRuneInString(name[i:])
		if r < 0xA0 || (r >= 0xFDD0 && r <= 0xFDEF) || r&0xFFFE == 0xFFFE {
			return false
		}
		i += n
	}
	return true
}
