// Package auth authenticates MQTT clients. It implements the authentication methods, and the chain
// that tries them in order.
package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/netip"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
)

// Request holds the credentials from a CONNECT packet and details of its connection. Its slices are
// only valid during the call.
type Request struct {
	ClientID    string
	HasUsername bool
	Username    string
	HasPassword bool
	Password    []byte
	CleanStart  bool
	Remote      netip.AddrPort
	Listener    string               // name of the listener, such as "tcp"
	TLS         *tls.ConnectionState // nil without TLS

	// ProxyCommonName is the common name of a client certificate that a trusted load balancer has
	// verified.
	ProxyCommonName string
	// Tags is a copy of Identity.Tags. It is only set in an AuthzRequest.
	Tags string

	// WaitUntil is when a CONNECT stops waiting for its turn, such as for a password check. Work
	// that needs no waiting still starts after that time. It is zero for other requests.
	WaitUntil time.Time
	// Gone, if not nil, reports whether the client has stopped waiting for the answer. It may only
	// be called on the goroutine that called Authenticate or Authorize.
	Gone func() bool
}

// ErrNoTurn means that a request was never made, because Request.WaitUntil passed or the client
// left while the request waited for its turn.
var ErrNoTurn = errors.New("the client's turn did not come in time")

// IsGone reports whether the client is known to have stopped waiting for the answer.
func (r *Request) IsGone() bool { return r.Gone != nil && r.Gone() }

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

// Identity describes an authenticated client. The zero value is an anonymous client.
type Identity struct {
	// Principal is the verified user name, or empty for an anonymous client. It owns the session
	// and selects the client's permissions.
	Principal string
	// Expires is when the credentials expire and the client is disconnected. Zero means never.
	Expires time.Time
	// Rules are the permissions that came with the credentials, or nil if there are none.
	Rules []acl.Entry

	// StillValid reports whether the credentials would still be accepted. For example, it returns
	// false once the user has been removed from the password file. It is safe for concurrent use
	// and does not block. If StillValid is nil, the credentials stay valid until Expires.
	StillValid func() bool
	// IsOld, if not nil, reports whether the password is only still valid because a rotation has
	// kept it. It is safe for concurrent use and does not block.
	IsOld func() bool
	// Listed is set if StillValid depends on the UserList, whose changes are reported by name.
	Listed bool
	// Recheck, if not nil, repeats the authentication periodically.
	Recheck *Recheck
	// OwnsClientID is set if the credentials are only valid for this client ID.
	OwnsClientID bool
	// OnlyClientID, if not empty, is the client ID that the user must send. See Binding.ClientID.
	OnlyClientID string
	// Tags is text from the authentication server that has to be passed on to the authorization
	// server.
	Tags string

	// Err explains a refusal for the log. It never contains a secret.
	Err error
	// ClaimedUser is the unverified user name that the client sent in an Exchange, for the log.
	ClaimedUser string

	hash     string // the hash that the password has matched, if any
	isStored bool   // the hash is from the UserList
}

// Recheck periodically asks a remote server whether a connected client is still allowed.
type Recheck struct {
	Interval time.Duration
	// Check may block until ctx ends. After an error the client stays connected, because an outage
	// of the server must not disconnect a whole fleet.
	Check func(ctx context.Context) (valid bool, err error)
}

// Authenticator decides whether to accept a CONNECT. It may block and is called concurrently.
type Authenticator interface {
	Authenticate(r *Request) (Identity, Result)
}

// Exchanger is an Authenticator that supports MQTT 5 enhanced authentication [4.12].
type Exchanger interface {
	// Begin starts an exchange, or returns nil if the method is not supported. r contains no
	// password, and the exchange may keep a reference to r.
	Begin(method string, r *Request) Exchange
}

// Exchange is one challenge-response authentication in progress.
type Exchange interface {
	// Step processes the client's next authentication data. If the result is Continues, the answer
	// is sent to the client, which must reply. If the result is Allowed, the answer is sent in the
	// CONNACK. Any other result ends the exchange with a refusal.
	Step(data []byte) (answer []byte, who Identity, result Result)
}
