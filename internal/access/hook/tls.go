package hook

import (
	"crypto/tls"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
)

// TLS holds the TLS files for all HTTP servers. Each field is documented by the key that sets it.
type TLS struct{ CAFile, CertFile, KeyFile string }

func (t *TLS) files() *certs.Files {
	return &certs.Files{
		CAFile: certs.Source{Name: "httpCaFile", Path: t.CAFile},
		Cert:   certs.Source{Name: "httpCertFile", Path: t.CertFile}, Key: certs.Source{Name: "httpKeyFile", Path: t.KeyFile},
	}
}

// Load reads the files. Every error is a *certs.Error.
func (t *TLS) Load() (*tls.Config, error) {
	files := t.files()
	// The system's CAs stay trusted, because a public identity provider may be among the servers.
	roots, err := files.Roots(true)
	if err != nil {
		return nil, err
	}
	c := &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	if t.CertFile == "" {
		return c, nil
	}
	files.PresentLatest(c)
	_, err = files.KeyPair() // or a wrong file would be noticed only at the first request
	return c, err
}
