// Package httpclient configures all outgoing HTTP connections.
package httpclient

import (
	"context"
	"net"
	"net/http"
	"time"
)

const (
	connectTimeout = 10 * time.Second // for the TCP and the TLS handshake each
	idleTimeout    = 30 * time.Second
	pingInterval   = 5 * time.Second
	pingTimeout    = 5 * time.Second
)

// maxHeaderBytes limits the headers of a response. net/http would accept 10 MiB for each request in
// flight, whereas common proxies pass at most 64 KiB.
const maxHeaderBytes = 64 << 10

// NewDirectTransport returns a transport that uses no proxy, and leaves timeouts to its requests.
// dial may be nil.
func NewDirectTransport(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	return &http.Transport{DialContext: dial, MaxResponseHeaderBytes: maxHeaderBytes}
}

// NewTransport returns a transport for the connections that a running node keeps to other servers.
// It keeps up to maxIdle idle connections to each host, and replaces those that stop responding.
func NewTransport(maxIdle int) *http.Transport {
	// A dial outlives the request that started it, so it needs its own timeout.
	t := NewDirectTransport((&net.Dialer{Timeout: connectTimeout}).DialContext)
	t.TLSHandshakeTimeout = connectTimeout
	t.Proxy, t.MaxIdleConnsPerHost, t.IdleConnTimeout = http.ProxyFromEnvironment, maxIdle, idleTimeout

	// A request's timeout closes an HTTP/1 connection, but only one stream of an HTTP/2
	// connection. Without pings, later requests would keep going to a host that has vanished.
	t.ForceAttemptHTTP2, t.HTTP2 = true, &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingTimeout}
	return t
}
