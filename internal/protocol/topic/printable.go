package topic

import "unicode/utf8"

// Printable tells whether name, which is UTF-8, has neither control characters nor code points that are no characters. MQTT only advises
// against them, but there are clients that do not survive one: Paho's for Java ends its connection on each, and again when it is back.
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
		if r < 0xA0 || r >= 0xFDD0 && r <= 0xFDEF || r&0xFFFE == 0xFFFE {
			return false
		}
		i += n
	}
	return true
}
