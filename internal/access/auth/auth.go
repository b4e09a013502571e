// Package auth decides who may connect.
package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// Request is what a CONNECT brings. Its slices are valid during the call only.
type Request struct {
	ClientID    string
	HasUsername bool
	Username    string
	HasPassword bool
	Password    []byte
	CleanStart  bool
	Remote      netip.AddrPort
	Listener    string               // "tcp", "tls", "ws" or "wss"
	TLS         *tls.ConnectionState // nil without TLS

	// ProxyCommonName is the common name of a client certificate that a trusted load balancer has
	// verified.
	ProxyCommonName string
	// Tags is Identity.Tags. It is only set in a Question.
	Tags string

	// Gone, if not nil, reports whether the client has stopped waiting for the answer. It may only
	// be called on the goroutine that called Authenticate.
	Gone func() bool
}

// Certificate returns the client certificate that TLS has verified, or nil.
func (r *Request) Certificate() *x509.Certificate {
	if r.TLS == nil || len(r.TLS.VerifiedChains) == 0 || len(r.TLS.PeerCertificates) == 0 {
		return nil
	}
	return r.TLS.PeerCertificates[0]
}

// CommonName returns the common name of the verified client certificate, or "".
func (r *Request) CommonName() string {
	if cert := r.Certificate(); cert != nil {
		return cert.Subject.CommonName
	}
	return r.ProxyCommonName
}

// Identity is who a client is once it is logged in. The zero value is the anonymous one.
type Identity struct {
	Principal string      // the user name that was proved: it owns the session, and permissions are asked for it; empty: anonymous
	Expires   time.Time   // the login ends then, and with it the connection; zero: never
	Rules     []acl.Entry // what the login itself says of what the client may do; nil: nothing

	// Holds reports whether the login would still let the client in: its user may be gone from a file that was read again. nil: it would until
	// Expires. It may be called on any goroutine and does not block.
	Holds func() bool
	// Recheck, if not nil, repeats the authentication from time to time.
	Recheck *Recheck
	// OwnsClientID is set if the credentials are only valid for this client ID.
	OwnsClientID bool
	// Tags is text from the authentication server that the authorization server expects back.
	Tags string

	// Fault is what was wrong when the client is refused, for the log. It has no secret in it.
	Fault error
	// Claimed is the user that a client wanted to be in an Exchange, for the log.
	Claimed string
}

// Recheck asks a remote server again about a client that is connected.
type Recheck struct {
	Interval time.Duration
	// Check may block until ctx ends. After an error the client stays connected, because an outage
	// of the server must not disconnect a whole fleet.
	Check func(ctx context.Context) (valid bool, err error)
}

// Authenticator decides on one CONNECT. It may block and is called concurrently.
type Authenticator interface {
	Authenticate(r *Request) (Identity, Result)
}

// Exchanger is an Authenticator that offers authentication methods of MQTT 5 [4.12].
type Exchanger interface {
	// Begin returns nil when the method is not offered. r has no password, and may be kept.
	Begin(method string, r *Request) Exchange
}

// Exchange is one login in several steps.
type Exchange interface {
	// Step takes what the client sends. Continues: it is sent the answer and has to say more. Allowed: it gets the answer with CONNACK. Anything else ends the exchange.
	Step(data []byte) (answer []byte, who Identity, result Result)
}
