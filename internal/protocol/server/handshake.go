package server

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// handshakeInput summarizes the bytes that arrived during a handshake, so that a failure can be
// explained.
type handshakeInput struct {
	bytes    int
	protocol protocol
	alert    byte // code of an unencrypted TLS alert, or 0
}

// record inspects the bytes of one read. When OpenSSL rejects the server's certificate in TLS 1.3,
// it sends its alert unencrypted. crypto/tls mistakes that for a corrupt record, so the alert is
// extracted here.
func (e *handshakeInput) record(b []byte) {
	if e.bytes == 0 {
		e.protocol = detectProtocol(b)
	}
	e.bytes += len(b)
	if len(b) == 7 && b[0] == 21 && b[3] == 0 && b[4] == 2 {
		e.alert = b[6]
	}
}

// explainTLSError turns the error of a failed TLS handshake into a reason and a hint for the
// operator.
func (l *listener) explainTLSError(err string, e *handshakeInput) *mqtt.Error {
	if rejection := l.kind.wrongPort(e.protocol); rejection != nil {
		return rejection
	}
	if e.alert != 0 {
		err = tls.AlertError(e.alert).Error()
	}
	for _, k := range tlsFailures {
		if strings.Contains(err, k.err) {
			e := &mqtt.Error{Reason: k.reason, LogFields: []any{"err", err}}
			if k.hint != "" {
				e.LogFields = append(e.LogFields, "hint", k.hint)
			}
			return e
		}
	}
	return &mqtt.Error{Reason: "TLS handshake failed", LogFields: []any{"err", err}}
}

// tlsFailures maps error texts of crypto/tls to explanations. It matches text because that package
// does not export these errors as values. More specific entries come first.
var tlsFailures = []struct{ err, reason, hint string }{
	{
		err: "client certificate was revoked", reason: "the client certificate has been revoked",
		hint: "it is listed in sslCrlFile; the client needs a new certificate",
	},
	{
		err: "expired certificate", reason: "the client reports that the server certificate has expired",
		hint: "renew sslServerCertFile, and check the client's clock",
	},
	{err: "unknown certificate authority", reason: reasonUntrustedServer, hint: hintTrustCA},
	{err: "bad certificate", reason: reasonUntrustedServer, hint: hintTrustCA},
	{err: "unknown certificate", reason: reasonUntrustedServer, hint: hintTrustCA},
	{err: "certificate unknown", reason: reasonUntrustedServer, hint: hintTrustCA},
	{err: "bad record MAC", reason: reasonUntrustedServer, hint: hintTrustCA},
	{
		err: "certificate has expired or is not yet valid", reason: "the client certificate has expired or is not yet valid",
		hint: "renew the certificate, and check the clocks",
	},
	{
		err: "certificate signed by unknown authority", reason: "the client certificate is not signed by a CA in sslCaCertFile",
		hint: "add the CA that signed it to sslCaCertFile",
	},
	{err: "failed to verify certificate", reason: "the client certificate is invalid"},
	{err: "didn't provide a certificate", reason: "the client presented no certificate", hint: "needClientAuth=true requires one"},
	{err: "unsupported versions", reason: "the client's TLS version is too old", hint: "the minimum supported version is TLS 1.2"},
	{
		err: "protocol version not supported", reason: "the client's TLS version is too old",
		hint: "the minimum supported version is TLS 1.2",
	},
	{
		err: "no cipher suite", reason: "the client and the server have no cipher suite in common",
		hint: "old modems need tlsRsaKeyExchange=true and a certificate with an RSA key",
	},
	{
		err: "does not look like a TLS handshake", reason: "the client did not use TLS on a TLS port",
		hint: "use mqttPort for MQTT without TLS",
	},
	{
		err: "HTTP request to an HTTPS server", reason: "the client sent plain HTTP to a TLS port",
		hint: "use mqttWsPort for WebSocket without TLS",
	},
	{
		err: "EOF", reason: "the client closed the connection during the TLS handshake",
		hint: "many clients do this when they do not trust the server certificate: " + hintTrustCA,
	},
	{
		err: "connection reset", reason: "the client closed the connection during the TLS handshake",
		hint: "many clients do this when they do not trust the server certificate: " + hintTrustCA,
	},
}

const (
	reasonUntrustedServer = "the client does not trust the server certificate"
	hintTrustCA           = "configure the client with the CA that signed sslServerCertFile, " +
		"and connect to a host name listed in the certificate"
)

// httpLogHandler receives the error log of net/http. That package performs the TLS handshakes for
// WSS itself, and its log is the only place where it reports why they fail.
type httpLogHandler struct {
	slog.Handler
	l *listener
}

// Enabled implements slog.Handler.
func (httpLogHandler) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (w httpLogHandler) Handle(ctx context.Context, r slog.Record) error {
	peer, err, found := strings.Cut(strings.TrimPrefix(r.Message, "http: TLS handshake error from "), ": ")
	addr, bad := netip.ParseAddrPort(peer)
	// A peer that closes immediately is only probing the port.
	if !found || bad != nil || err == "EOF" {
		return w.Handler.Handle(ctx, r)
	}
	w.l.s.stats.handshakes.Add(1)
	w.l.logRefusal(addr, w.l.explainTLSError(err, &handshakeInput{}))
	return nil
}
