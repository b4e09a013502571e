package auth

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"
	"sync/atomic"
	"time"
)

// The errors of Trust.VerifyConnection wrap one of these.
var (
	ErrRevoked   = errors.New("client certificate was revoked")
	ErrUntrusted = errors.New("client certificate signed by unknown authority")
)

// Trust ties a connection to the client certificate of its TLS handshake, regardless of which
// method authenticates the client. The identity becomes invalid when the certificate expires or is
// revoked, or when its CA is removed.
type Trust struct {
	cas     atomic.Pointer[map[caKey]bool]
	revoked atomic.Pointer[Revoked]
}

// caKey identifies a CA by name and public key, so that renewing its certificate does not
// disconnect any client.
type caKey struct{ subject, publicKey string }

func keyOfCA(c *x509.Certificate) caKey {
	return caKey{string(c.RawSubject), string(c.RawSubjectPublicKeyInfo)}
}

// NewTrust returns a Trust that trusts no certificate until SetCAs is called.
func NewTrust() *Trust {
	t := &Trust{}
	t.SetCAs(nil)
	t.SetRevoked(&Revoked{})
	return t
}

// SetCAs replaces the trusted CAs.
func (t *Trust) SetCAs(cas []*x509.Certificate) {
	keys := make(map[caKey]bool, len(cas))
	for _, ca := range cas {
		keys[keyOfCA(ca)] = true
	}
	t.cas.Store(&keys)
}

// SetRevoked replaces the revoked certificates.
func (t *Trust) SetRevoked(r *Revoked) { t.revoked.Store(r) }

// VerifyConnection is the callback for tls.Config.VerifyConnection. It also runs for resumed TLS
// sessions. Like the errors of crypto/tls, its error carries the refused certificate.
func (t *Trust) VerifyConnection(s tls.ConnectionState) error {
	if len(s.VerifiedChains) == 0 {
		return nil
	}
	if err := t.verify(s.VerifiedChains); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
	}
	return nil
}

// verify succeeds if one of the chains contains a trusted CA and no revoked certificate.
func (t *Trust) verify(chains [][]*x509.Certificate) error {
	cas, revoked, err := *t.cas.Load(), t.revoked.Load(), ErrUntrusted
	for _, chain := range chains {
		switch {
		case revoked.contains(chain):
			err = ErrRevoked
		case slices.ContainsFunc(chain, func(c *x509.Certificate) bool { return cas[keyOfCA(c)] }):
			return nil
		}
	}
	return err
}

// Wrap returns an Authenticator that ties the identities from next to their client certificates.
func (t *Trust) Wrap(next Authenticator) Authenticator { return trusting{t, next} }

type trusting struct {
	*Trust
	next Authenticator
}

// Authenticate implements Authenticator.
func (t trusting) Authenticate(r *Request) (Identity, Result) {
	who, result := t.next.Authenticate(r)
	if result == Allowed {
		t.bind(&who, r.TLS)
	}
	return who, result
}

// bind makes an identity end with its client certificate, unless its own credentials end first. It
// ignores a client without a certificate, which a listener may allow.
func (t *Trust) bind(who *Identity, state *tls.ConnectionState) {
	if state == nil || len(state.VerifiedChains) == 0 {
		return
	}
	chains, stillValid := state.VerifiedChains, who.StillValid
	who.StillValid = func() bool { return t.verify(chains) == nil && (stillValid == nil || stillValid()) }
	if end := lastExpiry(chains); who.Expires.IsZero() || end.Before(who.Expires) {
		who.Expires = end
	}
}

// lastExpiry returns the time after which none of the chains is valid.
func lastExpiry(chains [][]*x509.Certificate) (last time.Time) {
	for _, chain := range chains {
		first := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
		if first.NotAfter.After(last) {
			last = first.NotAfter
		}
	}
	return last
}

// Begin implements Exchanger.
func (t trusting) Begin(method string, r *Request) Exchange {
	if x, ok := t.next.(Exchanger); ok {
		if e := x.Begin(method, r); e != nil {
			return boundExchange{e, t.Trust, r.TLS}
		}
	}
	return nil
}

// boundExchange is an Exchange on a connection that may have a client certificate.
type boundExchange struct {
	Exchange
	trust *Trust
	tls   *tls.ConnectionState
}

// Step implements Exchange.
func (e boundExchange) Step(data []byte) (answer []byte, who Identity, result Result) {
	answer, who, result = e.Exchange.Step(data)
	if result == Allowed {
		e.trust.bind(&who, e.tls)
	}
	return answer, who, result
}
