package trace

import (
	"net/http"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startCollector serves HTTP on the in-memory network until the test ends, and returns its URL.
func startCollector(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	testutil.RequireFakeClock(t)
	l, err := memnet.Localhost(t).Listen("127.0.0.1:0")
	testutil.Must(t, err)
	server := &http.Server{Handler: handler}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { testutil.Must(t, server.Close()) })
	return "http://" + l.Addr().String()
}

// newTestExporter returns an Exporter that reaches the collectors of the test.
func newTestExporter(t *testing.T, url string, failed func(error)) *Exporter {
	s := NewExporter(url, "node", inScope("a"), failed)
	s.client.Transport.(*http.Transport).DialContext = memnet.Localhost(t).Dial
	return s
}
