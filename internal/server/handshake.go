package server

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// handshakeInput summarizes the bytes that arrived during a handshake, so that a failure can be
// explained.
type handshakeInput struct {
	hello    *clientHello // nil without TLS, and once the client has sent data over TLS
	bytes    int
	protocol protocol
	alert    byte // code of an unencrypted TLS alert, or 0
	handled  bool // an HTTP request has reached the handler, which reports its own failures
}

// clientHello is what a client has offered, together with the settings that were applied to it.
type clientHello struct {
	*tls.ClientHelloInfo
	config *tls.Config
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

// recordingHello returns a copy of config that records the ClientHello of each connection.
func recordingHello(config *tls.Config) *tls.Config {
	recording := config.Clone()
	recording.GetConfigForClient = func(info *tls.ClientHelloInfo) (chosen *tls.Config, err error) {
		hello := &clientHello{info, config}
		if config.GetConfigForClient != nil {
			chosen, err = config.GetConfigForClient(info)
			if chosen != nil {
				hello.config = chosen
			}
		}
		s := info.Conn.(*sock)
		s.handshake.hello = hello
		s.c.smallRecords = slices.Contains(info.Extensions, extensionMaxFragmentLength)
		return chosen, err
	}
	return recording
}

// reportEarlyClose explains why a client has left after a TLS handshake without sending anything.
// Node.js checks the server's certificate only then. Monitoring tools behave in the same way, so it
// is only a refusal if the certificate has a fault.
func (c *conn) reportEarlyClose() {
	hello := c.sock.handshake.hello
	if hello == nil {
		return
	}
	if e := hello.certificateFault(); e != nil {
		c.s.stats.handshakes.Add(1)
		c.l.logRefusal(c.sock.peer(), e)
		return
	}
	c.s.throttledLog.Info("client closed a TLS connection without sending anything", append(
		[]any{"address", c.sock.peer(), "listener", c.l.name, "hint", c.l.reword(hintSilentClose)}, hello.certificateFields()...)...)
}

// httpStateChanged explains the connections that net/http closes before they reach the handler.
func (l *listener) httpStateChanged(nc net.Conn, state http.ConnState) {
	if state != http.StateClosed {
		return
	}
	c := connOf(nc)
	input := &c.sock.handshake
	var err error
	if t, ok := nc.(*tls.Conn); ok {
		err = t.Handshake() // returns the result of the earlier attempt
	}
	switch {
	case input.handled:
	case input.bytes == 0, errors.Is(err, net.ErrClosed): // a port probe, or closed by the server
	case err != nil:
		l.s.stats.handshakes.Add(1)
		l.logRefusal(c.sock.peer(), l.explainTLSError(err, input))
	case input.bytes > maxHeaderBytes:
		l.s.stats.handshakes.Add(1)
		l.logRefusal(c.sock.peer(), &mqtt.Error{Reason: "the headers of the WebSocket request are too large", LogFields: []any{
			"limit", maxHeaderBytes, "hint", "give the broker a host name for which the browser has fewer cookies",
		}})
	default:
		c.reportEarlyClose()
	}
}

// connOf returns the connection that net/http has accepted as nc.
func connOf(nc net.Conn) *conn {
	if t, ok := nc.(*tls.Conn); ok {
		nc = t.NetConn()
	}
	return nc.(*sock).c
}

// httpLogHandler receives the error log of net/http, and drops what httpStateChanged reports.
type httpLogHandler struct{ slog.Handler }

// Handle implements slog.Handler.
func (w httpLogHandler) Handle(ctx context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "http: TLS handshake error") {
		return nil
	}
	return w.Handler.Handle(ctx, r)
}
