package node

import (
	"crypto/tls"
	"slices"
	"strings"
)

// cipherSuitesWithRSA returns the default cipher suites plus those that use RSA key exchange and
// AES.
func cipherSuitesWithRSA() (all []uint16) {
	for _, s := range tls.CipherSuites() {
		all = append(all, s.ID)
	}
	for _, s := range tls.InsecureCipherSuites() {
		if strings.HasPrefix(s.Name, "TLS_RSA_WITH_AES_") {
			all = append(all, s.ID)
		}
	}
	return all
}

// cipherSuitesNamed returns the suites for TLS 1.2 and older that have the given IANA or OpenSSL
// names. It also returns the names that it had to skip.
func cipherSuitesNamed(names []string) (ids []uint16, skipped []string) {
	known := slices.DeleteFunc(append(tls.CipherSuites(), tls.InsecureCipherSuites()...), func(s *tls.CipherSuite) bool {
		// TLS 1.3, or forbidden [RFC 7465]
		return !strings.Contains(s.Name, "_WITH_") || strings.Contains(s.Name, "RC4")
	})
	for _, name := range names {
		i := slices.IndexFunc(known, func(s *tls.CipherSuite) bool { return name == s.Name || name == openSSLName.Replace(s.Name) })
		if i < 0 {
			skipped = append(skipped, name)
			continue
		}
		ids = append(ids, known[i].ID)
	}
	return ids, skipped
}

// openSSLName converts the IANA name of a suite that Go implements to OpenSSL's name.
var openSSLName = strings.NewReplacer("TLS_RSA_WITH_", "", "TLS_", "", "_WITH", "", "AES_", "AES", "3DES_EDE_CBC", "DES-CBC3",
	"CBC_", "", "POLY1305_SHA256", "POLY1305", "_", "-")
