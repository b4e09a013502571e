// Package ciphers selects cipher suites for TLS 1.2 and older by a list in OpenSSL's notation, such
// as ECDHE+AESGCM:!AES128. See openssl-ciphers(1).
package ciphers

import (
	"crypto/tls"
	"slices"
	"strings"
)

// Split returns the terms of a list.
func Split(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return strings.ContainsRune(":, ;", r) })
}

// Select returns the suites that the terms select. IANA names work too. Like OpenSSL, it ignores
// terms that it does not know. Commands such as @STRENGTH have no effect. RC4 is never selected
// [RFC 7465], and 3DES only by its full name.
func Select(terms []string) (ids []uint16) {
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if strings.Contains(suite.Name, "_WITH_") && !strings.Contains(suite.Name, "RC4") && isSelected(suite.Name, terms) {
			ids = append(ids, suite.ID)
		}
	}
	return ids
}

func isSelected(suite string, terms []string) (selected bool) {
	names := []string{suite, openSSLName.Replace(suite)}
	all := append(keywordsOf(suite), names...)
	for _, term := range terms {
		term, _, _ = strings.Cut(term, "@")
		// A leading + only changes the order. Its first part is empty, so it matches nothing.
		parts := strings.Split(strings.TrimLeft(term, "!-"), "+")
		switch {
		case slices.ContainsFunc(parts, func(part string) bool { return !slices.Contains(all, part) }):
		case term[0] == '!': // no later term can add the suite again
			return false
		case term[0] == '-':
			selected = false
		case !strings.Contains(suite, "3DES") || slices.Contains(names, term):
			selected = true
		}
	}
	return selected
}

// openSSLName converts the IANA name of a suite that Go implements to OpenSSL's name.
var openSSLName = strings.NewReplacer("TLS_RSA_WITH_", "", "TLS_", "", "_WITH", "", "AES_", "AES", "3DES_EDE_CBC", "DES-CBC3",
	"CBC_", "", "POLY1305_SHA256", "POLY1305", "_", "-")

// keywordsOf returns the OpenSSL keywords that cover a suite. None may be missing, because an
// exclusion would then leave the suite enabled.
func keywordsOf(suite string) []string {
	keywords := "ALL DEFAULT"
	for part, more := range map[string]string{
		"ECDHE": "ECDHE EECDH ECDH kECDHE kEECDH", "ECDSA": "ECDSA aECDSA", "RSA_WITH": "aRSA", "TLS_RSA": "RSA kRSA",
		"AES": "AES HIGH FIPS", "AES_128": "AES128", "AES_256": "AES256", "GCM": "AESGCM", "CHACHA20": "CHACHA20 HIGH",
		"3DES": "3DES MEDIUM COMPLEMENTOFDEFAULT", "CBC": "CBC", "CBC_SHA256": "SHA256",
	} {
		if strings.Contains(suite, part) {
			keywords += " " + more
		}
	}
	switch {
	case !strings.HasSuffix(suite, "_SHA"):
		keywords += " TLSv1.2"
	case strings.Contains(suite, "ECDHE"):
		keywords += " SHA SHA1 TLSv1 TLSv1.0"
	default:
		keywords += " SHA SHA1 SSLv3"
	}
	return strings.Fields(keywords)
}

// Unsupported returns the terms that name a single suite which Select never returns.
func Unsupported(terms []string) (names []string) {
	for _, term := range terms {
		if strings.IndexAny(term, "-_") > 0 && !strings.ContainsAny(term, "!+@") && Select([]string{term}) == nil {
			names = append(names, term)
		}
	}
	return names
}
