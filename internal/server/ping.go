package server

import (
	"encoding/base64"
	"net/http"
	"regexp"
	"slices"

	"github.com/gobwas/ws"
)

// HTTP proxies close a WebSocket that has been idle for some time, which is 60 s in nginx and in
// AWS's load balancers. The most common MQTT keep-alive is just too long for that, so the server
// sends a ping frame first. Pongs never reach the session, and so do not count for the keep-alive.

// wantsPings reports whether a connection that is being upgraded should get pings. They cost a
// device power and data, so a client that has evidently come without a proxy gets none. A proxy
// need not add a header, but then it is usually on the same machine or private network.
func (c *conn) wantsPings(h http.Header) bool {
	peer := c.sock.addr.Addr()
	isPublic := peer.IsGlobalUnicast() && !peer.IsPrivate()
	isForwarded := c.sock.proxied != nil ||
		slices.ContainsFunc([]string{"X-Forwarded-For", "X-Forwarded-Proto", "X-Real-Ip", "Forwarded", "Via"},
			func(name string) bool { return h.Get(name) != "" })
	return c.s.opts.WebSocketPing > 0 && (isForwarded || !isPublic) && !isPahoJava(h)
}

// pahoJavaKey matches the first 16 characters of a UUID.
var pahoJavaKey = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]$`)

// isPahoJava recognizes Eclipse Paho for Java and Android, which closes the connection when it
// receives a ping (as of 1.2.5). It sends no User-Agent, but its handshake key is the text of a
// UUID instead of random bytes.
func isPahoJava(h http.Header) bool {
	key, err := base64.StdEncoding.DecodeString(h.Get("Sec-WebSocket-Key"))
	return err == nil && pahoJavaKey.Match(key)
}

// pingIfIdle makes the writer send a ping if both directions have been idle for
// Options.WebSocketPing. The scanner calls it, and must not write itself, because that may block.
func (c *conn) pingIfIdle(v *visit) {
	w, ok := c.stream.(*wsStream)
	if !ok || !w.pings {
		return
	}

	// Paho for Python writes its pong even into the middle of a frame, which corrupts an upload. A
	// client whose packets are waiting to be handled may be in the middle of one too.
	received := c.lastPacketAt.Load()
	if received == 0 || c.partialAt.Load() != 0 {
		return
	}

	idle := min(since(v.now, received), since(v.now, c.sock.wrote.Load()))
	if c.outputSince.Load() == 0 && !c.writeFailed.Load() && v.exceeds(idle, c.s.limits.ping-1) {
		w.pingDue.Store(true)
		c.wantWriter()
	}
}

// writeDuePing sends the ping that pingIfIdle has asked for, if any. Only the writer calls it.
func (c *conn) writeDuePing() error {
	if w, ok := c.stream.(*wsStream); ok && w.pingDue.Swap(false) {
		return w.writeFrame(ws.OpPing, nil)
	}
	return nil
}
