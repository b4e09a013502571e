package server

import (
	"bufio"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/gobwas/ws"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// rawWebSocket is a client that sees control frames.
type rawWebSocket struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

// upgradeRaw requests a WebSocket with the given handshake key, and returns the HTTP status.
func (h *harness) upgradeRaw(t *testing.T, key string) (*rawWebSocket, int) {
	nc, err := net.Dial("tcp", h.addr[WS])
	testutil.Must(t, err)
	t.Cleanup(func() { _ = nc.Close() })
	testutil.Must(t, nc.SetDeadline(time.Now().Add(testutil.Timeout)))
	c := &rawWebSocket{t, nc, bufio.NewReader(nc)}
	send(t, c, []byte("GET /mqtt HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: upgrade\r\nSec-WebSocket-Version: 13\r\n"+
		"Sec-WebSocket-Key: "+key+"\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n"))
	resp, err := http.ReadResponse(c.in, nil)
	testutil.Must(t, err)
	testutil.Must(t, resp.Body.Close())
	return c, resp.StatusCode
}

// connectRaw opens a WebSocket, and sends CONNECT.
func (h *harness) connectRaw(t *testing.T) *rawWebSocket {
	c, _ := h.upgradeRaw(t, "AAAAAAAAAAAAAAAAAAAAAA==")
	testutil.Must(t, ws.WriteFrame(c, ws.MaskFrame(ws.NewBinaryFrame(connect))))
	return c
}

func (c *rawWebSocket) next() ws.OpCode {
	c.t.Helper()
	header, err := ws.ReadHeader(c.in)
	testutil.Must(c.t, err)
	_, err = c.in.Discard(int(header.Length))
	testutil.Must(c.t, err)
	return header.OpCode
}

// Pings continue whether the client answers correctly, without a mask, or not at all.
func TestIdleWebSocketIsPinged(t *testing.T) {
	for _, noLoops := range []bool{false, true} {
		t.Run(fmt.Sprint("noLoops=", noLoops), func(t *testing.T) {
			h := start(t, Options{WebSocketPing: 20 * time.Millisecond, NoLoops: noLoops}, nil, Listener{Kind: WS})
			c := h.connectRaw(t)
			for _, pong := range []string{"\x8a\x80mask", "\x8a\x00", "", "", ""} {
				for op := c.next(); op != ws.OpPing; op = c.next() {
					if op != ws.OpBinary { // CONNACK
						t.Fatalf("got a frame of type %v", op)
					}
				}
				send(t, c, []byte(pong))
			}

			testutil.Must(t, c.Conn.(*net.TCPConn).CloseWrite()) // as a proxy does
			_, _ = io.Copy(io.Discard, c)
			r := h.next()
			if reason := r.waitClosed(); reason != noCloseFrame || len(r.got()) != 1 {
				t.Errorf("closed with %q after the packets %q", reason, r.got())
			}
		})
	}
}

// A browser answers pings even if its page has stopped.
func TestPongsDoNotExtendKeepAlive(t *testing.T) {
	h := start(t, Options{WebSocketPing: 10 * time.Millisecond}, func(r *recorder) { r.keepAlive = 200 * time.Millisecond },
		Listener{Kind: WS})
	c := h.connectRaw(t)
	for op := c.next(); op != ws.OpClose; op = c.next() {
		_ = ws.WriteFrame(c, ws.MaskFrame(ws.NewPongFrame(nil))) // the server may have closed
	}
	if r := h.next(); r.waitClosed() != "keep-alive expired" {
		t.Error("the keep-alive did not expire")
	}
}

func TestPingIsDueOnlyAfterSilence(t *testing.T) {
	const now, interval = 100, 10
	const idle = now - interval
	for name, tt := range map[string]struct {
		wrote, received, partial uint32
		want                     bool
	}{
		"both directions idle": {wrote: idle, received: idle, want: true},
		"just written":         {wrote: now, received: idle},
		"recent output":        {wrote: idle + 1, received: idle},
		"recent input":         {wrote: idle, received: idle + 1},
		"within a packet":      {wrote: idle, received: idle, partial: idle},
		"throttled":            {wrote: idle},
	} {
		w := &wsStream{pings: true}
		// With writerBusy, the connection starts no writer, which would need a socket.
		c := &conn{s: &Server{limits: limits{ping: interval}}, stream: w, writer: writerBusy}
		c.sock.wrote.Store(tt.wrote)
		c.lastPacketAt.set(c, tt.received)
		c.partialAt.set(c, tt.partial)
		c.pingIfIdle(&visit{now: now})
		if w.pingDue.Load() != tt.want {
			t.Errorf("%s: a ping is due: %t", name, !tt.want)
		}
	}
}

func TestWhoGetsPings(t *testing.T) {
	const key = "Sec-WebSocket-Key"
	pahoJava := base64.StdEncoding.EncodeToString([]byte("3f2504e0-4f89-41"))
	for _, tt := range []struct {
		peer, header, value string
		balancer, off, want bool
	}{
		{peer: "127.0.0.1", want: true},
		{peer: "172.17.0.2", want: true},
		{peer: "fd00::2", want: true},
		{peer: "127.0.0.1", off: true},
		{peer: "192.0.2.1"},
		{peer: "2001:db8::1"},
		{peer: "192.0.2.1", balancer: true, want: true},
		{peer: "192.0.2.1", header: "X-Forwarded-For", value: "192.0.2.2", want: true},
		{peer: "2001:db8::1", header: "X-Real-IP", value: "192.0.2.2", want: true},
		{peer: "127.0.0.1", header: key, value: "dGhlIHNhbXBsZSBub25jZQ==", want: true},
		{peer: "127.0.0.1", header: key, value: pahoJava},
	} {
		c, header := &conn{s: &Server{}}, http.Header{}
		c.sock.addr = netip.AddrPortFrom(netip.MustParseAddr(tt.peer), 1)
		header.Set(tt.header, tt.value)
		if !tt.off {
			c.s.opts.WebSocketPing = time.Minute
		}
		if tt.balancer {
			c.sock.proxied = &proxied{}
		}
		if c.wantsPings(header) != tt.want {
			t.Errorf("wrong result for %+v", tt)
		}
	}
}
