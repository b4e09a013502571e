package server

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// lines is a log that a test reads.
type lines struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.buf.String()
}

func (l *lines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// honest is a connection whose alerts go out as OpenSSL sends them in TLS 1.3 when it rejects the server's certificate: without encryption.
type honest struct {
	net.Conn
	alert byte
	sent  int
}

func (h *honest) Write(b []byte) (int, error) {
	if h.sent++; h.sent == 1 { // ClientHello
		return h.Conn.Write(b)
	}
	_, err := h.Conn.Write([]byte{21, 3, 3, 0, 2, 2, h.alert})
	return len(b), err
}

// Why a TLS handshake failed is said in words, with the address; who only looks whether the port is open is no failure.
func TestHandshakeFaults(t *testing.T) {
	ours, others := newAuthority(t), newAuthority(t)
	old := ours.template("old")
	old.NotBefore, old.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	key, der := ours.sign(old, ours.cert, ours.key)
	expired := ours.client(nil, 0)
	expired.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, nil
	}
	handshake := func(c *tls.Config) func(net.Conn) {
		c.ServerName = "127.0.0.1"
		return func(nc net.Conn) {
			t := tls.Client(nc, c)
			_ = t.Handshake()
			_, _ = io.ReadAll(t) // the answer to its certificate
		}
	}
	alert := func(code byte) func(net.Conn) {
		return func(nc net.Conn) { handshake(others.client(nil, 0))(&honest{Conn: nc, alert: code}) }
	}
	say := func(s string) func(net.Conn) {
		return func(nc net.Conn) { _, _ = io.WriteString(nc, s); _, _ = io.ReadAll(nc) }
	}
	for _, c := range []struct {
		name   string
		kind   Kind
		client func(net.Conn)
		want   string
	}{
		{"untrusted", TLS, handshake(others.client(nil, 0)), distrusts},
		{"untrusted, 1.2", TLS, handshake(others.client(nil, tls.VersionTLS12)), distrusts},
		{"untrusted, OpenSSL", TLS, alert(48), distrusts},
		{"expired, OpenSSL", TLS, alert(45), "it says that the certificate of this server has expired"},
		{"untrusted, WSS", WSS, handshake(others.client(nil, 0)), distrusts},
		{"too old", TLS, handshake(ours.client(nil, tls.VersionTLS11)), "its version of TLS is too old"},
		{"no certificate", TLS, handshake(ours.client(nil, 0)), "it shows no certificate"},
		{"a stranger's certificate", TLS, handshake(ours.client(others, 0)), "its certificate is of no authority in sslCaCertFile"},
		{"an expired certificate", TLS, handshake(expired), "its certificate has expired, or is not valid yet"},
		{"MQTT at TLS", TLS, say(string(connect)), "it speaks MQTT without TLS on a port with TLS"},
		{"MQTT at WSS", WSS, say(string(connect)), "it does not speak TLS on a port with TLS"},
		{"HTTP at WSS", WSS, say("GET /mqtt HTTP/1.1\r\n\r\n"), "it speaks HTTP without TLS on a port with TLS"},
		{"TLS at TCP", TCP, handshake(ours.client(nil, 0)), "it speaks TLS on a port without TLS"},
		{"TLS at WS", WS, handshake(ours.client(nil, 0)), "it speaks TLS on a port without TLS"},
		{"MQTT at WS", WS, say(string(connect)), "it speaks MQTT without WebSocket on a port of WebSocket"},
		{"HTTP at TCP", TCP, say("GET / HTTP/1.1\r\n\r\n"), "it speaks HTTP on a port of MQTT"},
		{"PROXY", TCP, say("PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n"), "it begins with a PROXY header"},
		{"a look at the port", TLS, func(net.Conn) {}, ""},
		{"a look at the port, WSS", WSS, func(net.Conn) {}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := &lines{}
			h := start(t, Options{Log: log.logger()}, nil, Listener{Kind: c.kind, TLS: ours.files(TLSFiles{ClientAuth: "require", CA: ours.file})})
			nc, err := net.Dial("tcp", h.addr[c.kind])
			if err != nil {
				t.Fatal(err)
			}
			_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
			c.client(nc)
			_ = nc.Close()
			if c.want == "" {
				testutil.Eventually(t, "its end", func() bool { return h.Stats().Accepted == 1 && h.Stats().Open == 0 })
				h.stop()
				if strings.Contains(log.String(), "WARN") {
					t.Errorf("the log has\n%s", log)
				}
				return
			}
			if c.kind == TCP { // the session says it, as all that Client.Bad is told
				r := h.next()
				r.waitClosed()
				if bad := r.failures(); len(bad) != 1 || bad[0].Error() != c.want {
					t.Errorf("Bad was called with %q", bad)
				}
				return
			}
			testutil.Eventually(t, "a line", func() bool { return strings.Contains(log.String(), "level=WARN") })
			if got := log.String(); strings.Count(got, "level=WARN") != 1 ||
				!strings.Contains(got, fmt.Sprintf("msg=\"client refused\" reason=%q address=%s listener=%s", c.want, nc.LocalAddr(), c.kind)) {
				t.Errorf("the log has\n%swant %s", got, c.want)
			}
		})
	}
}

// What the server ends of itself, the client's session is told, which knows whose it is.
func TestCutOff(t *testing.T) {
	log := &lines{}
	h := start(t, Options{Log: log.logger(), PacketTimeout: 100 * time.Millisecond, MaxConn: 1, Courtesy: 1}, nil)
	c, r := h.connect()
	h.dial()
	testutil.Eventually(t, "a line", func() bool { return strings.Contains(log.String(), `reason="there are too many connections"`) })
	if !strings.Contains(log.String(), "limit=1 key=maxConn") {
		t.Errorf("the log has\n%s", log)
	}
	send(t, c, []byte{0x30, 5, 'x'})
	r.waitClosed()
	if len(r.cutOff) != 1 || r.cutOff[0] != "a packet did not arrive whole" {
		t.Errorf("told %q", r.cutOff)
	}
}

// A packet that is too large is named with its size, the limit and the key.
func TestTooLargeIsExplained(t *testing.T) {
	h := start(t, Options{}, func(r *recorder) { r.maxPacket = 100 })
	c, r := h.connect()
	send(t, c, []byte{0x30, 0x80, 0x01})
	r.waitClosed()
	var e *mqtt.Error
	if !errors.As(r.failures()[0], &e) || fmt.Sprint(e.Facts) != "[size 131 limit 100 key maxPacketSizeInByte]" {
		t.Errorf("%+v", e)
	}
}

// A renewed certificate is what the next client sees, at each kind of listener, and so are the authorities of clients' certificates. Open connections go on.
func TestRenewedCertificate(t *testing.T) {
	ours, next := newAuthority(t), newAuthority(t)
	id := NewIdentity(ours.files(TLSFiles{}))
	h := start(t, Options{}, nil, Listener{Kind: TLS, TLS: id.Config()}, Listener{Kind: WSS, TLS: id.Config()})
	open, err := tls.Dial("tcp", h.addr[TLS], ours.client(nil, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer open.Close()
	if cert, cas := id.Renew(next.files(TLSFiles{ClientAuth: "require", CA: next.file})); !cert || !cas {
		t.Errorf("changed: certificate %v, authorities %v", cert, cas)
	}
	if cert, cas := id.Renew(id.now.Load()); cert || cas {
		t.Error("the same is something new")
	}
	send(t, open, connect)
	expect(t, open, connack)
	for _, kind := range []Kind{TLS, WSS} {
		if c, err := tls.Dial("tcp", h.addr[kind], ours.client(nil, 0)); err == nil {
			_ = c.Close()
			t.Errorf("%s: the old certificate is still there", kind)
		}
		c, err := tls.Dial("tcp", h.addr[kind], next.client(next, 0))
		if err != nil {
			t.Errorf("%s: %v", kind, err)
			continue
		}
		if kind == TLS {
			send(t, c, connect)
			expect(t, c, connack)
		}
		_ = c.Close()
	}
}
