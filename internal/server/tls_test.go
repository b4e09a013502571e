package server

import (
	"crypto/tls"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// authority is a CA that signs certificates for one test.
type authority struct {
	*certtest.Cert
	t    *testing.T
	file string
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	ca := certtest.Root(t, "authority")
	file, _ := ca.Files()
	return &authority{ca, t, file}
}

// client returns a client configuration that trusts this CA. It presents a certificate signed by
// issuer, or none if issuer is nil.
func (a *authority) client(issuer *authority, version uint16, options ...certtest.Option) *tls.Config {
	a.t.Helper()
	c := &tls.Config{RootCAs: a.Pool(), MinVersion: tls.VersionTLS10, MaxVersion: version}
	if issuer != nil {
		cert := issuer.Issue("device", options...).Pair()[0]
		// A certificate in Config.Certificates would not be sent unless the server lists its CA.
		c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &cert, nil }
	}
	return c
}

// files returns a server configuration with a certificate issued by this CA.
func (a *authority) files(f TLSFiles) *tls.Config {
	a.t.Helper()
	f.Cert, f.Key = a.Issue("server").Files()
	c, err := f.Config()
	if err != nil {
		a.t.Fatal(err)
	}
	return c
}

// TestTLS checks which clients are admitted, depending on their TLS version and certificate.
func TestTLS(t *testing.T) {
	ours, others := newAuthority(t), newAuthority(t)
	for _, c := range []struct {
		name   string
		server TLSFiles
		client *tls.Config
		ok     bool
		certs  int // number of peer certificates that the session sees
	}{
		{"1.3", TLSFiles{}, ours.client(nil, tls.VersionTLS13), true, 0},
		{"1.2", TLSFiles{}, ours.client(nil, tls.VersionTLS12), true, 0},
		{"1.1 is too old", TLSFiles{}, ours.client(nil, tls.VersionTLS11), false, 0},
		{"1.2 is too old", TLSFiles{MinVersion: "1.3"}, ours.client(nil, tls.VersionTLS12), false, 0},
		{"none: no certificate is requested", TLSFiles{ClientAuth: "none"}, ours.client(ours, 0), true, 0},
		{"request: none given", TLSFiles{ClientAuth: "request", CA: ours.file}, ours.client(nil, 0), true, 0},
		{"request: ours", TLSFiles{ClientAuth: "request", CA: ours.file}, ours.client(ours, 0), true, 1},
		{"request: issued by another CA", TLSFiles{ClientAuth: "request", CA: ours.file}, ours.client(others, 0), false, 0},
		{"require: none given", TLSFiles{ClientAuth: "require", CA: ours.file}, ours.client(nil, 0), false, 0},
		{"require: none given, 1.2", TLSFiles{ClientAuth: "require", CA: ours.file}, ours.client(nil, tls.VersionTLS12), false, 0},
		{"require: ours", TLSFiles{ClientAuth: "require", CA: ours.file}, ours.client(ours, 0), true, 1},
		{"require: ours, 1.2", TLSFiles{ClientAuth: "require", CA: ours.file}, ours.client(ours, tls.VersionTLS12), true, 1},
		{"require: issued by another CA", TLSFiles{ClientAuth: "require", CA: ours.file}, ours.client(others, 0), false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := start(t, Options{}, nil, Listener{Kind: TLS, TLS: ours.files(c.server)})
			nc, err := tls.Dial("tcp", h.addr[TLS], c.client)
			if err == nil {
				defer nc.Close()
				_, err = nc.Write(connect)
				// In TLS 1.3, the client only learns at the first read that its certificate was
				// rejected.
				if err == nil {
					_ = nc.SetReadDeadline(time.Now().Add(testutil.Timeout))
					_, err = io.ReadFull(nc, make([]byte, len(connack)))
				}
			}
			if (err == nil) != c.ok {
				t.Fatalf("connecting: %v", err)
			}
			if !c.ok {
				testutil.Eventually(t, "the failed handshake is counted", func() bool { return h.Stats().Handshakes == 1 })
				return
			}
			if r := h.next(); r.peer.TLS == nil || len(r.peer.TLS.PeerCertificates) != c.certs || r.peer.Listener != "tls" {
				t.Errorf("peer is %+v", r.peer)
			}
		})
	}
}

// Listeners without TLS ignore the TLS configuration, so one configuration can be passed to all
// listeners.
func TestPlainListenersIgnoreTLSConfig(t *testing.T) {
	config := newAuthority(t).files(TLSFiles{})
	h := start(t, Options{}, nil, Listener{Kind: TCP, TLS: config}, Listener{Kind: WS, TLS: config})
	h.connect()
	h.mustDialWS()
}

// Packets over TLS are handled correctly whether they are split at every byte or arrive in bulk,
// and an idle connection releases its buffer.
func TestTLSFraming(t *testing.T) {
	ours := newAuthority(t)
	bothModes(t, func(t *testing.T, o Options) {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			t.Run(tls.VersionName(version), func(t *testing.T) {
				h := start(t, o, nil, Listener{Kind: TLS, TLS: ours.files(TLSFiles{})})
				c, err := tls.Dial("tcp", h.addr[TLS], ours.client(nil, version))
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				b, want := stream()
				for i := range b {
					send(t, c, b[i:i+1])
				}
				const times = 300
				var wanted []string
				for range times + 1 {
					wanted = append(wanted, want...)
				}
				go func() { _, _ = c.Write(slices.Repeat(b, times)) }()
				r := h.next()
				go func() { _, _ = io.Copy(io.Discard, c) }()
				testutil.Eventually(t, "all packets", func() bool { return len(r.got()) == len(wanted) })
				if !slices.Equal(r.got(), wanted) {
					t.Error("the handled packets differ from those that were sent")
				}
				if !o.NoLoops {
					testutil.Eventually(t, "the connection holds no buffer",
						func() bool { return h.Stats().Partial == 0 && countIdle(h) == 1 })
				}
				send(t, c, disconnect)
				if reason := r.waitClosed(); reason != "closed by the server" {
					t.Errorf("reason is %q", reason)
				}
			})
		}
	})
}

// TLS records that arrive one byte at a time are reassembled. crypto/tls retains an incomplete
// record while the connection is idle.
func TestTLSRecordsInPieces(t *testing.T) {
	ours := newAuthority(t)
	h := start(t, Options{}, nil, Listener{Kind: TLS, TLS: ours.files(TLSFiles{})})
	raw, err := net.Dial("tcp", h.addr[TLS])
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	config := ours.client(nil, 0)
	config.ServerName = "127.0.0.1"
	c := tls.Client(&byteWriter{Conn: raw}, config)
	for range 20 {
		send(t, c, connect)
		expect(t, c, connack)
	}
	send(t, c, append(frame(3, 0, make([]byte, 3000)), pingreq...))
	expect(t, c, pingresp)
	r := h.next()
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	if reason := r.waitClosed(); reason != "closed by the client" {
		t.Errorf("reason is %q", reason)
	}
}

// byteWriter writes one byte at a time.
type byteWriter struct{ net.Conn }

func (c *byteWriter) Write(b []byte) (int, error) {
	for i := range b {
		if _, err := c.Conn.Write(b[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

// Over TLS too, a slow client is reported as full, a client that reads nothing is disconnected, and
// Close writes all queued output first.
func TestTLSWriting(t *testing.T) {
	ours := newAuthority(t)
	h := start(t, Options{WriteTimeout: 500 * time.Millisecond, CloseTimeout: testutil.Timeout}, nil,
		Listener{Kind: TLS, TLS: ours.files(TLSFiles{})})
	dial := func() (*tls.Conn, *recorder) {
		c, err := tls.Dial("tcp", h.addr[TLS], ours.client(nil, 0))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		send(t, c, connect)
		expect(t, c, connack)
		return c, h.next()
	}
	c, r := dial()
	sent := fill(r)
	r.conn.Close()
	if got := expectEnd(t, c); len(got) != sent {
		t.Errorf("read %d bytes, %d were sent before Close", len(got), sent)
	}
	r.waitClosed()
	_, r = dial()
	saturate(t, h, r)
	if reason := r.waitClosed(); !strings.Contains(reason, "is not reading") {
		t.Errorf("reason is %q", reason)
	}
}

// A client that never finishes its handshake is disconnected, and does not prevent others from
// connecting.
func TestHandshakeTimeout(t *testing.T) {
	ours := newAuthority(t)
	h := start(t, Options{ConnectTimeout: time.Second}, nil,
		Listener{Kind: TLS, TLS: ours.files(TLSFiles{})}, Listener{Kind: WS}, Listener{Kind: WSS, TLS: ours.files(TLSFiles{})})
	for kind, begins := range map[Kind]string{
		TLS: "\x16\x03\x01\x01\x00\x01", // the start of a ClientHello
		WS:  "GET /mqtt HTTP/1.1\r\nHost: x\r\n",
		WSS: "\x16\x03\x01\x01\x00\x01",
	} {
		for _, sent := range []string{"", begins} {
			c, err := net.Dial("tcp", h.addr[kind])
			if err != nil {
				t.Fatal(err)
			}
			send(t, c, []byte(sent))
			defer func() { expectEnd(t, c); _ = c.Close() }()
		}
	}
	c, err := tls.Dial("tcp", h.addr[TLS], ours.client(nil, 0))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	send(t, c, connect)
	expect(t, c, connack)
}

func TestTLSFilesErrors(t *testing.T) {
	ours := newAuthority(t)
	cert, key := ours.Issue("server").Files()
	_, otherKey := ours.Issue("other").Files()
	missing := filepath.Join(t.TempDir(), "missing.pem")
	for _, c := range []struct {
		files TLSFiles
		want  string
	}{
		{TLSFiles{Cert: missing, Key: key}, missing},
		{TLSFiles{Cert: cert, Key: otherKey}, "does not match"},
		{TLSFiles{Cert: cert, Key: key, MinVersion: "1.1"}, `"1.1"`},
		{TLSFiles{Cert: cert, Key: key, ClientAuth: "maybe"}, `"maybe"`},
		{TLSFiles{Cert: cert, Key: key, ClientAuth: "require"}, "no CA file"},
		{TLSFiles{Cert: cert, Key: key, ClientAuth: "request", CA: missing}, missing},
		{TLSFiles{Cert: cert, Key: key, ClientAuth: "request", CA: key}, "no certificate"},
	} {
		if _, err := c.files.Config(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: got error %v, want one that contains %s", c.files, err, c.want)
		}
	}
}
