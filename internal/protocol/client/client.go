// Package client is the MQTT client of the command line: one connection, with acknowledgements and keep-alive. Whoever wants to be connected again dials again.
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
	answerTime  = 10 * time.Second // for CONNACK
	goodbyeTime = time.Second      // for the broker to close after DISCONNECT
	forever     = 365 * 24 * time.Hour
	maxAcks     = 64 // that are sent at once
)

// Options say where a Client connects, and as whom.
type Options struct {
	Addr      string      // host:port
	TLS       *tls.Config // nil: none
	WebSocket string      // the URL's path; empty: MQTT without WebSocket
	Connect   mqtt.Connect
	Window    int // QoS 1 and 2 messages under way to the broker; its Receive Maximum may be lower. 0: 20

	// Message is told of each message, on one goroutine. The message is acknowledged when it returns. Without more the Client says goodbye, and takes no message after this one. It must not
	// wait for the Client.
	Message func(*mqtt.Publish) (more bool)
}

// Client is one connection. Its methods may be called on any goroutine.
type Client struct {
	Connack mqtt.Connack

	conn    *wire.Conn
	version mqtt.Version
	message func(*mqtt.Publish) (more bool)
	slots   chan struct{} // one for each message in open
	ended   chan struct{} // closed when err is set
	reading sync.WaitGroup

	mu      sync.Mutex
	err     error // why the connection ended
	leaving bool  // by Close
	lastID  uint16
	open    map[uint16]*exchange

	// The reading goroutine's.
	received map[uint16]bool // QoS 2 messages that the broker has not released
	enough   bool            // Message wants no more
}

// exchange is a PUBLISH, SUBSCRIBE or UNSUBSCRIBE that is not answered yet.
type exchange struct {
	done       func(answer any, err error)
	properties []mqtt.UserProperty // of PUBREC
}

// Refusal is a packet of the broker that says no.
type Refusal struct {
	What   string // that was refused
	Code   mqtt.ReasonCode
	Reason string // in the broker's words; may be empty
}

// Error implements error.
func (r *Refusal) Error() string {
	text := fmt.Sprintf("%s: %v", r.What, r.Code)
	if r.Reason != "" {
		text += fmt.Sprintf(" (%q)", r.Reason)
	}
	return text
}

// Dial connects and logs in.
func Dial(ctx context.Context, o *Options) (*Client, error) {
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	nc, err := dial(ctx, o)
	if err != nil {
		return nil, err
	}
	c := &Client{
		conn: wire.New(nc, o.Connect.Version), version: o.Connect.Version, message: o.Message,
		ended: make(chan struct{}), open: map[uint16]*exchange{}, received: map[uint16]bool{},
	}
	stop := context.AfterFunc(ctx, func() { _ = nc.Close() })
	err = c.login(o)
	if !stop() && ctx.Err() != nil {
		err = fmt.Errorf("%s did not answer CONNECT: %w", o.Addr, ctx.Err())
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

func dial(ctx context.Context, o *Options) (net.Conn, error) {
	if o.WebSocket != "" {
		return dialWebSocket(ctx, o)
	}
	if o.TLS != nil {
		return (&tls.Dialer{Config: o.TLS}).DialContext(ctx, "tcp", o.Addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", o.Addr)
}

func dialWebSocket(ctx context.Context, o *Options) (net.Conn, error) {
	scheme := "ws"
	if o.TLS != nil {
		scheme = "wss"
	}
	ws, resp, err := websocket.Dial(ctx, scheme+"://"+o.Addr+o.WebSocket, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{TLSClientConfig: o.TLS}}, Subprotocols: []string{"mqtt"},
	})
	if err != nil {
		if resp != nil && resp.Body != nil {
			_ = resp.Body.Close()
		}
		return nil, err
	}
	ws.SetReadLimit(-1) // what the broker sends is what was asked for
	return websocket.NetConn(context.Background(), ws, websocket.MessageBinary), nil
}

func (c *Client) login(o *Options) error {
	if err := c.conn.Send(&o.Connect); err != nil {
		return err
	}
	p, err := c.conn.Read(answerTime)
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("%s closed the connection instead of answering CONNECT: it may speak TLS, or no MQTT", o.Addr)
	}
	if err != nil {
		return err
	}
	ack, ok := p.(*mqtt.Connack)
	if !ok {
		return fmt.Errorf("%s answered CONNECT with %T", o.Addr, p)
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

// Ended is closed when the connection has ended; Err says why.
func (c *Client) Ended() <-chan struct{} { return c.ended }

// Err is why the connection has ended; nil: it has not, or Close ended it.
func (c *Client) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// end closes the connection, and tells whoever waits for an answer. The first reason counts.
func (c *Client) end(err error) {
	c.mu.Lock()
	select {
	case <-c.ended:
		c.mu.Unlock()
		return
	default:
	}
	if c.leaving && (errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed)) {
		err = nil
	} else if errors.Is(err, io.EOF) {
		err = errors.New("the broker closed the connection")
	}
	c.err = err
	left := c.open
	c.open = map[uint16]*exchange{}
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

// Close says goodbye and waits until the broker has read all that was sent. What it returns is what the broker had against the last packets.
func (c *Client) Close() error {
	said := c.leave()
	if said || c.conn.Send(&mqtt.Disconnect{}) == nil {
		select {
		case <-c.ended:
		case <-time.After(goodbyeTime):
		}
	}
	c.end(io.EOF)
	c.reading.Wait()
	return c.Err()
}

// leave notes that the end of the connection is no failure; said: so it was already, and DISCONNECT is sent.
func (c *Client) leave() (said bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	said, c.leaving = c.leaving, true
	return said
}

func (c *Client) isLeaving() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leaving
}
