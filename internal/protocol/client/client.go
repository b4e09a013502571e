// Package client is an MQTT client for a single connection. It handles acknowledgments and
// keep-alive. It does not reconnect, so the caller must dial again.
package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
)

const (
	connectTimeout = 10 * time.Second
	// how long to wait for the broker to close the connection after DISCONNECT
	disconnectTimeout = time.Second
	forever           = 365 * 24 * time.Hour
	maxAcks           = 64 // maximum number of acknowledgments per write
)

// Options specifies where a Client connects and which CONNECT packet it sends.
type Options struct {
	Addr      string      // host:port
	TLS       *tls.Config // nil disables TLS
	WebSocket string      // URL path; empty disables WebSocket
	LocalAddr net.Addr    // the address to connect from; nil lets the system choose
	// Dial, if it is not nil, opens the socket that TLS and WebSocket then run on.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	Connect mqtt.Connect
	// maximum QoS 1 and 2 messages in flight, capped by the broker's Receive Maximum; 0 means 20
	Window int

	// Message is called for each incoming message, always on the same goroutine. The message is
	// acknowledged after the call returns. If it returns false, the Client disconnects and accepts
	// no further messages. It must not call methods that wait for the Client.
	Message func(*mqtt.Publish) (more bool)
}

// Client is one MQTT connection. It is safe for concurrent use.
type Client struct {
	Connack mqtt.Connack

	conn    *wire.Conn
	version mqtt.Version
	message func(*mqtt.Publish) (more bool)
	slots   chan struct{} // semaphore with one entry per message in flight
	ended   chan struct{} // closed when err is set
	reading sync.WaitGroup

	mu      sync.Mutex
	err     error // why the connection ended
	closing bool  // the client has started to disconnect
	lastID  uint16
	pending map[uint16]*exchange

	// Only the reader goroutine uses these fields.
	received      map[uint16]bool // packet IDs of QoS 2 messages that await PUBREL
	stopReceiving bool            // Message has returned false
}

// exchange is a PUBLISH, SUBSCRIBE or UNSUBSCRIBE that has not been acknowledged yet.
type exchange struct {
	done       func(answer any, err error)
	properties []mqtt.UserProperty // user properties from PUBREC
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

// Dial connects to the broker and waits for a successful CONNACK.
func Dial(ctx context.Context, o *Options) (*Client, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	nc, err := Open(ctx, o)
	if err != nil {
		return nil, err
	}
	c := &Client{
		conn: wire.New(nc, o.Connect.Version), version: o.Connect.Version, message: o.Message,
		ended: make(chan struct{}), pending: map[uint16]*exchange{}, received: map[uint16]bool{},
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	err = c.handshake(o)
	if !stop() && ctx.Err() != nil {
		err = fmt.Errorf("%s did not respond to CONNECT: %w", o.Addr, ctx.Err())
	}
	if err != nil {
		_ = nc.Close()
		return nil, err
	}
	c.reading.Go(c.read)
	if keep := c.keepAlive(o); keep > 0 {
		c.reading.Go(func() { c.ping(keep / 2) })
	}
	return c, nil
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
	transport := &http.Transport{TLSClientConfig: o.TLS, DialContext: dial}
	defer transport.CloseIdleConnections() // left by a failed upgrade
	checkRedirect := func(next *http.Request, via []*http.Request) error {
		const maxRedirects = 10
		if len(via) >= maxRedirects || o.TLS != nil && next.URL.Scheme != "https" {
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

func (c *Client) handshake(o *Options) error {
	if err := c.conn.Send(&o.Connect); err != nil {
		return err
	}
	p, err := c.conn.Read(connectTimeout)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s closed the connection without a CONNACK: it may require TLS, or may not be an MQTT broker", o.Addr)
	}
	if err != nil {
		return err
	}
	ack, ok := p.(*mqtt.Connack)
	if !ok {
		return fmt.Errorf("%s responded to CONNECT with %T", o.Addr, p)
	}
	if ack.Code != mqtt.Success {
		return &Refusal{"the broker refused the connection", ack.Code, ack.Reason}
	}
	c.Connack = *ack
	window := o.Window
	if window == 0 {
		window = 20
	}
	if ack.ReceiveMaximum != nil {
		window = min(window, int(*ack.ReceiveMaximum))
	}
	c.slots = make(chan struct{}, window)
	return nil
}

func (c *Client) keepAlive(o *Options) time.Duration {
	if c.Connack.ServerKeepAlive != nil {
		return time.Duration(*c.Connack.ServerKeepAlive) * time.Second
	}
	return time.Duration(o.Connect.KeepAlive) * time.Second
}

func (c *Client) ping(every time.Duration) {
	t := time.NewTicker(every)
	defer t.Stop()
	for {
		select {
		case <-t.C:
			if err := c.conn.Send(wire.Ping{}); err != nil {
				c.end(err)
			}
		case <-c.ended:
			return
		}
	}
}

// Done returns a channel that is closed when the connection has ended. Err then returns the reason.
func (c *Client) Done() <-chan struct{} { return c.ended }

// Err returns the error that ended the connection. It returns nil while the connection is open and
// after a clean Close.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// end closes the connection and fails all pending exchanges. Only the first call has an effect.
func (c *Client) end(err error) {
	c.mu.Lock()
	select {
	case <-c.ended:
		c.mu.Unlock()
		return
	default:
	}
	if c.closing && (errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed)) {
		err = nil
	} else if errors.Is(err, io.EOF) {
		err = errors.New("the broker closed the connection")
	}
	c.err = err
	left := c.pending
	c.pending = map[uint16]*exchange{}
	close(c.ended)
	c.mu.Unlock()
	_ = c.conn.Close()
	if err == nil {
		err = net.ErrClosed
	}
	for _, e := range left {
		e.done(nil, err)
	}
}

// Close sends DISCONNECT and waits for the broker to close the connection, which shows that the
// broker has read everything. It returns an error if the broker rejected one of the last packets.
func (c *Client) Close() error {
	wasClosing := c.markClosing()
	if wasClosing || c.conn.Send(&mqtt.Disconnect{}) == nil {
		select {
		case <-c.ended:
		case <-time.After(disconnectTimeout):
		}
	}
	c.end(io.EOF)
	c.reading.Wait()
	return c.Err()
}

// markClosing records that the connection is expected to end. It reports whether the connection was
// already marked as closing, in which case DISCONNECT has been sent.
func (c *Client) markClosing() (wasClosing bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wasClosing, c.closing = c.closing, true
	return wasClosing
}

func (c *Client) isClosing() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closing
}

// IsWebSocketClose reports whether err means that the server closed a WebSocket connection.
func IsWebSocketClose(err error) bool { return websocket.CloseStatus(err) != -1 }
