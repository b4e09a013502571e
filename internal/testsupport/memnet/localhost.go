package memnet

import (
	"context"
	"net"
	"net/http"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// localhosts maps each running test to its *Host.
var localhosts sync.Map

// Localhost returns the test's replacement for the loopback interface, which is the only host of a
// private network. Servers and clients that are given the same test can reach each other there.
func Localhost(t testing.TB) *Host {
	h, loaded := localhosts.LoadOrStore(t, New().NewHost())
	if !loaded {
		t.Cleanup(func() { localhosts.Delete(t) })
	}
	return h.(*Host)
}

// Dialer returns the test's dial function. It uses Localhost on the fake clock, and the operating
// system's network otherwise.
func Dialer(t testing.TB) func(ctx context.Context, network, addr string) (net.Conn, error) {
	if testutil.OnFakeClock() {
		return Localhost(t).Dial
	}
	return (&net.Dialer{Timeout: testutil.Timeout}).DialContext
}

// Opener returns the function with which a test listens, so that Dialer reaches the listener.
func Opener(t testing.TB) func(addr string) (net.Listener, error) {
	if testutil.OnFakeClock() {
		return Localhost(t).Listen
	}
	return func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
}

// Listen listens with Opener until the test ends.
func Listen(t testing.TB, addr string) net.Listener {
	t.Helper()
	l, err := Opener(t)(addr)
	testutil.Must(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

// HTTPClient returns a client that connects through Dialer.
func HTTPClient(t testing.TB) *http.Client {
	transport := &http.Transport{DialContext: Dialer(t)}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}
