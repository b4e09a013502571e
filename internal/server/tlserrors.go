package server

import (
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/certs"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Hints name the keys of the predefined listeners; see Listener.Wording. Text that a client has
// chosen goes into fields of its own.
const (
	reasonUntrustedServer = "the client does not trust the server certificate"
	reasonClosed          = "the client closed the connection during the TLS handshake"

	hintTrustCA = "configure the client with the root CA of sslServerCertFile, and if the issuer is an intermediate CA, " +
		"append its certificate to that file"
	hintTrustOrName = hintTrustCA + "; the client must also connect to one of the certificate's names"
	hintClosed      = "many clients do this when they do not trust the server certificate: " + hintTrustOrName
	hintSilentClose = "health checks do this, and so does Node.js if it does not trust the server certificate: " + hintTrustOrName
)

// tlsFailure explains an error of crypto/tls. It matches text, because that package does not export
// these errors as values.
type tlsFailure struct{ err, reason, hint string }

// clientCertificateFailures lists the more specific entries first.
var clientCertificateFailures = []tlsFailure{
	{
		err: "client certificate was revoked", reason: "the client certificate has been revoked",
		hint: "it is listed in sslCrlFile; the client needs a new certificate",
	},
	{
		err: "insecure algorithm", reason: "the client certificate is invalid",
		hint: "it is signed with SHA-1 or MD5: issue it again with SHA-256; the keys can stay",
	},
	{
		err: "incompatible key usage", reason: "the client certificate is invalid",
		hint: "issue it with the extended key usage clientAuth",
	},
	{
		err: "certificate has expired or is not yet valid", reason: "the client certificate has expired or is not yet valid",
		hint: "renew the certificate, and check the clocks",
	},
	{
		err: "certificate signed by unknown authority", reason: "the client certificate is not signed by a CA in sslCaCertFile",
		hint: "add the certificate of its issuer to sslCaCertFile",
	},
	{err: "failed to verify certificate", reason: "the client certificate is invalid"},
	{
		err: "didn't provide a certificate", reason: "the client presented no certificate",
		hint: "needClientAuth=true requires one from a CA in sslCaCertFile; many clients do not send one from another CA",
	},
}

// rejections are the ways in which clients reject the server's certificate.
var rejections = []tlsFailure{
	{err: "unknown certificate authority", reason: reasonUntrustedServer, hint: hintTrustCA},
	{
		err: "expired certificate", reason: "the client reports that the server certificate has expired",
		hint: "it is valid by this machine's clock: correct the client's clock, or update an expired CA certificate on the client",
	},
	{err: "bad certificate", reason: reasonUntrustedServer, hint: hintTrustOrName},
	{err: "unknown certificate", reason: reasonUntrustedServer, hint: hintTrustOrName},
	{err: "certificate unknown", reason: reasonUntrustedServer, hint: hintTrustOrName},
	{err: "bad record MAC", reason: reasonUntrustedServer, hint: hintTrustOrName},
	// OpenSSL sends one of these if the application checks the host name, as libmosquitto does.
	{err: "internal error", reason: reasonUntrustedServer, hint: hintTrustOrName},
	{err: "handshake failure", reason: reasonUntrustedServer, hint: hintTrustOrName},
	{err: "EOF", reason: reasonClosed, hint: hintClosed},
	{err: "connection reset", reason: reasonClosed, hint: hintClosed},
	{err: "broken pipe", reason: reasonClosed, hint: hintClosed},
}

// explainTLSError turns the error of a failed TLS handshake into a reason and a hint for the
// operator.
func (l *listener) explainTLSError(err error, input *handshakeInput) *mqtt.Error {
	if rejection := l.kind.wrongPort(input.protocol); rejection != nil {
		return rejection
	}
	if input.alert != 0 {
		err = tls.AlertError(input.alert)
	}
	e := l.explainHello(err, input.hello)
	e.LogFields = append([]any{"err", err.Error()}, e.LogFields...)
	return e
}

func withHint(reason, hint string, fields ...any) *mqtt.Error {
	if hint != "" {
		fields = append(fields, "hint", hint)
	}
	return &mqtt.Error{Reason: reason, LogFields: fields}
}

func (l *listener) explainHello(err error, hello *clientHello) *mqtt.Error {
	say, says := withHint, func(text string) bool { return strings.Contains(err.Error(), text) }
	matches := func(f tlsFailure) bool { return says(f.err) }
	if i := slices.IndexFunc(clientCertificateFailures, matches); i >= 0 {
		var fields []any
		if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && len(e.UnverifiedCertificates) > 0 {
			c := e.UnverifiedCertificates[0]
			fields = []any{"subject", fmt.Sprintf("%.200s", auth.SubjectOf(c)), "issuer", fmt.Sprintf("%.200s", c.Issuer)}
		}
		refusal := say(clientCertificateFailures[i].reason, clientCertificateFailures[i].hint, fields...)
		refusal.Intended = errors.Is(err, auth.ErrRevoked)
		return refusal
	}
	switch i := slices.IndexFunc(rejections, matches); {
	case says("does not look like a TLS handshake"):
		return say("the client did not use TLS on a TLS port", "use mqttPort for MQTT without TLS")
	case hello == nil:
	case says("unsupported versions"), says("protocol version not supported"):
		return say("the client's TLS version is too old", l.adviseVersion(hello))
	case says("no cipher suite"), says("no key exchanges"), says("certificate's signature algorithms"):
		return say("the client and the server have no cipher suite in common", l.adviseCiphers(hello))
	case i >= 0:
		// Only one alert is specific enough to outweigh a fault that we can see for ourselves.
		if e := hello.certificateFault(); e != nil && rejections[i].hint != hintTrustCA {
			return e
		}
		return say(rejections[i].reason, rejections[i].hint, hello.certificateFields()...)
	}
	return say("TLS handshake failed", "")
}

// chain returns the certificates that the server has sent.
func (h *clientHello) chain() (all []*x509.Certificate) {
	for _, pair := range h.config.Certificates {
		for _, der := range pair.Certificate {
			if c, err := x509.ParseCertificate(der); err == nil {
				all = append(all, c)
			}
		}
	}
	return all
}

// certificateFields describes the server's certificate for the log. The issuer is the CA that the
// client needs, which is that of the last certificate.
func (h *clientHello) certificateFields() []any {
	chain := h.chain()
	if chain == nil {
		return nil
	}
	names := certs.Hosts(chain[0])
	if names == nil {
		names = []string{chain[0].Subject.CommonName}
	}
	return []any{"issuer", chain[len(chain)-1].Issuer.String(), "names", strings.Join(names, ",")}
}

// certificateFault returns why the client is bound to reject the server's certificate, or nil if no
// such reason is visible from here.
func (h *clientHello) certificateFault() *mqtt.Error {
	say, chain, now := withHint, h.chain(), time.Now()
	if chain == nil {
		return nil
	}
	leaf := chain[0]
	if now.After(leaf.NotAfter) || now.Before(leaf.NotBefore) {
		return say("the server certificate has expired or is not yet valid", "renew sslServerCertFile, or correct this machine's clock",
			"from", leaf.NotBefore, "until", leaf.NotAfter)
	}
	// Many clients accept the common name if there are no alternative names.
	if leaf.DNSNames == nil {
		leaf.DNSNames = []string{leaf.Subject.CommonName}
	}
	if h.ServerName != "" && leaf.VerifyHostname(h.ServerName) != nil {
		return say("the server certificate does not list the host name that the client uses",
			"connect to one of the certificate's names, or issue sslServerCertFile for this host name too",
			append(h.certificateFields(), "host", fmt.Sprintf("%.255s", h.ServerName))...)
	}
	return nil
}

// namedKey returns advice that refers to a key which only named listeners have.
func (l *listener) namedKey(advice string) string {
	if l.wording == nil {
		return "declare a listener for it (see docs/guides/listeners.md) and " + advice
	}
	return advice
}

func (l *listener) adviseVersion(h *clientHello) string {
	newest := uint16(0)
	for _, v := range h.SupportedVersions {
		if v <= tls.VersionTLS13 {
			newest = max(newest, v)
		}
	}
	hint := "update the client to " + tls.VersionName(max(h.config.MinVersion, tls.VersionTLS12))
	if newest < tls.VersionTLS10 {
		return hint
	}
	return hint + ", or " + l.namedKey("set listener.NAME.tlsMinVersion="+strings.TrimPrefix(tls.VersionName(newest), "TLS "))
}

// adviseCiphers looks for a suite that the client offers, and that a setting would enable.
func (l *listener) adviseCiphers(h *clientHello) string {
	hasRSA := false
	if chain := h.chain(); chain != nil {
		_, hasRSA = chain[0].PublicKey.(*rsa.PublicKey)
	}
	curves := []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521}
	hasCurve := slices.ContainsFunc(h.SupportedCurves, func(c tls.CurveID) bool { return slices.Contains(curves, c) })
	hint := "update the client, which must support AES or ChaCha20, and the curve P-256 or X25519"
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		exchangesRSA, needsRSA := strings.HasPrefix(s.Name, "TLS_RSA_"), strings.Contains(s.Name, "RSA_WITH")
		if !slices.Contains(h.CipherSuites, s.ID) ||
			(!strings.Contains(s.Name, "_WITH_AES") && !strings.Contains(s.Name, "_WITH_CHACHA")) ||
			(!exchangesRSA && !hasCurve) {
			continue
		}
		var steps []string
		if needsRSA != hasRSA {
			steps = []string{"give sslServerCertFile " + map[bool]string{true: "an RSA key", false: "an EC key"}[needsRSA]}
		}
		switch {
		case slices.Contains(h.config.CipherSuites, s.ID), h.config.CipherSuites == nil && !s.Insecure:
		case exchangesRSA && l.wording == nil:
			steps = append(steps, "set tlsRsaKeyExchange=true")
		case h.config.CipherSuites == nil:
			steps = append(steps, l.namedKey("set listener.NAME.ciphers=ECDHE:"+s.Name))
		default:
			steps = append(steps, l.namedKey("add "+s.Name+" to listener.NAME.ciphers"))
		}
		switch {
		case steps == nil:
		case needsRSA == hasRSA: // a setting is easier to change than the key
			return steps[0]
		case strings.HasPrefix(hint, "update"):
			hint = strings.Join(steps, ", and ")
		}
	}
	return hint
}
