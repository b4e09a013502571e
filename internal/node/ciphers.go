package node

import (
	"crypto/tls"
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
