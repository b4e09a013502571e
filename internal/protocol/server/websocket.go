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

const headerBytes = 8 << 10

// subprotocols are what clients may ask for [MQTT-6.0.0-3]; those of MQTT 3.1 have a name of their own.
var subprotocols = []string{"mqtt", "mqttv3.1"}

type connKey struct{}

// httpServer serves nothing but the WebSocket, on any path: clients have /mqtt, /ws or / as their default.
func (l *listener) httpServer(o Listener) *http.Server {
	web := &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { l.upgrade(w, r, &o) }),
		ReadHeaderTimeout: l.s.opts.ConnectTimeout, // TLS handshake and header; the scanner bounds the whole
		MaxHeaderBytes:    headerBytes,
		ErrorLog:          slog.NewLogLogger(webLog{l.s.seldom.Handler("HTTP"), l}, slog.LevelDebug),
		TLSNextProto:      map[string]func(*http.Server, *tls.Conn, http.Handler){}, // no HTTP/2: it cannot be taken over
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context {
			if t, ok := nc.(*tls.Conn); ok {
				nc = t.NetConn()
			}
			return context.WithValue(ctx, connKey{}, nc.(*sock).c)
		},
	}
	web.SetKeepAlivesEnabled(false)
	return web
}

// upgrade makes an MQTT connection of an HTTP request.
func (l *listener) upgrade(w http.ResponseWriter, r *http.Request, o *Listener) {
	c := r.Context().Value(connKey{}).(*conn)
	client, code, fault := o.checkRequest(r, c.sock.peer())
	if fault != nil {
		l.s.stats.handshakes.Add(1)
		if wantsWebSocket(r.Header) {
			l.refuse(client, fault)
		}
		http.Error(w, fault.Reason, code)
		return
	}
	// The response names the sub-protocol [MQTT-6.0.0-4]. It offers no compression, and thus no bombs.
	nc, buffered, _, err := ws.HTTPUpgrader{Protocol: isSubprotocol}.Upgrade(r, w)
	if err != nil {
		l.s.stats.handshakes.Add(1)
		l.refuse(c.sock.peer(), &mqtt.Error{Reason: "WebSocket handshake failed", Facts: []any{"err", err}})
		if nc != nil { // otherwise package http still owns it
			_ = nc.Close()
		}
		return
	}
	early, _ := buffered.Peek(buffered.Reader.Buffered())
	c.stream = &wsStream{c: c, under: nc, client: client, early: bytes.Clone(early)}
	if !l.s.startConn(c) {
		_ = nc.Close()
	}
}

func isSubprotocol(name string) bool {
	return slices.Contains(subprotocols, strings.ToLower(strings.TrimSpace(name)))
}

// checkRequest returns the client's address. If the request gets no WebSocket, it also returns the
// HTTP status and the reason.
func (o *Listener) checkRequest(r *http.Request, peer netip.AddrPort) (client netip.AddrPort, code int, fault *mqtt.Error) {
	client, ok := o.Forwarders.Client(peer, r.Header)
	switch {
	case !ok:
		return client, http.StatusBadRequest, &mqtt.Error{
			Reason: "a trusted proxy sent a malformed X-Forwarded-For header", Facts: []any{"key", "forwardedForTrustedIPs"},
		}
	case !o.allows(r, peer.Addr()):
		return client, http.StatusForbidden, &mqtt.Error{
			Reason: "its web page is of an origin that is not allowed",
			Facts: []any{
				"origin", r.Header.Get("Origin"), "key", "allowedOrigins", "hint", "add the origin to allowedOrigins, or have all clients log in",
			},
		}
	case !offersMQTT(r.Header):
		return client, http.StatusBadRequest, &mqtt.Error{Reason: "the WebSocket sub-protocol mqtt must be asked for"}
	}
	return client, 0, nil
}

// offersMQTT reports whether the client named a sub-protocol that is spoken [MQTT-6.0.0-3].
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
