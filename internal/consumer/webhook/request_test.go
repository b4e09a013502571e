package webhook

import (
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func newPoster(t *testing.T, w *Config) *poster {
	w.BatchSize = 1
	p := &poster{Config: w, connections: connections{config: w}, share: func() int { return 4 << 20 }, requests: t.Context()}
	t.Cleanup(p.connections.closeIdle)
	return p
}

func TestRetryOnClosedConnection(t *testing.T) {
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n != r.ContentLength {
			t.Errorf("got %d of %d bytes", n, r.ContentLength)
		}
		if requests.Add(1)%2 == 0 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer server.Close()
	p := newPoster(t, &Config{URL: server.URL})
	for _, size := range []int{1, 1, 1 << 20} {
		testutil.Must(t, p.Deliver(t.Context(), messages(strings.Repeat("x", size))))
	}
}

func TestConnectionsFollowTheShare(t *testing.T) {
	var open atomic.Int64
	var arrived, calls sync.WaitGroup
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		arrived.Done()
		arrived.Wait()
	}))
	server.Config.ConnState = func(_ net.Conn, s http.ConnState) {
		open.Add(map[http.ConnState]int64{http.StateNew: 1, http.StateClosed: -1}[s])
	}
	server.Start()
	defer server.Close()
	p := newPoster(t, &Config{URL: server.URL})
	for _, n := range []int{lanes, 2, lanes} {
		p.share = func() int { return n * 32 << 10 }
		arrived.Add(n)
		for range n {
			calls.Go(func() { _ = p.Deliver(t.Context(), messages("x")) })
		}
		calls.Wait()
		testutil.Eventually(t, "there is one connection per call", func() bool { return open.Load() == int64(n) })
	}
}

func TestRenewedTLSFiles(t *testing.T) {
	ca, stranger, dir := certtest.Root(t, "ca"), certtest.Root(t, "stranger"), t.TempDir()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n != r.ContentLength || r.ProtoMajor != 2 {
			t.Errorf("got %d of %d bytes with %s", n, r.ContentLength, r.Proto)
		}
	}))
	server.EnableHTTP2, server.Config.ErrorLog = true, log.New(io.Discard, "", 0)
	server.TLS = &tls.Config{
		Certificates: ca.Issue("server", func(c *certtest.Cert) { c.DNSNames = nil }).Pair(),
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool(),
	}
	server.StartTLS()
	defer server.Close()
	w := &Config{URL: server.URL}
	install := func(trusted, own *certtest.Cert) {
		w.CAFile = certtest.Write(t, dir, "ca", certtest.PEM(trusted))
		w.CertFile, w.KeyFile = certtest.Write(t, dir, "cert", certtest.PEM(own)), certtest.Write(t, dir, "key", own.KeyPEM())
	}
	expectFailure := func(p *poster, advice string) {
		t.Helper()
		if err := p.Deliver(t.Context(), messages("x")); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("got %v, want %q", err, advice)
		}
	}
	p := newPoster(t, w)
	install(stranger, ca.Issue("broker"))
	expectFailure(p, "to caFile")
	install(ca, ca.Issue("broker", certtest.Expired))
	expectFailure(p, "certFile")
	expectFailure(newPoster(t, &Config{URL: w.URL, CAFile: w.CAFile}), "certFile")
	expectFailure(newPoster(t, &Config{URL: strings.Replace(w.URL, "127.0.0.1", "localhost", 1), CAFile: w.CAFile}), "host name")
	install(ca, ca.Issue("broker"))
	testutil.Must(t, p.Deliver(t.Context(), messages(strings.Repeat("x", 1<<20))))
}
