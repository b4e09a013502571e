package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/pires/go-proxyproto"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var thisMachine = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

// headerOf returns the PROXY header for a client address.
func headerOf(t *testing.T, version byte, client string) []byte {
	t.Helper()
	h := proxyproto.HeaderProxyFromAddrs(version, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(client)),
		net.TCPAddrFromAddrPort(netip.MustParseAddrPort(client)))
	b, err := h.Format()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A client behind a load balancer is identified by its own address on every kind of listener, even
// if the header arrives together with the data that follows it.
func TestProxyHeader(t *testing.T) {
	ours := newAuthority(t)
	for _, kind := range []Kind{TCP, TLS, WS, WSS} {
		for version, client := range map[byte]string{1: "192.0.2.7:4711", 2: "[2001:db8::7]:4711"} {
			t.Run(fmt.Sprint(kind, " ", version), func(t *testing.T) {
				h := start(t, Options{}, nil, Listener{Kind: kind, TLS: ours.files(TLSFiles{}), Balancers: thisMachine})
				dial := func() net.Conn {
					nc, err := net.Dial("tcp", h.addr[kind])
					if err != nil {
						t.Fatal(err)
					}
					_ = nc.SetDeadline(time.Now().Add(testutil.Timeout))
					return &prefixConn{Conn: nc, first: headerOf(t, version, client)}
				}
				switch kind {
				case TCP:
					nc := dial()
					defer nc.Close()
					send(t, nc, slices.Concat(connect, pingreq))
					expect(t, nc, slices.Concat(connack, pingresp))
				case TLS:
					c := ours.client(nil, 0)
					c.ServerName = "127.0.0.1"
					nc := tls.Client(dial(), c)
					defer nc.Close()
					send(t, nc, connect)
					expect(t, nc, connack)
				default:
					ws := dialThrough(t, string(kind)+"://"+h.addr[kind], dial, ours.client(nil, 0))
					sendWS(t, ws, websocket.MessageBinary, connect)
				}
				if got := h.next().peer.Addr; got != netip.MustParseAddrPort(client) {
					t.Errorf("the client's address is %s, want %s", got, client)
				}
			})
		}
	}
}

// prefixConn is a connection that prepends some bytes to its first write.
type prefixConn struct {
	net.Conn
	mu    sync.Mutex // net/http writes the upgrade request on another goroutine
	first []byte
}

func (b *prefixConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.first == nil {
		return b.Conn.Write(p)
	}
	n, err := b.Conn.Write(slices.Concat(b.first, p))
	n -= len(b.first)
	b.first = nil
	return n, err
}

// A load balancer's health check is either served under the load balancer's own address or ignored
// silently. A connection is refused if it lacks a required header or sends one that is not allowed,
// and the log names the configuration key.
func TestProxyHeaderRefused(t *testing.T) {
	local := []byte("\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00")
	for _, c := range []struct {
		name      string
		balancers []netip.Prefix
		sent      []byte
		answered  bool
		log       string
	}{
		{"health check", thisMachine, slices.Concat(local, connect), true, ""},
		{"UNKNOWN", thisMachine, slices.Concat([]byte("PROXY UNKNOWN\r\n"), connect), true, ""},
		{"port probe", thisMachine, nil, false, ""},
		{"no header", thisMachine, connect, false, "key=proxyProtocolTrustedIPs"},
		{"a bad header", thisMachine, []byte("PROXY TCP4 300.0.0.1 1.1.1.1 1 2\r\n"), false, "key=proxyProtocolTrustedIPs"},
		{"unterminated header", thisMachine, []byte("PROXY " + strings.Repeat("x", 200)), false, "key=proxyProtocolTrustedIPs"},
		{
			"untrusted sender",
			[]netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")},
			headerOf(t, 1, "192.0.2.7:1"),
			false, "add the load balancer to proxyProtocolTrustedIPs",
		},
		{"version 2, untrusted sender", nil, headerOf(t, 2, "192.0.2.7:1"), false, "add the load balancer to proxyProtocolTrustedIPs"},
	} {
		t.Run(c.name, func(t *testing.T) {
			log := &testutil.LogBuffer{}
			h := start(t, Options{Log: log.Logger()}, nil, Listener{Kind: TCP, Balancers: c.balancers})
			nc := h.dial()
			if c.sent == nil {
				_ = nc.Close()
				testutil.Eventually(t, "the connection has ended", func() bool { return h.Stats().Accepted == 1 && h.Stats().Open == 0 })
			} else {
				send(t, nc, c.sent)
				if c.answered {
					expect(t, nc, connack)
					if addr := h.next().peer.Addr; addr.String() != nc.LocalAddr().String() {
						t.Errorf("the client's address is %s", addr)
					}
				} else {
					expectEnd(t, nc)
				}
			}
			// If no handshake failed, the error went to the Client, so log it as a real session
			// would.
			if h.Stats().Handshakes == 0 && c.log != "" {
				for _, err := range h.next().failures() {
					if rejection := (*mqtt.Error)(nil); errors.As(err, &rejection) {
						log.Logger().Warn("refused", rejection.LogFields...)
					}
				}
			}
			if got := log.String(); !strings.Contains(got, c.log) || (c.log == "" && strings.Contains(got, "WARN")) {
				t.Errorf("the log does not contain %q:\n%s", c.log, got)
			}
		})
	}
}

// Only a certificate that was both presented and verified satisfies RequireProxyCertificate.
func TestProxyCertificateRequired(t *testing.T) {
	header := func(client, verify byte) []byte {
		addr := net.TCPAddrFromAddrPort(netip.MustParseAddrPort("192.0.2.7:1"))
		h := proxyproto.HeaderProxyFromAddrs(2, addr, addr)
		// The flags are followed by the result of the verification, and the TLS version.
		value := append([]byte{client, 0, 0, 0, verify}, "\x21\x00\x07TLSv1.3"...)
		testutil.Must(t, h.SetTLVs([]proxyproto.TLV{{Type: proxyproto.PP2_TYPE_SSL, Value: value}}))
		b, err := h.Format()
		testutil.Must(t, err)
		return b
	}
	for name, sent := range map[string][]byte{
		"verified": header(7, 0), "invalid": header(7, 1), "none": header(1, 0), "no TLS": headerOf(t, 2, "192.0.2.7:1"), "direct": nil,
	} {
		log, l := &testutil.LogBuffer{}, Listener{Kind: TCP, ProxyCertificates: true, RequireProxyCertificate: true}
		if sent != nil {
			l.Balancers = thisMachine
		}
		nc := start(t, Options{Log: log.Logger()}, nil, l).dial()
		send(t, nc, slices.Concat(sent, connect))
		if name == "verified" {
			expect(t, nc, connack)
		} else if got := expectEnd(t, nc); len(got) > 0 || !strings.Contains(log.String(), "no load balancer has verified") {
			t.Errorf("%s: got %x, and the log %s", name, got, log)
		}
	}
}
