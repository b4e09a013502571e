package server

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// early is what came before a handshake was over, so that it can be said why that failed.
type early struct {
	bytes  int
	spoken protocol
	alert  byte // of TLS, sent without encryption; 0: none
}

// note is told of what was read. OpenSSL sends its alerts of TLS 1.3 as they are when it does not like the server's certificate, which crypto/tls
// takes for a damaged record.
func (e *early) note(b []byte) {
	if e.bytes == 0 {
		e.spoken = spoken(b)
	}
	e.bytes += len(b)
	if len(b) == 7 && b[0] == 21 && b[3] == 0 && b[4] == 2 {
		e.alert = b[6]
	}
}

// tlsFault says in words why a TLS handshake failed.
func (l *listener) tlsFault(err string, e *early) *mqtt.Error {
	if fault := l.kind.wrongPort(e.spoken); fault != nil {
		return fault
	}
	if e.alert != 0 {
		err = tls.AlertError(e.alert).Error()
	}
	for _, k := range tlsFaults {
		if strings.Contains(err, k.err) {
			e := &mqtt.Error{Reason: k.reason, Facts: []any{"err", err}}
			if k.hint != "" {
				e.Facts = append(e.Facts, "hint", k.hint)
			}
			return e
		}
	}
	return &mqtt.Error{Reason: "TLS handshake failed", Facts: []any{"err", err}}
}

// tlsFaults are texts of crypto/tls, which has no values for them, the more exact ones first.
var tlsFaults = []struct{ err, reason, hint string }{
	{err: "client certificate was revoked", reason: "its certificate was revoked", hint: "sslCrlFile has it; the client needs another one"},
	{err: "expired certificate", reason: "it says that the certificate of this server has expired", hint: "renew sslServerCertFile, and look at the clock of the client"},
	{err: "unknown certificate authority", reason: distrusts, hint: giveCA},
	{err: "bad certificate", reason: distrusts, hint: giveCA},
	{err: "unknown certificate", reason: distrusts, hint: giveCA},
	{err: "certificate unknown", reason: distrusts, hint: giveCA},
	{err: "bad record MAC", reason: distrusts, hint: giveCA},
	{err: "certificate has expired or is not yet valid", reason: "its certificate has expired, or is not valid yet", hint: "renew it, and look at the clocks"},
	{err: "certificate signed by unknown authority", reason: "its certificate is of no authority in sslCaCertFile", hint: "add the authority that signed it to sslCaCertFile"},
	{err: "failed to verify certificate", reason: "its certificate is not valid"},
	{err: "didn't provide a certificate", reason: "it shows no certificate", hint: "needClientAuth=true demands one"},
	{err: "unsupported versions", reason: "its version of TLS is too old", hint: "TLS 1.2 is the oldest that is spoken"},
	{err: "protocol version not supported", reason: "its version of TLS is too old", hint: "TLS 1.2 is the oldest that is spoken"},
	{err: "no cipher suite", reason: "it has no cipher suite in common with this server", hint: "old modems need tlsRsaKeyExchange=true, and a certificate with an RSA key"},
	{err: "does not look like a TLS handshake", reason: "it does not speak TLS on a port with TLS", hint: "MQTT without TLS is on mqttPort"},
	{err: "HTTP request to an HTTPS server", reason: "it speaks HTTP without TLS on a port with TLS", hint: "WebSocket without TLS is on mqttWsPort"},
	{err: "EOF", reason: "it closed the connection during the TLS handshake", hint: "many clients do so when they do not trust the certificate: " + giveCA},
	{err: "connection reset", reason: "it closed the connection during the TLS handshake", hint: "many clients do so when they do not trust the certificate: " + giveCA},
}

const (
	distrusts = "it does not trust the certificate of this server"
	giveCA    = "give it the authority that signed sslServerCertFile, and connect to a name that is in it"
)

// webLog takes what package http has to say. That does the handshakes of WSS itself, and tells nobody else why they fail.
type webLog struct {
	slog.Handler
	l *listener
}

// Enabled implements slog.Handler.
func (webLog) Enabled(context.Context, slog.Level) bool { return true }

// Handle implements slog.Handler.
func (w webLog) Handle(ctx context.Context, r slog.Record) error {
	peer, err, found := strings.Cut(strings.TrimPrefix(r.Message, "http: TLS handshake error from "), ": ")
	addr, bad := netip.ParseAddrPort(peer)
	if !found || bad != nil || err == "EOF" { // who closes at once looks whether the port is open
		return w.Handler.Handle(ctx, r)
	}
	w.l.s.stats.handshakes.Add(1)
	w.l.refuse(addr, w.l.tlsFault(err, &early{}))
	return nil
}
