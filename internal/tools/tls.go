package tools

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/base/ciphers"
)

// tlsFlags holds the TLS options.
type tlsFlags struct {
	caFile, caPath         string
	systemCAs              bool
	urlScheme              bool // the -L of a subcommand asks for TLS
	cert, key, keyForm     string
	insecure               bool
	version, alpn, ciphers string
	engine, enginePassword string
	psk, pskIdentity       string
}

func (t *tlsFlags) hasCAs() bool { return t.caFile != "" || t.caPath != "" }

func (t *tlsFlags) check() error {
	switch {
	case (t.cert == "") != (t.key == ""):
		return badArgument("Both certfile and keyfile must be provided if one of them is set.\n")
	case t.keyForm != "" && t.key == "":
		return badArgument("If keyform is set, keyfile must be also specified.\n")
	case t.enginePassword != "" && (t.keyForm == "" || t.engine == ""):
		return badArgument("when using tls-engine-kpass-sha1, both tls-engine and keyform must also be provided.\n")
	case t.psk != "" && t.hasCAs():
		return badArgument("Only one of --psk or --cafile/--capath may be used at once.\n")
	case t.psk != "" && t.pskIdentity == "":
		return badArgument("--psk-identity required if --psk used.\n")
	}
	return nil
}

// checkSupported rejects the options that need OpenSSL.
func (t *tlsFlags) checkSupported() error {
	noEngines := errors.New("OpenSSL engines are not supported: pass the key as a PEM file, or connect through a TLS proxy such as stunnel")
	switch {
	case t.psk != "":
		return badSetup("", errors.New("TLS-PSK is not supported: use certificates, or connect through a TLS proxy such as stunnel"))
	case t.engine != "":
		return badSetup(fmt.Sprintf("Error: Problem setting TLS engine, is %s a valid engine?\n", t.engine), noEngines)
	case strings.EqualFold(t.keyForm, "engine"):
		return badSetup("", noEngines)
	case t.keyForm != "" && !strings.EqualFold(t.keyForm, "pem"):
		return badSetup("Error: Problem setting key form, it must be one of 'pem' or 'engine'.\n", nil)
	}
	return nil
}

// wantsTLS reports whether the options request TLS.
func (o *options) wantsTLS() bool {
	t := &o.tls
	if o.Mosquitto {
		return t.hasCAs() || t.systemCAs || o.port == tlsPort
	}
	return t.hasCAs() || t.systemCAs || t.urlScheme || t.cert != "" || t.insecure
}

// tlsConfig returns the TLS configuration for a connection to host, or nil if the options do not
// request TLS.
func (o *options) tlsConfig(host string) (*tls.Config, error) {
	t := &o.tls
	versions := map[string]uint16{
		"": tls.VersionTLS12, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
	}
	c := &tls.Config{ServerName: host, MinVersion: versions[strings.ToLower(t.version)]}
	if c.MinVersion == 0 {
		return nil, badSetup("Error: Problem setting TLS options, check the options are valid.\n",
			errors.New("--tls-version: want tlsv1.1, tlsv1.2 or tlsv1.3"))
	}
	if err := t.checkSupported(); err != nil || !o.wantsTLS() {
		return nil, err
	}
	if t.alpn != "" {
		c.NextProtos = []string{t.alpn}
	}
	if t.ciphers != "" {
		c.CipherSuites = ciphers.Select(ciphers.Split(t.ciphers))
		if len(c.CipherSuites) == 0 {
			return nil,
				badSetup("", errors.New("--ciphers: the list contains no supported cipher suite, such as ECDHE-RSA-AES128-GCM-SHA256"))
		}
	}
	files := certs.Files{
		CAFile: certs.Source{Name: "--cafile", Path: t.caFile}, CADir: certs.Source{Name: "--capath", Path: t.caPath},
		Cert: certs.Source{Name: "--cert", Path: t.cert}, Key: certs.Source{Name: "--key", Path: t.key}, Passphrase: o.passphrase,
	}
	roots, err := files.Roots(o.Mosquitto && t.systemCAs)
	if errors.Is(err, certs.ErrEmptyDir) { // mosquitto's tools fail only in the handshake
		roots, err = x509.NewCertPool(), nil
	}
	if err == nil {
		err = files.Present(c)
	}
	if err != nil {
		return nil, badFile(err)
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces the standard check
	if !t.insecure || t.hasCAs() || o.Mosquitto {
		c.VerifyConnection = certs.Verifier(roots, host, t.insecure)
	}
	return c, nil
}

func badFile(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return badSetup("Error: Problem setting TLS options: File not found.\n", err)
	}
	return badSetup("Unable to connect (A TLS error occurred.).\n", err)
}

// passphrase returns the passphrase of an encrypted key.
func (o *options) passphrase() ([]byte, error) {
	if given := os.Getenv("MQTT_KEY_PASSWORD"); given != "" {
		return []byte(given), nil
	}
	typed, err := o.AskSecret("Enter PEM pass phrase:")
	if err != nil {
		return nil, fmt.Errorf("the key is encrypted: set MQTT_KEY_PASSWORD, or run this command on a terminal: %w", err)
	}
	return typed, nil
}
