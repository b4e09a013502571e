package node

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
)

// identity holds the certificate and CAs of the TLS listeners.
type identity struct {
	*server.Identity
	files   *config.Config // source of the file paths; SIGHUP may replace it
	renewed string         // what the last reload changed, for the log
}

// openTLS loads and watches the TLS files. It returns nil if TLS is off.
//
// The client CAs are also reloaded on their own. Otherwise a broken server certificate or CRL would
// block the reload, and a CA would stay trusted after the operator removed it.
func (n *Node) openTLS() (*tls.Config, error) {
	if !n.cfg.TLS.Enabled {
		return nil, nil
	}
	id, trust, files := &identity{files: n.cfg}, n.auth.trust, n.auth.files
	n.identity = id
	cas := loader(func() ([]*x509.Certificate, error) { return loadClientCAs(id.files) }, trust.SetCAs)
	if err := files.Add(cas, func() []string { return []string{id.files.TLS.ClientCAFile} }); err != nil {
		return nil, err
	}
	if n.cfg.TLS.CRLFile != "" {
		revoked := loader(func() (*auth.Revoked, error) {
			c := *n.cfg // sslCrlFile only changes with a restart
			c.TLS.ClientCAFile = id.files.TLS.ClientCAFile
			return loadCRLs(&c)
		}, trust.SetRevoked)
		if err := files.Add(revoked, func() []string { return []string{n.cfg.TLS.CRLFile, id.files.TLS.ClientCAFile} }); err != nil {
			return nil, err
		}
	}
	listeners := loader(func() (*tls.Config, error) { return loadServerTLS(id.files) }, n.useTLS)
	if err := files.Add(listeners, func() []string {
		return []string{id.files.TLS.CertFile, id.files.TLS.KeyFile, id.files.TLS.ClientCAFile}
	}); err != nil {
		return nil, err
	}
	return id.Config(), nil
}

// useTLS makes new connections use the given TLS configuration.
func (n *Node) useTLS(next *tls.Config) {
	next.VerifyConnection = n.auth.trust.VerifyConnection
	id := n.identity
	if id.Identity == nil {
		id.Identity = server.NewIdentity(next)
		return
	}
	var renewed []string
	certificate, cas := id.Renew(next)
	if certificate {
		renewed = append(renewed, "certificate")
	}
	if cas {
		renewed = append(renewed, "authorities")
	}
	if id.renewed = strings.Join(renewed, ","); id.renewed != "" {
		n.log.Info("TLS files renewed", "renewed", id.renewed)
	}
}
