package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestMain(m *testing.M) {
	if addr := os.Getenv(idleAddr); addr != "" {
		if err := idleClients(addr, os.Getenv(idleCount)); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	goleak.VerifyTestMain(m)
}

// recorder is a Client that records the server's calls, and checks that they come in a valid order.
type recorder struct {
	t      testing.TB
	conn   session.Conn
	peer   session.Peer
	packet func(r *recorder, h mqtt.Header, body []byte) bool // if set, replaces answer

	maxPacket int
	keepAlive time.Duration
	connected atomic.Bool
	inPacket  atomic.Bool
	drained   atomic.Int64
	expired   atomic.Int64
	quiet     atomic.Int64
	discarded atomic.Int64
	truncated atomic.Bool
	ended     atomic.Bool
	noRecord  atomic.Bool // respond to packets without recording them
	closed    chan string
	room      chan struct{} // if set, receives a value for each call to Drained

	mu          sync.Mutex
	packets     []string
	bad         []error
	disconnects []string
}

// answer is the default packet handler of a recorder.
func (r *recorder) answer(h mqtt.Header) bool {
	switch h.Type {
	case mqtt.CONNECT:
		r.connected.Store(true)
		r.conn.Send(connack)
	case mqtt.PINGREQ:
		r.conn.Send(pingresp)
	case mqtt.DISCONNECT:
		return false
	}
	return true
}

func (r *recorder) BeginBatch() {}
func (r *recorder) EndBatch()   {}

func (r *recorder) Packet(h mqtt.Header, body []byte) bool {
	if r.inPacket.Swap(true) {
		r.t.Error("Packet was called while another Packet call was running")
	}
	defer r.inPacket.Store(false)
	r.checkNotClosed("Packet")
	if r.noRecord.Load() {
		return r.answer(h)
	}
	r.mu.Lock()
	r.packets = append(r.packets, fmt.Sprintf("%s%x:%s", h.Type, h.Flags, body))
	r.mu.Unlock()
	if r.packet != nil {
		return r.packet(r, h, body)
	}
	return r.answer(h)
}

func (r *recorder) InvalidPacket(err error) {
	r.checkNotClosed("InvalidPacket")
	r.mu.Lock()
	r.bad = append(r.bad, err)
	r.mu.Unlock()
	r.conn.Send([]byte("bad!"))
}

func (r *recorder) MaxPacket() int {
	if !r.connected.Load() {
		return min(r.maxPacket, 16<<10)
	}
	return r.maxPacket
}
func (r *recorder) Connected() bool          { return r.connected.Load() }
func (r *recorder) ExpectsMore() bool        { return true }
func (r *recorder) KeepAlive() time.Duration { return r.keepAlive }

func (r *recorder) Drained() {
	r.checkNotClosed("Drained")
	r.drained.Add(1)
	if r.room != nil {
		r.room <- struct{}{}
	}
}

func (r *recorder) InputEnded() bool { return false }

func (r *recorder) Quiet() {
	r.checkNotClosed("Quiet")
	r.quiet.Add(1)
}

func (r *recorder) Disconnecting(e *mqtt.Error) {
	r.checkNotClosed("Disconnecting")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.disconnects = append(r.disconnects, e.Reason)
}

func (r *recorder) Discarded(publishes int, truncated bool) {
	r.checkNotClosed("Discarded")
	r.discarded.Add(int64(publishes))
	r.truncated.Store(truncated)
}

func (r *recorder) KeepAliveExpired() {
	r.checkNotClosed("KeepAliveExpired")
	r.expired.Add(1)
	r.conn.Send([]byte("late"))
}

func (r *recorder) Closed(reason string) {
	if r.ended.Swap(true) {
		r.t.Error("Closed called twice")
	}
	if r.inPacket.Load() {
		r.t.Error("Closed was called while Packet was running")
	}
	r.closed <- reason
}

func (r *recorder) checkNotClosed(method string) {
	if r.ended.Load() {
		r.t.Errorf("%s called after Closed", method)
	}
}

// got returns the packets received so far.
func (r *recorder) got() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]string(nil), r.packets...)
}

func (r *recorder) failures() []error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return append([]error(nil), r.bad...)
}

// waitClosed waits for Closed to be called, and returns its reason.
func (r *recorder) waitClosed() string {
	r.t.Helper()
	select {
	case reason := <-r.closed:
		return reason
	case <-time.After(testutil.Timeout):
		r.t.Fatal("the connection was not closed")
		return ""
	}
}

// harness is a server whose clients are recorders.
type harness struct {
	*Server
	t    testing.TB
	addr map[Kind]string

	mu       sync.Mutex
	made     []*recorder
	accepted chan *recorder
	prepare  func(*recorder) // called before a recorder is used
}

func (h *harness) Accept(conn session.Conn, peer session.Peer) Client {
	r := &recorder{t: h.t, conn: conn, peer: peer, maxPacket: 1 << 20, closed: make(chan string, 1)}
	if h.prepare != nil {
		h.prepare(r)
	}
	h.mu.Lock()
	h.made = append(h.made, r)
	h.mu.Unlock()
	h.accepted <- r
	return r
}

// next waits for the next connection, and returns its recorder.
func (h *harness) next() *recorder {
	h.t.Helper()
	select {
	case r := <-h.accepted:
		// Until Accept has returned, the server considers the handshake unfinished.
		testutil.Eventually(h.t, "the connection is open", r.conn.(*conn).opened.Load)
		return r
	case <-time.After(testutil.Timeout):
		h.t.Fatal("no connection was accepted")
		return nil
	}
}

// start starts a server with the given listeners, or with one TCP listener if there are none. The
// server is shut down when the test ends.
func start(t testing.TB, o Options, prepare func(*recorder), listeners ...Listener) *harness {
	t.Helper()
	h := &harness{t: t, accepted: make(chan *recorder, 20_000), prepare: prepare, addr: map[Kind]string{}}
	o.Handler = h
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Linger == 0 {
		o.Linger = 200 * time.Millisecond
	}
	if o.tick == 0 {
		o.tick = 10 * time.Millisecond
	}
	var err error
	h.Server, err = New(o)
	if err != nil {
		t.Fatal(err)
	}
	if listeners == nil {
		listeners = []Listener{{Kind: TCP}}
	}
	for _, l := range listeners {
		l.Addr = "127.0.0.1:0"
		addr, err := h.Listen(context.Background(), l)
		if err != nil {
			t.Fatal(err)
		}
		h.addr[l.Kind] = addr.String()
	}
	if err := h.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.stop)
	return h
}

// stop shuts the server down, and checks that its connections have released all resources.
func (h *harness) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), testutil.Timeout)
	defer cancel()
	if err := h.Shutdown(ctx); err != nil {
		h.t.Error(err)
	}
	if s := h.Stats(); s.Open != 0 || s.Queued != 0 || s.Partial != 0 {
		h.t.Errorf("resources still in use after Shutdown: %+v", s)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.made {
		if !r.ended.Load() {
			h.t.Error("a client's Closed was not called")
		}
	}
}

// dial opens a plain TCP connection, which is closed when the test ends.
func (h *harness) dial() net.Conn {
	h.t.Helper()
	c, err := net.Dial("tcp", h.addr[TCP])
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = c.Close() })
	return c
}

// connect dials, sends a CONNECT and waits for the CONNACK.
func (h *harness) connect() (net.Conn, *recorder) {
	h.t.Helper()
	c := h.dial()
	send(h.t, c, connect)
	expect(h.t, c, connack)
	return c, h.next()
}

var (
	connect    = frame(mqtt.CONNECT, 0, []byte("\x00\x04MQTT\x04\x02\x00\x00\x00\x00"))
	connectV5  = frame(mqtt.CONNECT, 0, []byte("\x00\x04MQTT\x05\x02\x00\x00\x00\x00\x00"))
	connectV31 = frame(mqtt.CONNECT, 0, []byte("\x00\x06MQIsdp\x03\x02\x00\x00\x00\x01x"))
	connack    = []byte{0x20, 2, 0, 0}
	pingreq    = []byte{0xC0, 0}
	disconnect = []byte{0xE0, 0}
)

// frame returns a packet with the given type, flags and body.
func frame(t mqtt.Type, flags byte, body []byte) []byte {
	b := []byte{byte(t)<<4 | flags}
	n := len(body)
	for {
		digit := byte(n & 0x7F)
		n >>= 7
		if n == 0 {
			b = append(b, digit)
			break
		}
		b = append(b, digit|0x80)
	}
	return append(b, body...)
}

func send(t testing.TB, c io.Writer, b []byte) {
	t.Helper()
	if _, err := c.Write(b); err != nil {
		t.Fatalf("write: %v", err)
	}
}

// expect fails the test unless the next bytes from c equal want.
func expect(t testing.TB, c net.Conn, want []byte) {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
	got := make([]byte, len(want))
	if n, err := io.ReadFull(c, got); err != nil {
		t.Fatalf("read %x: %v", got[:n], err)
	}
	if string(got) != string(want) {
		t.Fatalf("read %x, want %x", got, want)
	}
}

// expectEnd reads until the server closes the connection, and returns the bytes received.
func expectEnd(t testing.TB, c net.Conn) []byte {
	t.Helper()
	_ = c.SetReadDeadline(time.Now().Add(testutil.Timeout))
	b, err := io.ReadAll(c)
	if ne := net.Error(nil); errors.As(err, &ne) && ne.Timeout() {
		t.Fatal("the server did not close the connection")
	}
	return b
}
