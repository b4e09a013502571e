package auth

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"
)

// Revoked is what lists of authorities say: the certificates that they have taken back.
type Revoked struct {
	serials map[string]map[string]bool // by issuer, as the certificate has it, then by serial number
	next    time.Time                  // when the first of the lists should be replaced; zero: they do not say
}

// ParseRevoked reads lists in PEM, several in a file, or one in DER. Each must be signed by one of authorities.
func ParseRevoked(b []byte, authorities []*x509.Certificate) (*Revoked, error) {
	r := &Revoked{serials: map[string]map[string]bool{}}
	if len(b) > 1 && b[0] == 0x30 && b[1] >= 0x80 { // an ASN.1 sequence
		return r, r.add(b, authorities)
	}
	found := false
	for block, rest := pem.Decode(b); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "X509 CRL" {
			continue
		}
		found = true
		if err := r.add(block.Bytes, authorities); err != nil {
			return nil, err
		}
	}
	if !found {
		return nil, errors.New("it has no list of revoked certificates (BEGIN X509 CRL)")
	}
	return r, nil
}

// Extensions that change the meaning of a list's entries [RFC 5280, 5.2.4 and 5.3.3].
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
	var issuer *x509.Certificate
	err = fmt.Errorf("the CRL of %s: no such CA in sslCaCertFile: add its certificate", list.Issuer)
	for _, ca := range cas {
		var subject pkix.RDNSequence
		if _, bad := asn1.Unmarshal(ca.RawSubject, &subject); bad != nil || subject.String() != list.Issuer.String() {
			continue
		}
		if ca.KeyUsage != 0 && ca.KeyUsage&x509.KeyUsageCRLSign == 0 {
			err = fmt.Errorf("the CRL of %s: the CA's key usage does not include cRLSign", list.Issuer)
		} else if err = ca.CheckCRLSignature(crl); err == nil {
			issuer = ca
			break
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
	if !list.NextUpdate.IsZero() && (r.next.IsZero() || list.NextUpdate.Before(r.next)) {
		r.next = list.NextUpdate
	}
	return nil
}

func hasExtension(all []pkix.Extension, id asn1.ObjectIdentifier) bool {
	return slices.ContainsFunc(all, func(e pkix.Extension) bool { return e.Id.Equal(id) })
}

// Expired reports whether a newer list should be there. The one that is there counts all the same.
func (r *Revoked) Expired(now time.Time) bool { return !r.next.IsZero() && now.After(r.next) }

// contains reports whether a certificate of the chain is revoked.
func (r *Revoked) contains(chain []*x509.Certificate) bool {
	for _, c := range chain {
		if r.serials[string(c.RawIssuer)][string(c.SerialNumber.Bytes())] {
			return true
		}
	}
	return false
}
