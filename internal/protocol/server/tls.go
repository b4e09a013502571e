package server

import (
	"crypto/tls"
	"slices"
	"sync/atomic"
)

// Identity is the certificate that TLS listeners present, and whom they let in. It can be renewed while clients connect: connections
// that are open stay as they are.
type Identity struct{ now atomic.Pointer[tls.Config] }

// NewIdentity begins with c, which nobody may change afterwards.
func NewIdentity(c *tls.Config) *Identity {
	i := &Identity{}
	i.now.Store(c)
	return i
}

// Config is for Listener.TLS; it has what was said last.
func (i *Identity) Config() *tls.Config {
	return &tls.Config{
		MinVersion:         i.now.Load().MinVersion,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return i.now.Load(), nil },
	}
}

// Renew has new connections use next, and reports what differs from before: the certificate, or the authorities of clients' certificates.
func (i *Identity) Renew(next *tls.Config) (certificate, authorities bool) {
	old := i.now.Load()
	certificate = !slices.EqualFunc(old.Certificates, next.Certificates, func(a, b tls.Certificate) bool {
		return slices.EqualFunc(a.Certificate, b.Certificate, slices.Equal)
	})
	authorities = old.ClientAuth != next.ClientAuth || !old.ClientCAs.Equal(next.ClientCAs)
	if certificate || authorities {
		i.now.Store(next)
	}
	return certificate, authorities
}
