package listen

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"github.com/pires/go-proxyproto"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestForwardedClient(t *testing.T) {
	trusted := Networks{netip.MustParsePrefix("10.0.0.0/8")}
	for _, tt := range []struct {
		peer   string
		header []string
		want   string // empty if the header is malformed
	}{
		{"10.0.0.1", nil, "10.0.0.1"},
		{"192.0.2.7", []string{"127.0.0.1"}, "192.0.2.7"},
		{"10.0.0.1", []string{"192.0.2.7"}, "192.0.2.7"},
		{"10.0.0.1", []string{"127.0.0.1, 192.0.2.7, 10.0.0.2"}, "192.0.2.7"},
		{"10.0.0.1", []string{"forged", "192.0.2.7:4711"}, "192.0.2.7"},
		{"10.0.0.1", []string{"[2001:db8::7]"}, "2001:db8::7"},
		{"10.0.0.1", []string{"::ffff:192.0.2.7"}, "192.0.2.7"},
		{"10.0.0.1", []string{"192.0.2.7, unknown"}, ""},
	} {
		got, ok := trusted.Client(netip.AddrPortFrom(netip.MustParseAddr(tt.peer), 1), http.Header{"X-Forwarded-For": tt.header})
		if ok != (tt.want != "") || (ok && got.Addr().String() != tt.want) {
			t.Errorf("%+v: %v, %v", tt, got, ok)
		}
	}
}

func serveHTTP(t *testing.T, limit int, h http.HandlerFunc, change ...func(*HTTPLimit)) (dial func(send string) net.Conn) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	srv := &http.Server{Handler: h}
	limiter := LimitHTTP(srv, limit)
	for _, f := range change {
		f(limiter)
	}
	limited := limiter.Listener(SkipProxyHeader(l, Networks{netip.MustParsePrefix("127.0.0.0/8")}))
	go srv.Serve(limited) //nolint:errcheck // Serve returns when the server is closed
	t.Cleanup(func() { testutil.Must(t, srv.Close()) })
	return func(send string) net.Conn {
		c, err := net.Dial("tcp", l.Addr().String())
		testutil.Must(t, err)
		t.Cleanup(func() { _ = c.Close() })
		testutil.Must(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
		_, err = io.WriteString(c, send)
		testutil.Must(t, err)
		return c
	}
}

func expectOK(t *testing.T, c net.Conn) {
	t.Helper()
	resp, err := http.ReadResponse(bufio.NewReader(c), nil)
	testutil.Must(t, err)
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		t.Error(resp.Status)
	}
}

const get = "GET / HTTP/1.1\r\nHost: h\r\n\r\n"

func TestIdleConnectionsAreEvicted(t *testing.T) {
	started, finish := make(chan struct{}), make(chan struct{})
	dial := serveHTTP(t, 4, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			Authenticated(r.Context())
			close(started)
			testutil.Hold(t, finish)
		}
	})
	working := dial("DELETE" + get[3:])
	testutil.Receive(t, started)
	for range 10 {
		dial("")
		dial("GET / HTTP/1.1\r\n")
		expectOK(t, dial(get))
	}
	close(finish)
	expectOK(t, working)
}

func TestProxyHeaderIsOptional(t *testing.T) {
	dial := serveHTTP(t, 10, func(http.ResponseWriter, *http.Request) {})
	healthCheck, err := (&proxyproto.Header{Version: 2, Command: proxyproto.LOCAL, TransportProtocol: proxyproto.UNSPEC}).Format()
	testutil.Must(t, err)
	for _, header := range []string{"", string(healthCheck), "PROXY TCP4 192.0.2.7 192.0.2.8 1 2\r\n"} {
		expectOK(t, dial(header+get))
	}
	expectOK(t, dial("POST"+get[3:])) // POST starts with the same letter as a version 1 header.
}
