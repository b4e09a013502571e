package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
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

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// testCA is a certificate authority for tests.
type testCA struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newTestCA(t *testing.T, name string) *testCA {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	a := &testCA{key: key}
	a.cert = &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCRLSign | x509.KeyUsageCertSign, SubjectKeyId: []byte(name),
	}
	a.cert = a.sign(t, a.cert)
	return a
}

func (a *testCA) sign(t *testing.T, c *x509.Certificate) *x509.Certificate {
	t.Helper()
	der, err := x509.CreateCertificate(rand.Reader, c, a.cert, &a.key.PublicKey, a.key)
	if err != nil {
		t.Fatal(err)
	}
	c, err = x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// revoke returns a CRL that lists the given serial numbers.
func (a *testCA) revoke(t *testing.T, until time.Time, serials ...int64) []byte {
	t.Helper()
	list := &x509.RevocationList{Number: big.NewInt(1), ThisUpdate: time.Now().Add(-time.Hour), NextUpdate: until}
	for _, s := range serials {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: big.NewInt(s), RevocationTime: time.Now()})
	}
	der, err := x509.CreateRevocationList(rand.Reader, list, a.cert, a.key)
	if err != nil {
		t.Fatal(err)
	}
	return der
}

// request returns the request of a client whose certificate c has been verified by TLS.
func (a *testCA) request(c *x509.Certificate) *Request {
	return &Request{TLS: &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c}, VerifiedChains: [][]*x509.Certificate{{c, a.cert}}}}
}

func TestCertificate(t *testing.T) {
	a := newTestCA(t, "plant")
	full := a.sign(t, &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "pump 7", Organization: []string{"Acme"}},
		DNSNames: []string{"pump7.example", "other.example"}, EmailAddresses: []string{"pump7@example.com"},
		URIs: []*url.URL{{Scheme: "spiffe", Host: "plant", Path: "/pump/7"}},
	})
	empty := a.sign(t, &x509.Certificate{SerialNumber: big.NewInt(3)})
	odd := a.sign(t, &x509.Certificate{SerialNumber: big.NewInt(4), Subject: pkix.Name{CommonName: "admin\x00.example"}})
	for name, want := range map[string]string{
		CommonName: "pump 7", DNSName: "pump7.example", EmailName: "pump7@example.com", URIName: "spiffe://plant/pump/7",
	} {
		login := &Certificate{Name: name}
		if who, result := login.Authenticate(a.request(full)); result != Allowed || who.Principal != want {
			t.Errorf("%s: %v, %+v", name, result, who)
		}
		for _, c := range []*x509.Certificate{empty, odd} {
			if who, result := login.Authenticate(a.request(c)); result != NamelessCertificate || who.Principal != "" {
				t.Errorf("certificate without a valid %s: %v, %+v", name, result, who)
			}
		}
		shown := a.request(full)
		shown.TLS.VerifiedChains = nil
		for _, r := range []*Request{shown, {TLS: &tls.ConnectionState{}}, {HasUsername: true, Username: want}} {
			if _, result := login.Authenticate(r); result != NotKnown {
				t.Errorf("%s: without a verified certificate: %v", name, result)
			}
		}
	}
}

// A certificate on its CA's revocation list is refused, even if its client is already connected.
// Other certificates are unaffected.
func TestRevocations(t *testing.T) {
	a, b := newTestCA(t, "one"), newTestCA(t, "two")
	cas := []*x509.Certificate{b.cert, a.cert}
	parse := func(file []byte) *Revoked {
		r, err := ParseRevoked(file, cas)
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	soon := time.Now().Add(time.Hour)
	device := func(of *testCA, serial int64) *Request {
		return of.request(of.sign(t, &x509.Certificate{SerialNumber: big.NewInt(serial), Subject: pkix.Name{CommonName: "device"}}))
	}
	r := NewTrust()
	r.SetCAs(cas)
	r.SetRevoked(parse(a.revoke(t, soon)))
	stays, goes, other := device(a, 5), device(a, 6), device(b, 6)
	var stillValid []func() bool
	for _, q := range []*Request{stays, goes, other} {
		who, result := r.Wrap(&Certificate{Name: CommonName}).Authenticate(q)
		if result != Allowed || !who.StillValid() || r.VerifyConnection(*q.TLS) != nil {
			t.Fatalf("before the revocation: %v", result)
		}
		stillValid = append(stillValid, who.StillValid)
	}
	both := pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: a.revoke(t, soon, 6, 7)})
	both = append(both, pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: b.revoke(t, soon, 8)})...)
	r.SetRevoked(parse(both))
	for i, want := range []bool{true, false, true} {
		if got := stillValid[i](); got != want {
			t.Errorf("client %d: StillValid = %v", i, got)
		}
	}
	if r.VerifyConnection(*goes.TLS) == nil || r.VerifyConnection(*other.TLS) != nil || r.VerifyConnection(tls.ConnectionState{}) != nil {
		t.Error("VerifyConnection returned the wrong result")
	}
	if !parse(a.revoke(t, time.Now().Add(-time.Minute))).Expired(time.Now()) || parse(both).Expired(time.Now()) {
		t.Error("Expired returned the wrong result")
	}

	stranger := newTestCA(t, "one")
	for want, file := range map[string][]byte{
		"no such CA in sslCaCertFile": newTestCA(t, "three").revoke(t, soon),
		"verification":                stranger.revoke(t, soon),
		"BEGIN X509 CRL":              []byte("nothing"),
		"x509":                        {0x30, 0x82, 0, 0},
	} {
		if _, err := ParseRevoked(file, cas); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestRemovedCA(t *testing.T) {
	kept, removed := newTestCA(t, "kept"), newTestCA(t, "removed")
	trust := NewTrust()
	trust.SetCAs([]*x509.Certificate{kept.cert, removed.cert})
	end := time.Now().Add(time.Minute).Truncate(time.Second)
	connect := func(ca *testCA) (Identity, *Request) {
		r := ca.request(ca.sign(t, &x509.Certificate{SerialNumber: big.NewInt(2), NotAfter: end}))
		who, _ := trust.Wrap(&Anonymous{}).Authenticate(r)
		return who, r
	}
	stays, _ := connect(kept)
	goes, resumed := connect(removed)
	if !stays.Expires.Equal(end) {
		t.Errorf("the identity expires at %v, but its certificate expires at %v", stays.Expires, end)
	}
	renewed := *kept.cert
	renewed.SerialNumber = big.NewInt(9)
	trust.SetCAs([]*x509.Certificate{kept.sign(t, &renewed)})
	if !stays.StillValid() || goes.StillValid() || trust.VerifyConnection(*resumed.TLS) == nil {
		t.Errorf("StillValid = %v with a renewed CA (want true), and %v with a removed CA (want false)",
			stays.StillValid(), goes.StillValid())
	}
}

// `openssl ca -gencrl` writes version 1 unless it has a crlnumber file.
func TestVersion1CRL(t *testing.T) {
	ca := newTestCA(t, "plant")
	ecdsaWithSHA256 := pkix.AlgorithmIdentifier{Algorithm: asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}}
	list := pkix.TBSCertificateList{ //nolint:staticcheck // the newer type cannot be version 1
		Signature: ecdsaWithSHA256, Issuer: ca.cert.Subject.ToRDNSequence(), ThisUpdate: time.Now().UTC(),
		RevokedCertificates: []pkix.RevokedCertificate{{SerialNumber: big.NewInt(6), RevocationTime: time.Now().UTC()}},
	}
	signed, err := asn1.Marshal(list)
	testutil.Must(t, err)
	sum := sha256.Sum256(signed)
	signature, err := ecdsa.SignASN1(rand.Reader, ca.key, sum[:])
	testutil.Must(t, err)
	der, err := asn1.Marshal([]any{list, ecdsaWithSHA256, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}})
	testutil.Must(t, err)
	revoked, err := ParseRevoked(der, []*x509.Certificate{ca.cert})
	testutil.Must(t, err)
	if !revoked.contains([]*x509.Certificate{ca.sign(t, &x509.Certificate{SerialNumber: big.NewInt(6)})}) {
		t.Error("the certificate is not revoked")
	}
}
