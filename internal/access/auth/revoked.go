package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Revoked is the set of certificates listed in one or more certificate revocation lists (CRLs).
type Revoked struct {
	serials map[string]map[string]bool // keyed by raw issuer name, then by serial number
	// the earliest nextUpdate of the CRLs, or zero if none has one
	nextUpdate time.Time
}

// ParseRevoked parses one or more CRLs in PEM, or a single CRL in DER. Each CRL must be signed by
// one of the given CAs.
func ParseRevoked(b []byte, cas []*x509.Certificate) (*Revoked, error) {
	r := &Revoked{serials: map[string]map[string]bool{}}

	// The tag of an ASN.1 sequence is also the digit 0, but no text continues with a long length.
	isDER := len(b) > 1 && b[0] == 0x30 && b[1] >= 0x80
	if isDER {
		return r, r.add(b, cas)
	}

	found := false
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if !strings.HasSuffix(block.Type, "CRL") { // X509 CRL, or just CRL [RFC 7468, 6]
			continue
		}
		found = true
		if err := r.add(block.Bytes, cas); err != nil {
			return nil, err
		}
	}
	if !found {
		return nil, errors.New("no certificate revocation list found (BEGIN X509 CRL)")
	}
	return r, nil
}

// Extensions that change the meaning of a CRL's entries [RFC 5280, 5.2.4 and 5.3.3].
var (
	oidDeltaCRL          = asn1.ObjectIdentifier{2, 5, 29, 27}
	oidCertificateIssuer = asn1.ObjectIdentifier{2, 5, 29, 29}
)

// add adds one CRL. It uses the older parser of crypto/x509, because the newer one rejects version
// 1, which is what `openssl ca -gencrl` writes by default.
//
//nolint:staticcheck // see above
func (r *Revoked) add(der []byte, cas []*x509.Certificate) error {
	crl, err := x509.ParseDERCRL(der)
	if err != nil {
		return fmt.Errorf("x509: malformed CRL: %w", err)
	}
	list := &crl.TBSCertList
	if hasExtension(list.Extensions, oidDeltaCRL) {
		return fmt.Errorf("the CRL of %s is a delta CRL: a complete one is required", list.Issuer)
	}

	// Several CAs can have the same name, for example while a key is being replaced.
	var issuer *x509.Certificate
	err = fmt.Errorf("the CRL of %s: no such CA in sslCaCertFile: add its certificate", list.Issuer)
	for _, ca := range cas {
		var subject pkix.RDNSequence
		if _, bad := asn1.Unmarshal(ca.RawSubject, &subject); bad != nil || subject.String() != list.Issuer.String() {
			continue
		}
		// A CA without the key usage extension is not restricted [RFC 5280, 6.3.3].
		maySignCRLs := ca.KeyUsage == 0 || ca.KeyUsage&x509.KeyUsageCRLSign != 0
		if !maySignCRLs {
			err = fmt.Errorf("the CRL of %s: the CA's key usage does not include cRLSign", list.Issuer)
		} else {
			err = ca.CheckCRLSignature(crl)
			if err == nil {
				issuer = ca
				break
			}
		}
	}
	if issuer == nil {
		return err
	}

	serials := r.serials[string(issuer.RawSubject)]
	if serials == nil {
		serials = map[string]bool{}
		r.serials[string(issuer.RawSubject)] = serials
	}
	for _, e := range list.RevokedCertificates {
		if hasExtension(e.Extensions, oidCertificateIssuer) {
			return fmt.Errorf("the CRL of %s is an indirect CRL: each CA must sign its own", list.Issuer)
		}
		serials[string(e.SerialNumber.Bytes())] = true
	}

	expires := !list.NextUpdate.IsZero()
	isEarliest := r.nextUpdate.IsZero() || list.NextUpdate.Before(r.nextUpdate)
	if expires && isEarliest {
		r.nextUpdate = list.NextUpdate
	}
	return nil
}

func hasExtension(all []pkix.Extension, id asn1.ObjectIdentifier) bool {
	return slices.ContainsFunc(all, func(e pkix.Extension) bool { return e.Id.Equal(id) })
}

// Expired reports whether a CRL is past its nextUpdate time. An expired CRL is still enforced.
func (r *Revoked) Expired(now time.Time) bool {
	return !r.nextUpdate.IsZero() && now.After(r.nextUpdate)
}

// contains reports whether a certificate of the chain is revoked.
func (r *Revoked) contains(chain []*x509.Certificate) bool {
	for _, c := range chain {
		if r.serials[string(c.RawIssuer)][string(c.SerialNumber.Bytes())] {
			return true
		}
	}
	return false
}
