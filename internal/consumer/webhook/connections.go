package webhook

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
)

// connections keeps no more connections than the pump may have calls, because the memory budget
// covers only those.
type connections struct {
	config *Config
	dial   func(ctx context.Context, network, addr string) (net.Conn, error) // may be nil
	// wasAsked means that the server has asked for a client certificate since its last response.
	wasAsked atomic.Bool

	mu      sync.Mutex
	current *http.Transport
}

// roundTrip makes a request on one of at most limit connections, and explains a TLS error.
func (c *connections) roundTrip(req *http.Request, limit int) (*http.Response, error) {
	res, err := c.transport(limit).RoundTrip(req)
	if err == nil {
		c.wasAsked.Store(false)
		return res, nil
	}
	files := c.config.TLSFiles()
	op, isOp := errors.AsType[*net.OpError](err)
	unreachable := (isOp && op.Op == "dial") || req.Context().Err() != nil
	// In TLS 1.3 the server refuses a certificate after our handshake has ended, so the transport
	// often reports a failed write instead of the alert.
	if c.wasAsked.Load() && !unreachable && files.Advice(err) == "" {
		return nil, fmt.Errorf("%w (the server has asked for a client certificate: check certFile and keyFile)", err)
	}
	return nil, files.Explain(err)
}

// transport returns a transport with at most limit connections. The limit changes with the number
// of consumers and with memory pressure, and a transport that is in use can only be replaced.
func (c *connections) transport(limit int) *http.Transport {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		if c.current.MaxConnsPerHost == limit {
			return c.current
		}
		c.current.CloseIdleConnections()
	}
	t := httpclient.NewTransport(limit)
	t.MaxConnsPerHost, t.DisableCompression = limit, true
	t.TLSClientConfig = c.newTLSConfig()
	if c.dial != nil {
		t.DialContext = c.dial
	}
	c.current = t
	return t
}

func (c *connections) newTLSConfig() *tls.Config {
	u, _ := url.Parse(c.config.URL) // already validated
	secure := c.config.TLSFiles().ClientConfig(u.Hostname())
	present := secure.GetClientCertificate
	secure.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		c.wasAsked.Store(true)
		if present == nil {
			return new(tls.Certificate), nil
		}
		return present(request)
	}
	return secure
}

func (c *connections) closeIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current != nil {
		c.current.CloseIdleConnections()
	}
}
