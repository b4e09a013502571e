package tools

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/youmark/pkcs8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/ciphers"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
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
		if c.CipherSuites = ciphers.Select(ciphers.Split(t.ciphers)); len(c.CipherSuites) == 0 {
			return nil,
				badSetup("", errors.New("--ciphers: the list contains no supported cipher suite, such as ECDHE-RSA-AES128-GCM-SHA256"))
		}
	}
	roots, err := t.loadRoots(o.Mosquitto && t.systemCAs)
	if err != nil {
		return nil, badFile(err)
	}
	if t.cert != "" {
		pair, err := o.loadKeyPair()
		if err != nil {
			return nil, badFile(fmt.Errorf("--cert and --key: %w", err))
		}
		// Like OpenSSL, present the certificate even if the broker does not list its CA.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	c.InsecureSkipVerify = true // VerifyConnection replaces the standard check
	if !t.insecure || t.hasCAs() || o.Mosquitto {
		c.VerifyConnection = client.Verifier(roots, host, t.insecure)
	}
	return c, nil
}

func badFile(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return badSetup("Error: Problem setting TLS options: File not found.\n", err)
	}
	return badSetup("Unable to connect (A TLS error occurred.).\n", err)
}

// loadRoots returns the CAs to trust, or nil for the system's CAs. If addSystem is set, the
// system's CAs are trusted in addition to the given ones.
func (t *tlsFlags) loadRoots(addSystem bool) (*x509.CertPool, error) {
	if !t.hasCAs() {
		return nil, nil //nolint:nilnil // as in x509.VerifyOptions
	}
	roots := x509.NewCertPool()
	if addSystem {
		if system, err := x509.SystemCertPool(); err == nil {
			roots = system
		}
	}
	if t.caFile != "" {
		content, err := os.ReadFile(t.caFile)
		if err != nil {
			return nil, fmt.Errorf("--cafile: %w", err)
		}
		if !roots.AppendCertsFromPEM(content) {
			return nil, fmt.Errorf("--cafile %s: the file contains no PEM certificate", t.caFile)
		}
	}
	if t.caPath == "" {
		return roots, nil
	}
	entries, err := os.ReadDir(t.caPath)
	if err != nil {
		return nil, fmt.Errorf("--capath: %w", err)
	}
	for _, e := range entries {
		// The directory may also hold subdirectories and other users' keys.
		if content, err := os.ReadFile(filepath.Join(t.caPath, e.Name())); err == nil {
			roots.AppendCertsFromPEM(content)
		}
	}
	return roots, nil
}

func (o *options) loadKeyPair() (tls.Certificate, error) {
	cert, err := os.ReadFile(o.tls.cert)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := os.ReadFile(o.tls.key)
	if err != nil {
		return tls.Certificate{}, err
	}
	for block, rest := pem.Decode(key); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == encryptedPKCS8 || block.Headers["DEK-Info"] != "" {
			if key, err = o.decryptKey(block); err != nil {
				return tls.Certificate{}, err
			}
			break
		}
	}
	return tls.X509KeyPair(cert, key)
}

const encryptedPKCS8 = "ENCRYPTED PRIVATE KEY"

// decryptKey asks for the passphrase, and returns the key in PEM format.
func (o *options) decryptKey(block *pem.Block) (key []byte, err error) {
	passphrase := []byte(os.Getenv("MQTT_KEY_PASSWORD"))
	if len(passphrase) == 0 {
		if passphrase, err = o.AskSecret("Enter PEM pass phrase:"); err != nil {
			return nil, fmt.Errorf("the key is encrypted: set MQTT_KEY_PASSWORD, or run this command on a terminal: %w", err)
		}
	}
	var der []byte
	if block.Type == encryptedPKCS8 {
		var private any
		if private, err = pkcs8.ParsePKCS8PrivateKey(block.Bytes, passphrase); err == nil {
			der, err = x509.MarshalPKCS8PrivateKey(private)
		}
	} else {
		der, err = x509.DecryptPEMBlock(block, passphrase) //nolint:staticcheck // OpenSSL 1 wrote keys in this format
	}
	if err != nil {
		return nil, fmt.Errorf("decrypt the key: %w; if the passphrase is right, convert the key with openssl pkey -aes256", err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}
