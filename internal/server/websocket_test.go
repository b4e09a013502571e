package server

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// dialWS opens a WebSocket, which is closed when the test ends. o may be nil.
func (h *harness) dialWS(url string, o *websocket.DialOptions) (*websocket.Conn, *http.Response, error) {
	h.t.Helper()
	if o == nil {
		o = &websocket.DialOptions{Subprotocols: []string{"mqtt"}}
	}
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	ws, resp, err := websocket.Dial(ctx, url, o)
	if err == nil {
		ws.SetReadLimit(-1)
		h.t.Cleanup(func() { _ = ws.CloseNow() })
	}
	return ws, resp, err
}

func (h *harness) mustDialWS() *websocket.Conn {
	h.t.Helper()
	ws, _, err := h.dialWS("ws://"+h.addr[WS]+"/mqtt", nil)
	if err != nil {
		h.t.Fatal(err)
	}
	return ws
}

func sendWS(t *testing.T, ws *websocket.Conn, kind websocket.MessageType, b []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := ws.Write(ctx, kind, b); err != nil {
		t.Fatalf("write: %v", err)
	}
}

// endWS reads until the connection is closed, and returns the server's close status and the bytes
// received.
func endWS(t *testing.T, ws *websocket.Conn) (status websocket.StatusCode, got []byte) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	for {
		kind, b, err := ws.Read(ctx)
		if errors.Is(err, context.DeadlineExceeded) {
			t.Fatal("the server did not close the connection")
		}
		if err != nil {
			return websocket.CloseStatus(err), got
		}
		if kind != websocket.MessageBinary {
			t.Errorf("got a message of type %v, want binary", kind)
		}
		got = append(got, b...)
	}
}

// TestWebSocketHandshake checks which requests are upgraded, and how the others are refused.
func TestWebSocketHandshake(t *testing.T) {
	mqttOnly := []string{"mqtt"}
	for _, c := range []struct {
		name    string
		path    string
		server  Listener
		offered []string
		origin  string
		status  int
	}{
		{"mqtt", "/mqtt", Listener{}, mqttOnly, "", 101},
		{"mqtt among others", "/mqtt", Listener{}, []string{"x", "mqtt"}, "", 101},
		{"no subprotocol", "/mqtt", Listener{}, nil, "", 400},
		{"MQTT 3.1", "/mqtt", Listener{}, []string{"mqttv3.1"}, "", 101},
		{"unsupported subprotocol", "/mqtt", Listener{}, []string{"chat"}, "", 400},
		{"no path", "", Listener{}, mqttOnly, "", 101},
		{"another path", "/ws", Listener{}, mqttOnly, "", 101},
		{"subpath with a query", "/mqtt/x?y=z", Listener{}, mqttOnly, "", 101},
		{"origin is this host", "/mqtt", Listener{}, mqttOnly, "same", 101},
		{"origin is another host", "/mqtt", Listener{}, mqttOnly, "https://evil.example", 403},
		{"origin has another port", "/mqtt", Listener{Origins: []string{"127.0.0.1:3000"}}, mqttOnly, "http://127.0.0.1:3001", 403},
		{"origin has an allowed port", "/mqtt", Listener{Origins: []string{"127.0.0.1:3000"}}, mqttOnly, "http://127.0.0.1:3000", 101},
		{"any port is allowed", "/mqtt", Listener{Origins: []string{"localhost", "::1"}}, mqttOnly, "http://[::1]:3000", 101},
		{
			"origin matches a wildcard", "/mqtt",
			Listener{Origins: []string{"x", "*.example.com"}},
			mqttOnly,
			"https://App.example.com:8443", 101,
		},
		{"origin only shares a suffix", "/mqtt", Listener{Origins: []string{"example.com"}}, mqttOnly, "https://evilexample.com", 403},
		{"allowed origin", "/mqtt", Listener{Origins: []string{"https://example.com/"}}, mqttOnly, "https://example.com", 101},
		{"origin has another scheme", "/mqtt", Listener{Origins: []string{"https://example.com"}}, mqttOnly, "http://example.com", 403},
		{"any origin is allowed", "/mqtt", Listener{Origins: []string{"*"}}, mqttOnly, "https://evil.example", 101},
		{"local file, any origin is allowed", "/mqtt", Listener{Origins: []string{"*"}}, mqttOnly, "null", 101},
		{"local file, explicitly allowed", "/mqtt", Listener{Origins: []string{"null"}}, mqttOnly, "null", 101},
		{"local file, not allowed", "/mqtt", Listener{Origins: []string{"localhost"}}, mqttOnly, "null", 403},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.server.Kind = WS
			log := &testutil.LogBuffer{}
			h := start(t, Options{Log: log.Logger()}, nil, c.server)
			o := &websocket.DialOptions{Subprotocols: c.offered, HTTPHeader: http.Header{}}
			if c.origin == "same" {
				c.origin = "http://" + h.addr[WS]
			}
			if c.origin != "" {
				o.HTTPHeader.Set("Origin", c.origin)
			}
			ws, resp, err := h.dialWS("ws://"+h.addr[WS]+c.path, o)
			if resp == nil || resp.StatusCode != c.status {
				t.Fatalf("response %v, error %v, want status %d", resp, err, c.status)
			}
			if c.status == http.StatusSwitchingProtocols && (ws.Subprotocol() == "" || !slices.Contains(c.offered, ws.Subprotocol())) {
				t.Errorf("the subprotocol is %q", ws.Subprotocol())
			}
			if c.status != http.StatusSwitchingProtocols {
				testutil.Eventually(t, "the connection is gone", func() bool { return h.Stats().Open == 0 })
				if why := map[int]string{
					400: "must request the WebSocket subprotocol mqtt", 403: "origin=" + c.origin + " key=allowedOrigins",
				}[c.status]; !strings.Contains(log.String(), why) {
					t.Errorf("the log does not contain %q:\n%s", why, log)
				}
			}
		})
	}
}

// Firmware with its own WebSocket code may send a key that does not encode 16 bytes, as RFC 6455
// demands. Version 1.6 of gobwas/ws refuses such keys, which would lock those devices out.
func TestWebSocketAcceptsMalformedKeys(t *testing.T) {
	h := start(t, Options{}, nil, Listener{Kind: WS})
	for _, key := range []string{"abcdefghijklmnopqrstuvwx", "url-safe_base64-key_AA=="} {
		if _, status := h.upgradeRaw(t, key); status != http.StatusSwitchingProtocols {
			t.Errorf("the key %q got the status %d", key, status)
		}
	}
}

// Packets may span frames, share a frame, be split over the fragments of a message, and be
// interleaved with empty frames.
func TestWebSocketFraming(t *testing.T) {
	h := start(t, Options{}, nil, Listener{Kind: WS})
	b, want := stream()
	for _, size := range []int{1, 2, 3, 7, 100, len(b)} {
		ws := h.mustDialWS()
		for piece := range slices.Chunk(b, size) {
			sendWS(t, ws, websocket.MessageBinary, piece)
			if size > 2 {
				sendWS(t, ws, websocket.MessageBinary, nil)
			}
		}
		r := h.next()
		testutil.Eventually(t, "all packets", func() bool { return slices.Equal(r.got(), want) })
	}
	ws := h.mustDialWS()
	w, err := ws.Writer(context.Background(), websocket.MessageBinary)
	if err != nil {
		t.Fatal(err)
	}
	for piece := range slices.Chunk(b, 5) { // Each piece is a fragment of the same message.
		send(t, w, piece)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	r := h.next()
	testutil.Eventually(t, "all packets", func() bool { return slices.Equal(r.got(), want) })
}

// Messages that are larger than any buffer, and than the usual limit of WebSocket libraries, work
// in both directions.
func TestWebSocketLarge(t *testing.T) {
	h := start(t, Options{}, nil, Listener{Kind: WS})
	ws := h.mustDialWS()
	body := bytes.Repeat([]byte("x"), 900_000)
	sendWS(t, ws, websocket.MessageBinary, slices.Concat(connect, frame(mqtt.PUBLISH, 0, body), pingreq))
	r := h.next()
	testutil.Eventually(t, "all packets", func() bool { return len(r.got()) == 3 })
	if got := r.got()[1]; got != "PUBLISH0:"+string(body) {
		t.Errorf("%d bytes arrived", len(got))
	}
	header, payload := numbered(1, 2, 500_000)
	r.conn.SendPublish(header, payload)
	r.conn.Close()
	status, got := endWS(t, ws)
	if status != websocket.StatusNormalClosure {
		t.Errorf("closed with %v", status)
	}
	if want := slices.Concat(connack, pingresp, header, payload); !bytes.Equal(got, want) {
		t.Errorf("read %d bytes, want %d", len(got), len(want))
	}
}

// A frame that is not binary ends the connection [MQTT-6.0.0-1].
func TestWebSocketText(t *testing.T) {
	h := start(t, Options{}, nil, Listener{Kind: WS})
	ws := h.mustDialWS()
	sendWS(t, ws, websocket.MessageText, connect)
	if status, _ := endWS(t, ws); status != websocket.StatusUnsupportedData {
		t.Errorf("closed with %v", status)
	}
	r := h.next()
	if reason := r.waitClosed(); reason != errTextFrame.Error() {
		t.Errorf("reason is %q", reason)
	}
	if len(r.got()) != 0 {
		t.Errorf("handled %q", r.got())
	}
}

// TestWebSocketEnds covers the ways in which a WebSocket connection can end: the client closes it,
// stays silent or stops reading, or the server is full.
func TestWebSocketEnds(t *testing.T) {
	t.Run("client closes", func(t *testing.T) {
		h := start(t, Options{}, nil, Listener{Kind: WS})
		ws := h.mustDialWS()
		if err := ws.Close(websocket.StatusNormalClosure, ""); err != nil {
			t.Fatal(err)
		}
		if reason := h.next().waitClosed(); !strings.HasPrefix(reason, "closed by the client") {
			t.Errorf("reason is %q", reason)
		}
	})
	t.Run("keep-alive", func(t *testing.T) {
		h := start(t, Options{}, func(r *recorder) { r.keepAlive = 100 * time.Millisecond }, Listener{Kind: WS})
		ws := h.mustDialWS()
		sendWS(t, ws, websocket.MessageBinary, connect)
		if status, got := endWS(t, ws); status != websocket.StatusNormalClosure || string(got) != string(connack)+"late" {
			t.Errorf("closed with %v after %q", status, got)
		}
		h.next().waitClosed()
	})
	t.Run("client does not read", func(t *testing.T) {
		h := start(t, Options{WriteTimeout: 300 * time.Millisecond}, nil, Listener{Kind: WS})
		ws := h.mustDialWS()
		sendWS(t, ws, websocket.MessageBinary, connect)
		r := h.next()
		testutil.Eventually(t, "the connection is accepted", r.connected.Load)
		saturate(t, h, r)
		if reason := r.waitClosed(); !strings.Contains(reason, "is not reading") {
			t.Errorf("reason is %q", reason)
		}
	})
	t.Run("client does not answer the close", func(t *testing.T) {
		h := start(t, Options{}, nil, Listener{Kind: WS})
		h.mustDialWS()
		r := h.next()
		r.conn.Close()
		r.waitClosed()
		testutil.Eventually(t, "the connection is gone", func() bool { return h.Stats().Open == 0 })
	})
	// The session is notified first, so that a takeover does not have to wait for a client that has
	// gone away.
	t.Run("client answers the close late", func(t *testing.T) {
		h := start(t, Options{Linger: time.Hour}, nil, Listener{Kind: WS})
		ws := h.mustDialWS()
		sendWS(t, ws, websocket.MessageBinary, connect)
		r := h.next()
		testutil.Eventually(t, "the connection is accepted", r.connected.Load)
		r.conn.Close()
		r.waitClosed()
		if h.Stats().Open != 1 {
			t.Error("the session was notified only after the close handshake had ended")
		}
		if status, got := endWS(t, ws); status != websocket.StatusNormalClosure || !bytes.Equal(got, connack) {
			t.Errorf("closed with %v after %x", status, got)
		}
		testutil.Eventually(t, "the connection is gone", func() bool { return h.Stats().Open == 0 })
	})
	t.Run("connection limit", func(t *testing.T) {
		h := start(t, Options{MaxConn: 1}, nil, Listener{Kind: WS})
		h.mustDialWS()
		ws := h.mustDialWS()
		sendWS(t, ws, websocket.MessageBinary, connectV5)
		if _, got := endWS(t, ws); len(got) > 0 {
			t.Errorf("got response %x", got)
		}
	})
}

// TestWSS covers WebSocket over TLS with a client certificate.
func TestWSS(t *testing.T) {
	ours := newAuthority(t)
	h := start(t, Options{}, nil, Listener{Kind: WSS, TLS: ours.files(TLSFiles{ClientAuth: "require", CA: ours.file})})
	dial := func(c *tls.Config) (*websocket.Conn, error) {
		transport := &http.Transport{TLSClientConfig: c}
		t.Cleanup(transport.CloseIdleConnections)
		ws, _, err := h.dialWS("wss://"+h.addr[WSS]+"/mqtt", &websocket.DialOptions{
			HTTPClient: &http.Client{Transport: transport}, Subprotocols: []string{"mqtt"},
		})
		return ws, err
	}
	if _, err := dial(ours.client(nil, 0)); err == nil {
		t.Error("connected without a certificate")
	}
	ws, err := dial(ours.client(ours, 0))
	if err != nil {
		t.Fatal(err)
	}
	sendWS(t, ws, websocket.MessageBinary, slices.Concat(connect, pingreq, disconnect))
	if _, got := endWS(t, ws); !bytes.Equal(got, slices.Concat(connack, pingresp)) {
		t.Errorf("read %x", got)
	}
	r := h.next()
	r.waitClosed()
	if r.peer.Listener != "wss" || r.peer.TLS == nil || len(r.peer.TLS.PeerCertificates) != 1 {
		t.Errorf("peer is %+v", r.peer)
	}
}

// A connection is closed if its input is not HTTP, or if its request header is too large.
func TestWebSocketGarbage(t *testing.T) {
	h := start(t, Options{}, nil, Listener{Kind: WS})
	h.addr[TCP] = h.addr[WS]
	for _, sent := range [][]byte{connect, []byte("GET /mqtt HTTP/1.1\r\nX: " + strings.Repeat("x", 20_000) + "\r\n\r\n")} {
		c := h.dial()
		go func() { _, _ = c.Write(append(sent, "\r\n\r\n"...)) }()
		_, _ = io.Copy(io.Discard, c)
	}
	testutil.Eventually(t, "both connections are closed", func() bool { return h.Stats().Open == 0 })
}

// dialThrough opens a WebSocket over the connection that dial returns.
func dialThrough(t *testing.T, url string, dial func() net.Conn, c *tls.Config) *websocket.Conn {
	t.Helper()
	transport := &http.Transport{
		TLSClientConfig: c, DialContext: func(context.Context, string, string) (net.Conn, error) { return dial(), nil },
	}
	t.Cleanup(transport.CloseIdleConnections)
	ws, resp, err := websocket.Dial(t.Context(), url,
		&websocket.DialOptions{HTTPClient: &http.Client{Transport: transport}, Subprotocols: []string{"mqtt"}})
	if err != nil {
		t.Fatal(err)
	}
	if resp.Body != nil {
		_ = resp.Body.Close()
	}
	t.Cleanup(func() { _ = ws.CloseNow() })
	return ws
}
