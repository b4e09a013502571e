// Package client opens the outgoing TCP, TLS and WebSocket connections of bridges and of the
// command-line client.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/httpclient"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Options specifies where and how to connect.
type Options struct {
	Addr      string      // host:port
	TLS       *tls.Config // nil disables TLS
	WebSocket string      // URL path; empty disables WebSocket
	LocalAddr net.Addr    // the address to connect from; nil lets the system choose
	// Dial, if it is not nil, opens the socket that TLS and WebSocket then run on.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
}

// Refusal is the error for a packet from the broker that carries a failure reason code.
type Refusal struct {
	What   string // describes what was refused
	Code   mqtt.ReasonCode
	Reason string // the broker's Reason String, if any
}

// Error implements error.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("%s: %v", r.What, r.Code)
	if r.Reason != "" {
		text += fmt.Sprintf(" (%q)", r.Reason)
	}
	return text
}

// Open opens the TCP, TLS or WebSocket connection that o describes. It does not send CONNECT.
func Open(ctx context.Context, o *Options) (net.Conn, error) {
	dial := o.Dial
	if dial == nil {
		dial = (&net.Dialer{LocalAddr: o.LocalAddr}).DialContext
	}
	if o.WebSocket != "" {
		return dialWebSocket(ctx, dial, o)
	}
	nc, err := dial(ctx, "tcp", o.Addr)
	if err != nil || o.TLS == nil {
		return nc, err
	}
	config := o.TLS
	if config.ServerName == "" {
		config = config.Clone()
		config.ServerName, _, _ = net.SplitHostPort(o.Addr) // the dialer has accepted the address
	}
	secure := tls.Client(nc, config)
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = nc.Close()
		return nil, err
	}
	return secure, nil
}

func dialWebSocket(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error), o *Options) (net.Conn, error) {
	scheme := "ws"
	if o.TLS != nil {
		scheme = "wss"
	}
	transport := httpclient.NewDirectTransport(dial)
	transport.TLSClientConfig = o.TLS
	defer transport.CloseIdleConnections() // left by a failed upgrade
	checkRedirect := func(next *http.Request, via []*http.Request) error {
		const maxRedirects = 10
		if len(via) >= maxRedirects || (o.TLS != nil && next.URL.Scheme != "https") {
			return errors.New("the server redirects too often, or to an address without TLS")
		}
		return nil
	}
	ws, resp, err := websocket.Dial(ctx, scheme+"://"+o.Addr+o.WebSocket, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: transport, CheckRedirect: checkRedirect}, Subprotocols: []string{"mqtt"},
	})
	if err != nil {
		if resp != nil && resp.Body != nil {
			_ = resp.Body.Close()
		}
		return nil, err
	}
	ws.SetReadLimit(-1) // incoming messages may have any size
	return websocket.NetConn(context.Background(), ws, websocket.MessageBinary), nil
}

// IsWebSocketClose reports whether err means that the server closed a WebSocket connection.
func IsWebSocketClose(err error) bool { return websocket.CloseStatus(err) != -1 }
