// Package httpclient configures the HTTP connections that a running node keeps to other servers.
package httpclient

import (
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

// NewTransport returns a transport that keeps up to maxIdle idle connections to each host, and
// replaces those that stop responding.
func NewTransport(maxIdle int) *http.Transport {
	return &http.Transport{
		Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: idleTimeout,
		// A dial outlives the request that started it, so it needs its own timeout.
		DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
		// A request's timeout closes an HTTP/1 connection, but only one stream of an HTTP/2
		// connection. Without pings, later requests would keep going to a host that has vanished.
		ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{SendPingTimeout: pingInterval, PingTimeout: pingTimeout},
	}
}
