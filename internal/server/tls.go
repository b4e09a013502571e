package server

import (
	"crypto/tls"
	"slices"
	"sync/atomic"
)

// Identity holds the certificate that TLS listeners present, and their settings for client
// authentication. It can be renewed while the server is running, without affecting open
// connections.
type Identity struct{ current atomic.Pointer[tls.Config] }

// NewIdentity returns an Identity that uses c. The caller must not modify c afterward.
func NewIdentity(c *tls.Config) *Identity {
	i := &Identity{}
	i.current.Store(c)
	return i
}

// Config returns a value for Listener.TLS that always uses the latest configuration.
func (i *Identity) Config() *tls.Config {
	return &tls.Config{
		MinVersion:         i.current.Load().MinVersion,
		GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return i.current.Load(), nil },
	}
}

// Current returns the configuration that new connections get. The caller must not modify it.
func (i *Identity) Current() *tls.Config { return i.current.Load() }

// Renew makes new connections use next. It reports whether the server certificate has changed, and
// whether the client authentication mode or the client CAs have changed.
func (i *Identity) Renew(next *tls.Config) (certificate, clientCAs bool) {
	old := i.current.Load()
	certificate = !slices.EqualFunc(old.Certificates, next.Certificates, func(a, b tls.Certificate) bool {
		return slices.EqualFunc(a.Certificate, b.Certificate, slices.Equal)
	})
	clientCAs = old.ClientAuth != next.ClientAuth || !old.ClientCAs.Equal(next.ClientCAs)
	if certificate || clientCAs || old.MinVersion != next.MinVersion || !slices.Equal(old.CipherSuites, next.CipherSuites) {
		i.current.Store(next)
	}
	return certificate, clientCAs
}
