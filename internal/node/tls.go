package node

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/filewatch"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
)

// identity holds the certificate and CAs of a TLS listener. The predefined listeners share one.
type identity struct {
	*server.Identity
	trust    *auth.Trust
	files    *config.Listener // source of the file paths; SIGHUP may replace it
	certFile string           // where the certificate in use came from
	renewed  []string         // what the last reload changed, for the log
}

func (l *authenticators) identityOf(listener *config.Listener) *identity {
	return l.identities[listener.Key("certFile")]
}

// openTLS loads and watches the TLS files of a listener.
//
// The client CAs are also reloaded on their own. Otherwise a broken server certificate or CRL would
// block the reload, and a CA would stay trusted after the operator removed it.
func (l *authenticators) openTLS(listener *config.Listener, log *slog.Logger) (*identity, error) {
	if id := l.identityOf(listener); id != nil {
		return id, nil
	}
	id := &identity{files: listener, trust: auth.NewTrust()}
	l.identities[listener.Key("certFile")] = id
	cas := loader(func() ([]*x509.Certificate, error) { return loadClientCAs(id.files) }, id.trust.SetCAs)
	if err := l.files.Add(cas, id.caPaths); err != nil {
		return nil, err
	}
	if path := listener.TLS.CRLFile; path != "" { // the path only changes with a restart
		revoked := id.crlLoader(path, l.readerOf(path, crlFiles))
		if err := l.files.Add(revoked, func() []string { return append([]string{path}, id.caPaths()...) }); err != nil {
			return nil, err
		}
	}
	own := loader(func() (*tls.Config, error) { return LoadServerTLS(id.files) }, func(next *tls.Config) { id.use(next, log) })
	return id, l.files.Add(own, func() []string { return append([]string{id.files.TLS.CertFile, id.files.TLS.KeyFile}, id.caPaths()...) })
}

// crlLoader loads the revocation lists at path.
func (id *identity) crlLoader(path string, read func() ([]byte, error)) filewatch.Load {
	return loader(func() (*auth.Revoked, error) {
		b, err := read()
		if err != nil {
			return nil, err
		}
		return loadCRLs(path, b, id.files)
	}, id.trust.SetRevoked)
}

func (id *identity) caPaths() []string { return tlsFiles(id.files).CAPaths() }

// use makes new connections use the given TLS configuration.
func (id *identity) use(next *tls.Config, log *slog.Logger) {
	next.VerifyConnection = id.trust.VerifyConnection
	id.certFile = id.files.TLS.CertFile
	if id.Identity == nil {
		id.Identity = server.NewIdentity(next)
		return
	}
	id.renewed = nil
	certificate, cas := id.Renew(next)
	if certificate {
		id.renewed = append(id.renewed, "certificate")
	}
	if cas {
		id.renewed = append(id.renewed, "authorities")
	}
	if id.renewed == nil {
		return
	}
	args := []any{"renewed", strings.Join(id.renewed, ",")}
	if !id.files.IsPredefined() {
		args = append(args, "listener", id.files.Name)
	}
	log.Info("TLS files renewed", args...)
}

// reloadFiles reloads all files, and takes the TLS settings from next. A listener that next turns
// off or no longer encrypts keeps its settings until a restart. The result describes what was
// renewed.
func (n *Node) reloadFiles(next *config.Config) (renewed string) {
	for _, id := range n.auth.identities {
		id.renewed = nil
	}
	for _, l := range next.AllListeners() {
		if id := n.auth.identityOf(l); id != nil && l.TLS.Enabled {
			id.files = l
		}
	}
	n.applyFiles(n.auth.files.ReloadAll())
	var all []string
	for _, id := range n.auth.identities {
		all = append(all, id.renewed...)
	}
	slices.Sort(all)
	slices.Reverse(all)
	return strings.Join(slices.Compact(all), ",")
}
