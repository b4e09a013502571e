package node

import (
	"crypto/tls"
	"crypto/x509"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/server"
)

// identity is what TLS listeners present.
type identity struct {
	*server.Identity
	files   *config.Config // names the files; SIGHUP may replace it
	renewed string         // what the last reload changed, for the log
}

// openTLS loads and watches the TLS files. It returns nil if TLS is off.
//
// The CAs are also loaded by themselves, so that a broken server certificate or CRL cannot keep a
// CA trusted after it was removed.
func (p *Node) openTLS() (*tls.Config, error) {
	if !p.cfg.TLS.Enabled {
		return nil, nil
	}
	id, trust, files := &identity{files: p.cfg}, p.logins.trust, p.logins.files
	p.identity = id
	cas := loader(func() ([]*x509.Certificate, error) { return loadClientCAs(id.files) }, trust.SetCAs)
	if err := files.Add(cas, func() []string { return []string{id.files.TLS.ClientCAFile} }); err != nil {
		return nil, err
	}
	if p.cfg.TLS.CRLFile != "" {
		revoked := loader(func() (*auth.Revoked, error) {
			c := *p.cfg // sslCrlFile only changes with a restart
			c.TLS.ClientCAFile = id.files.TLS.ClientCAFile
			return loadCRLs(&c)
		}, trust.SetRevoked)
		if err := files.Add(revoked, func() []string { return []string{p.cfg.TLS.CRLFile, id.files.TLS.ClientCAFile} }); err != nil {
			return nil, err
		}
	}
	listeners := loader(func() (*tls.Config, error) { return loadServerTLS(id.files) }, p.useTLS)
	if err := files.Add(listeners, func() []string {
		return []string{id.files.TLS.CertFile, id.files.TLS.KeyFile, id.files.TLS.ClientCAFile}
	}); err != nil {
		return nil, err
	}
	return id.Config(), nil
}

// useTLS makes new connections use next.
func (p *Node) useTLS(next *tls.Config) {
	next.VerifyConnection = p.logins.trust.VerifyConnection
	id := p.identity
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
		p.log.Info("TLS files renewed", "renewed", id.renewed)
	}
}
