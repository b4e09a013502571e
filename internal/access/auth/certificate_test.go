package auth

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"math/big"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// verifiedBy returns the request of a client whose certificate c has been verified by TLS.
func verifiedBy(ca, c *certtest.Cert) *Request {
	chain := []*x509.Certificate{c.Certificate, ca.Certificate}
	return &Request{TLS: &tls.ConnectionState{PeerCertificates: chain[:1], VerifiedChains: [][]*x509.Certificate{chain}}}
}

func TestCertificate(t *testing.T) {
	a := certtest.Root(t, "plant")
	full := a.Issue("pump 7", func(c *certtest.Cert) {
		c.Subject.Organization = []string{"Acme"}
		c.DNSNames, c.EmailAddresses = []string{"pump7.example", "other.example"}, []string{"pump7@example.com"}
		c.URIs = []*url.URL{{Scheme: "spiffe", Host: "plant", Path: "/pump/7"}}
	})
	empty, odd := a.Issue("", certtest.NoHosts), a.Issue("admin\x00.example", certtest.NoHosts)
	for name, want := range map[string]string{
		CommonName: "pump 7", DNSName: "pump7.example", EmailName: "pump7@example.com", URIName: "spiffe://plant/pump/7",
	} {
		login := &Certificate{Name: name}
		if who, result := login.Authenticate(verifiedBy(a, full)); result != Allowed || who.Principal != want {
			t.Errorf("%s: %v, %+v", name, result, who)
		}
		for _, c := range []*certtest.Cert{empty, odd} {
			if who, result := login.Authenticate(verifiedBy(a, c)); result != NamelessCertificate || who.Principal != "" {
				t.Errorf("certificate without a valid %s: %v, %+v", name, result, who)
			}
		}
		shown := verifiedBy(a, full)
		shown.TLS.VerifiedChains = nil
		withoutPeer := verifiedBy(a, full)
		withoutPeer.TLS.PeerCertificates = nil
		for _, r := range []*Request{shown, withoutPeer, {TLS: &tls.ConnectionState{}}, {HasUsername: true, Username: want}} {
			if _, result := login.Authenticate(r); result != NotKnown {
				t.Errorf("%s: without a verified certificate: %v", name, result)
			}
		}
		// A load balancer passes on only the common name, which must not pass for another field.
		if _, result := login.Authenticate(&Request{ProxyCommonName: want}); (result == Allowed) != (name == CommonName) {
			t.Errorf("%s: behind a load balancer: %v", name, result)
		}
	}
}

// One kind of name never stands in for another, except to identify the certificate in the log.
func TestCertificateWithOnlyAURI(t *testing.T) {
	ca := certtest.Root(t, "plant")
	r := verifiedBy(ca, ca.Issue("", certtest.NoHosts, func(c *certtest.Cert) { c.URIs = []*url.URL{{Scheme: "spiffe", Host: "pump"}} }))
	for _, name := range []string{CommonName, Subject, DNSName, EmailName} {
		who, result := (&Certificate{Name: name}).Authenticate(r)
		if result != NamelessCertificate || !strings.Contains(who.Err.Error(), "spiffe://pump") {
			t.Errorf("%s: %v, %+v", name, result, who)
		}
	}
}

// A certificate on its CA's revocation list is refused, even if its client is already connected.
// Other certificates are unaffected.
func TestRevocations(t *testing.T) {
	a, b := certtest.Root(t, "one"), certtest.Root(t, "two")
	cas := []*x509.Certificate{b.Certificate, a.Certificate}
	parse := func(file []byte) *Revoked {
		r, err := ParseRevoked(file, cas)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	soon := time.Now().Add(time.Hour)
	device := func(of *certtest.Cert, serial int64) *certtest.Cert {
		return of.Issue("device", certtest.Serial(serial))
	}
	r := NewTrust()
	r.SetCAs(cas)
	r.SetRevoked(parse(a.CRL(soon)))
	stays, goes, other := verifiedBy(a, device(a, 5)), verifiedBy(a, device(a, 6)), verifiedBy(b, device(b, 6))
	var stillValid []func() bool
	for _, q := range []*Request{stays, goes, other} {
		who, result := r.Wrap(&Certificate{Name: CommonName}).Authenticate(q)
		if result != Allowed || !who.StillValid() || r.VerifyConnection(*q.TLS) != nil {
			t.Fatalf("before the revocation: %v", result)
		}
		stillValid = append(stillValid, who.StillValid)
	}
	both := []byte(a.CRLPEM(device(a, 6), device(a, 7)) + b.CRLPEM(device(b, 8)))
	r.SetRevoked(parse(both))
	for i, want := range []bool{true, false, true} {
		if got := stillValid[i](); got != want {
			t.Errorf("client %d: StillValid = %v", i, got)
		}
	}
	if r.VerifyConnection(*goes.TLS) == nil || r.VerifyConnection(*other.TLS) != nil || r.VerifyConnection(tls.ConnectionState{}) != nil {
		t.Error("VerifyConnection returned the wrong result")
	}
	if !parse(a.CRL(time.Now().Add(-time.Minute))).Expired(time.Now()) || parse(both).Expired(time.Now()) {
		t.Error("Expired returned the wrong result")
	}

	stranger := certtest.Root(t, "one", func(c *certtest.Cert) { c.SubjectKeyId = a.SubjectKeyId })
	for want, file := range map[string][]byte{
		"no such CA in sslCaCertFile": certtest.Root(t, "three").CRL(soon),
		"verification":                stranger.CRL(soon),
		"BEGIN X509 CRL":              []byte("nothing"),
		"x509":                        {0x30, 0x82, 0, 0},
	} {
		if _, err := ParseRevoked(file, cas); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestRemovedCA(t *testing.T) {
	kept, removed := certtest.Root(t, "kept"), certtest.Root(t, "removed")
	trust := NewTrust()
	trust.SetCAs([]*x509.Certificate{kept.Certificate, removed.Certificate})
	end := time.Now().Add(time.Minute).Truncate(time.Second)
	connect := func(ca *certtest.Cert) (Identity, *Request) {
		r := verifiedBy(ca, ca.Issue("", func(c *certtest.Cert) { c.NotAfter = end }))
		who, _ := trust.Wrap(&Anonymous{}).Authenticate(r)
		return who, r
	}
	stays, _ := connect(kept)
	goes, resumed := connect(removed)
	if !stays.Expires.Equal(end) {
		t.Errorf("the identity expires at %v, but its certificate expires at %v", stays.Expires, end)
	}
	renewed := certtest.Root(t, "kept", func(c *certtest.Cert) { c.Key = kept.Key })
	trust.SetCAs([]*x509.Certificate{renewed.Certificate})
	if !stays.StillValid() || goes.StillValid() || trust.VerifyConnection(*resumed.TLS) == nil {
		t.Errorf("StillValid = %v with a renewed CA (want true), and %v with a removed CA (want false)",
			stays.StillValid(), goes.StillValid())
	}
}

// `openssl ca -gencrl` writes version 1 unless it has a crlnumber file.
func TestVersion1CRL(t *testing.T) {
	ca := certtest.Root(t, "plant")
	ecdsaWithSHA256 := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	list := pkix.TBSCertificateList{ //nolint:staticcheck // the newer type cannot be version 1
		Signature: ecdsaWithSHA256, Issuer: ca.Subject.ToRDNSequence(), ThisUpdate: time.Now().UTC(),
		RevokedCertificates: []pkix.RevokedCertificate{{SerialNumber: big.NewInt(6), RevocationTime: time.Now().UTC()}},
	}
	signed, err := asn1.Marshal(list)
	testutil.Must(t, err)
	sum := sha256.Sum256(signed)
	signature, err := ca.Key.Sign(rand.Reader, sum[:], crypto.SHA256)
	testutil.Must(t, err)
	der, err := asn1.Marshal([]any{list, ecdsaWithSHA256, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}})
	testutil.Must(t, err)
	revoked, err := ParseRevoked(der, []*x509.Certificate{ca.Certificate})
	testutil.Must(t, err)
	if !revoked.contains([]*x509.Certificate{ca.Issue("", certtest.Serial(6)).Certificate}) {
		t.Error("the certificate is not revoked")
	}

	// This CRL has no nextUpdate, so it neither expires nor hides the expiry of another one.
	expired := crlPEM(ca.CRL(time.Now().Add(-time.Minute)))
	both, err := ParseRevoked([]byte(expired+crlPEM(der)), []*x509.Certificate{ca.Certificate})
	testutil.Must(t, err)
	if revoked.Expired(time.Now()) || !both.Expired(time.Now()) {
		t.Error("Expired returned the wrong result")
	}
}

func crlPEM(der []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der}))
}

func TestCRLFiles(t *testing.T) {
	ca := certtest.Root(t, "plant")
	cas := []*x509.Certificate{ca.Certificate}
	current, expired := ca.CRLPEM(), crlPEM(ca.CRL(time.Now().Add(-time.Minute)))
	for file, wantExpired := range map[string]bool{
		current + expired:                 true,
		expired + current:                 true,
		certtest.PEM(ca) + current:        false,
		"0 revoked\n" + current:           false, // DER begins with the same byte
		"Überprüft am 1. Mai\n" + current: false,
	} {
		if r, err := ParseRevoked([]byte(file), cas); err != nil || r.Expired(time.Now()) != wantExpired {
			t.Errorf("%v, want expired=%t for:\n%s", err, wantExpired, file)
		}
	}
	for _, file := range []string{"", "0"} {
		if _, err := ParseRevoked([]byte(file), cas); err == nil {
			t.Errorf("accepted %q", file)
		}
	}
}

// A CA without a key usage extension may sign anything [RFC 5280, 6.3.3].
func TestKeyUsageOfCRLIssuer(t *testing.T) {
	ca := certtest.Root(t, "plant")
	for usage, refused := range map[x509.KeyUsage]bool{0: false, x509.KeyUsageCertSign: true} {
		limited := certtest.Root(t, "plant", func(c *certtest.Cert) { c.Key, c.KeyUsage = ca.Key, usage })
		_, err := ParseRevoked([]byte(ca.CRLPEM()), []*x509.Certificate{limited.Certificate})
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "cRLSign")) {
			t.Errorf("key usage %d: %v", usage, err)
		}
	}
}
