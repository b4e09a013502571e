package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/mqtt"
)

const headerBytes = 8 << 10

// subprotocols are what clients may ask for [MQTT-6.0.0-3]; those of MQTT 3.1 have a name of their own.
var subprotocols = []string{"mqtt", "mqttv3.1"}

var errTextFrame = errors.New("a WebSocket frame that is not binary")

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
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{ // answers with the sub-protocol [MQTT-6.0.0-4]
		Subprotocols:       subprotocols,
		InsecureSkipVerify: true, // checkRequest has looked at the origin
	}) // no compression: no bombs
	if err != nil {
		l.s.stats.handshakes.Add(1)
		l.refuse(c.sock.peer(), &mqtt.Error{Reason: "WebSocket handshake failed", Facts: []any{"err", err}})
		return
	}
	ws.SetReadLimit(-1) // a message has no meaning in MQTT; packets are limited
	c.stream = &wsStream{Conn: ws, c: c, tls: r.TLS, client: client}
	if !l.s.startConn(c) {
		_ = ws.CloseNow()
	}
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
			if slices.Contains(subprotocols, strings.ToLower(strings.TrimSpace(name))) {
				return true
			}
		}
	}
	return false
}

// wsStream is the bytes in the binary frames of a WebSocket, as if there were no frames [MQTT-6.0.0-2].
type wsStream struct {
	*websocket.Conn
	c       *conn
	tls     *tls.ConnectionState
	client  netip.AddrPort // from X-Forwarded-For, or the peer of the socket
	message io.Reader      // of the message that is being read; nil between messages
}

// Read reads from one message, waiting for it; not at the same time on two goroutines.
func (w *wsStream) Read(b []byte) (int, error) {
	for {
		if w.message == nil {
			kind, message, err := w.Reader(context.Background())
			if err != nil {
				return 0, err
			}
			if kind != websocket.MessageBinary { // [MQTT-6.0.0-1]
				w.goodbye(websocket.StatusUnsupportedData)
				return 0, errTextFrame
			}
			w.message = message
		}
		n, err := w.message.Read(b)
		if errors.Is(err, io.EOF) {
			w.message, err = nil, nil
		}
		if n > 0 || err != nil {
			return n, err
		}
	}
}

// goodbye closes, and gives the client a bounded time to answer.
func (w *wsStream) goodbye(status websocket.StatusCode) {
	_ = w.c.sock.SetReadDeadline(time.Now().Add(w.c.s.opts.Linger))
	_ = w.Close(status, "")
}

// Write writes b as one binary message.
func (w *wsStream) Write(b []byte) (int, error) {
	if err := w.Conn.Write(context.Background(), websocket.MessageBinary, b); err != nil {
		return 0, err
	}
	return len(b), nil
}
