package bridge

import (
	"crypto/tls"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/consumer"
)

// TLS holds the TLS settings of a bridge. Each field is documented by the key that sets it.
type TLS struct {
	CAFile, CAPath    string
	CertFile, KeyFile string
	Insecure          bool
	ALPN              string
	MinVersion        uint16
	Spelling          consumer.Spelling
}

// Load reads the files and returns the configuration for a connection to host. A bridge calls it
// for every connection, so renewed certificates need no restart.
func (t *TLS) Load(host string) (*tls.Config, error) {
	files := t.files()
	roots, err := files.Roots(false)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{RootCAs: roots, MinVersion: t.MinVersion}
	if t.ALPN != "" {
		c.NextProtos = []string{t.ALPN}
	}
	if err := files.Present(c); err != nil {
		return nil, err
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces the standard check
	c.VerifyConnection = certs.Verifier(roots, host, t.Insecure)
	return c, nil
}

func (t *TLS) files() *certs.Files {
	source := func(key, path string) certs.Source { return certs.Source{Name: t.Spelling.Of(key), Path: path} }
	return &certs.Files{
		CAFile: source("caFile", t.CAFile), CADir: source("caPath", t.CAPath),
		Cert: source("certFile", t.CertFile), Key: source("keyFile", t.KeyFile),
	}
}

// explain adds advice to the error of a connection attempt, if TLS is its cause.
func (t *TLS) explain(err error) error { return t.files().Explain(err) }
