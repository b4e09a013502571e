package tools

import (
	"crypto/tls"
	"slices"
	"strings"
)

// selectCiphers returns the cipher suites that a list in OpenSSL's notation selects, such as
// ECDHE+AESGCM:!AES128. It ignores names that Go does not implement, as OpenSSL ignores unknown
// ones. RC4 and 3DES are never selected.
func selectCiphers(list string) (ids []uint16) {
	terms := strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(":, ", r) })
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		names, selected := cipherNames(suite.Name), false
		for _, term := range terms {
			term, _, _ = strings.Cut(term, "@") // @STRENGTH and @SECLEVEL select nothing
			if slices.ContainsFunc(strings.Split(strings.TrimLeft(term, "!-"), "+"),
				func(n string) bool { return !slices.Contains(names, n) }) {
				continue
			}
			if selected = term[0] != '!' && term[0] != '-'; term[0] == '!' {
				break
			}
		}
		if selected {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}

// cipherNames returns OpenSSL's name of a TLS 1.2 cipher suite, and those of the groups that it
// belongs to.
func cipherNames(standard string) []string {
	exchange, cipher, ok := strings.Cut(strings.TrimPrefix(standard, "TLS_"), "_WITH_")
	if !ok || strings.HasPrefix(cipher, "RC4") || strings.HasPrefix(cipher, "3DES") {
		return nil
	}
	cipher = strings.NewReplacer("AES_", "AES", "_CBC", "", "POLY1305_SHA256", "POLY1305", "_", "-").Replace(cipher)
	name := strings.TrimPrefix(strings.ReplaceAll(exchange, "_", "-")+"-"+cipher, "RSA-")
	names := []string{name, "ALL", "DEFAULT", "HIGH"}
	for part, groups := range map[string]string{
		"ECDHE": "ECDHE EECDH ECDH kECDHE kEECDH", "ECDSA": "ECDSA aECDSA", "RSA_WITH": "aRSA", "TLS_RSA": "RSA kRSA", "AES": "AES",
		"AES_128": "AES128", "AES_256": "AES256", "GCM": "AESGCM TLSv1.2", "CHACHA20": "CHACHA20 TLSv1.2", "CBC": "CBC",
		"CBC_SHA256": "SHA256 TLSv1.2",
	} {
		if strings.Contains(standard, part) {
			names = append(names, strings.Fields(groups)...)
		}
	}
	if strings.HasSuffix(standard, "_SHA") {
		names = append(names, "SHA", "SHA1")
	}
	return names
}
