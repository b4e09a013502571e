package auth

import (
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
)

// attributeNames holds OpenSSL's short names for the attributes that occur in subjects.
var attributeNames = map[string]string{
	"2.5.4.3": "CN", "2.5.4.4": "SN", "2.5.4.5": "serialNumber", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST",
	"2.5.4.9": "street", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.12": "title", "2.5.4.13": "description",
	"2.5.4.15": "businessCategory", "2.5.4.17": "postalCode", "2.5.4.41": "name", "2.5.4.42": "GN", "2.5.4.43": "initials",
	"2.5.4.44": "generationQualifier", "2.5.4.46": "dnQualifier", "2.5.4.65": "pseudonym", "2.5.4.97": "organizationIdentifier",
	"1.2.840.113549.1.9.1": "emailAddress", "1.2.840.113549.1.9.2": "unstructuredName",
	"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
}

// attributeSET is one relative distinguished name. The suffix makes package asn1 expect a SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// formatSubject formats a DER subject like openssl x509 -subject -nameopt RFC2253, which is the
// user name that ACL files for mosquitto contain. pkix.Name.String is no substitute, because it
// reorders attributes and prints email addresses in hexadecimal. The result is "" for a malformed
// subject.
func formatSubject(der []byte) string {
	var sets []attributeSET
	if rest, err := asn1.Unmarshal(der, &sets); err != nil || len(rest) > 0 {
		return ""
	}
	var names []string
	for _, set := range slices.Backward(sets) {
		var pairs []string
		for _, a := range slices.Backward(set) {
			var text string
			name, known := attributeNames[a.Type.String()]
			if _, err := asn1.Unmarshal(a.Value.FullBytes, &text); known && err == nil {
				pairs = append(pairs, name+"="+escapeAttribute(text))
			} else {
				pairs = append(pairs, fmt.Sprintf("%s=#%X", a.Type, a.Value.FullBytes))
			}
		}
		names = append(names, strings.Join(pairs, "+"))
	}
	return strings.Join(names, ",")
}

// escapeAttribute escapes a value, so that it cannot pose as further attributes [RFC 2253, 2.4].
func escapeAttribute(s string) string {
	var b strings.Builder
	for i := range len(s) {
		switch c := s[i]; {
		case c < ' ' || c > '~':
			fmt.Fprintf(&b, `\%02X`, c)
		case strings.IndexByte(`,+"\<>;`, c) >= 0, c == '#' && i == 0, c == ' ' && (i == 0 || i == len(s)-1):
			b.WriteString(`\` + s[i:i+1])
		default:
			b.WriteByte(c)
		}
	}
	return b.String()
}
