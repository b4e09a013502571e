package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// maxHeaderBytes is the most that mosquitto can be configured to accept. A browser sends all of a
// site's cookies with the request.
const maxHeaderBytes = 64 << 10

// subprotocols lists the WebSocket subprotocols that clients may request [MQTT-6.0.0-3]. MQTT 3.1
// uses a different subprotocol name.
var subprotocols = []string{"mqtt", "mqttv3.1"}

type connKey struct{}

// httpServer returns an HTTP server that only serves WebSocket upgrades. It accepts any path,
// because clients variously default to /mqtt, /ws or /.
func (l *listener) httpServer(o Listener) *http.Server {
	web := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.upgrade(w, r, &o) }),
		// This covers the TLS handshake and the request header. The scanner limits the total time.
		ReadHeaderTimeout: l.s.opts.ConnectTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnState:         l.httpStateChanged,
		ErrorLog:          slog.NewLogLogger(httpLogHandler{l.s.throttledLog.Handler("HTTP")}, slog.LevelDebug),
		// Disable HTTP/2, whose connections cannot be hijacked.
		TLSNextProto: map[string]func(*http.Server, *tls.Conn, http.Handler){},
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, connOf(nc))
		},
	}
	web.SetKeepAlivesEnabled(false)
	return web
}

// upgrade turns an HTTP request into an MQTT connection.
func (l *listener) upgrade(w http.ResponseWriter, r *http.Request, o *Listener) {
	c := r.Context().Value(connKey{}).(*conn)
	c.sock.handshake.hello, c.sock.handshake.handled = nil, true
	client, code, rejection := o.checkRequest(r, c.sock.peer())
	if rejection != nil {
		l.s.stats.handshakes.Add(1)
		if wantsWebSocket(r.Header) {
			l.logRefusal(client, rejection)
		}
		http.Error(w, rejection.Reason, code)
		return
	}
	// The response names the subprotocol [MQTT-6.0.0-4]. It offers no compression, which rules out
	// decompression bombs.
	nc, buffered, _, err := ws.HTTPUpgrader{Protocol: isSubprotocol}.Upgrade(r, w)
	if err != nil {
		l.s.stats.handshakes.Add(1)
		l.logRefusal(c.sock.peer(), &mqtt.Error{Reason: "WebSocket handshake failed", LogFields: []any{"err", err}})
		if nc != nil { // If nc is nil, net/http still owns the connection.
			_ = nc.Close()
		}
		return
	}
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	c.stream = &wsStream{c: c, inner: nc, client: client, pings: c.wantsPings(r.Header), early: bytes.Clone(early)}
	if !l.s.startConn(c) {
		_ = nc.Close()
	}
}

func isSubprotocol(name string) bool {
	return slices.Contains(subprotocols, strings.ToLower(strings.TrimSpace(name)))
}

// checkRequest returns the client's address. If the upgrade must be refused, it also returns the
// HTTP status and the reason.
func (o *Listener) checkRequest(r *http.Request, peer netip.AddrPort) (client netip.AddrPort, code int, rejection *mqtt.Error) {
	client, ok := o.Forwarders.Client(peer, r.Header)
	switch {
	case !ok:
		return client, http.StatusBadRequest, &mqtt.Error{
			Reason: "a trusted proxy sent a malformed X-Forwarded-For header", LogFields: []any{"key", "forwardedForTrustedIPs"},
		}
	case !o.allows(r, peer.Addr()):
		return client, http.StatusForbidden, &mqtt.Error{
			Reason: "the origin of the web page is not allowed",
			LogFields: []any{
				"origin", r.Header.Get("Origin"), "key", "allowedOrigins",
				"hint", "if you trust the page, add its origin to allowedOrigins and restart the broker",
			},
		}
	case !offersMQTT(r.Header):
		return client, http.StatusBadRequest, &mqtt.Error{Reason: "the client must request the WebSocket subprotocol mqtt"}
	}
	return client, 0, nil
}

// offersMQTT reports whether the client has requested a supported subprotocol [MQTT-6.0.0-3].
func offersMQTT(h http.Header) bool {
	for _, line := range h.Values("Sec-WebSocket-Protocol") {
		for name := range strings.SplitSeq(line, ",") {
			if isSubprotocol(name) {
				return true
			}
		}
	}
	return false
}
