package tools

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/client"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// ClientOptions configures a Client. The functions run on the session's goroutine, and must not
// block.
type ClientOptions struct {
	ID string // empty for a random ID
	// maximum QoS 1 and 2 messages in flight, capped by the broker's Receive Maximum; 0 means 20
	Window  uint16
	Filters []mqtt.SubscribeFilter

	Received func(*mqtt.Publish)
	Sent     func()
	// Finished reports the outcome of a QoS 1 or 2 message. accepted is false if the broker rejects
	// the message, or if the connection ends first.
	Finished func(m *mqtt.Publish, accepted bool)
}

// Client runs a session in the background, for bench. It does not reconnect.
type Client struct {
	o       ClientOptions
	session *session
	stop    context.CancelFunc
	// input has room for one function of Publish and one of Flush, so sending to it never blocks.
	input   chan func()
	ready   func()
	flushed chan struct{} // closed by the next acknowledgment that leaves nothing in flight
	ended   chan struct{}
	err     error // valid once ended is closed
}

// Dial connects to the broker and subscribes to the filters. ctx limits only these steps.
func (c *Connector) Dial(ctx context.Context, o ClientOptions) (*Client, error) {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	s, ready := c.newSession(o.ID), make(chan struct{})
	cl := &Client{
		o: o, session: s, stop: stop, input: make(chan func(), 2), ready: sync.OnceFunc(func() { close(ready) }),
		ended: make(chan struct{}),
	}
	s.handler, s.input, s.maxInFlight = cl, cl.input, cmp.Or(int(o.Window), defaultWindow)
	go func() {
		defer close(cl.ended)
		cl.err = cmp.Or(s.connect(running), net.ErrClosed)
		for _, e := range s.inFlight {
			o.Finished(e.Publish, false)
		}
	}()
	if err := cl.await(ctx, ready); err != nil {
		cl.Close()
		return nil, err
	}
	return cl, nil
}

// await waits until done is closed. It returns an error if ctx or the connection ends first.
func (c *Client) await(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.ended:
	}
	select {
	case <-done:
		return nil
	default:
		return c.err
	}
}

// Publish sends each message that next returns after its delay, until next returns nil. The session
// calls next itself, which saves a switch of goroutines per message. It does so only when the
// window has room, so a message without a delay does not wait. Call Publish at most once.
func (c *Client) Publish(ctx context.Context, next func() (m *mqtt.Publish, delay time.Duration)) error {
	var m *mqtt.Publish
	var step func()
	done := make(chan struct{})
	timer := time.AfterFunc(forever, func() { c.input <- step })
	defer timer.Stop()
	step = func() {
		if ctx.Err() != nil {
			return
		}
		if m == nil {
			var delay time.Duration
			m, delay = next()
			if m == nil {
				close(done)
				return
			}
			if delay > 0 {
				timer.Reset(delay)
				return
			}
		}
		c.session.start(m)
		c.o.Sent()
		m = nil
		c.input <- step
	}
	c.input <- step
	return c.await(ctx, done)
}

// Flush waits until Finished has been called for all messages. Call it once, after Publish.
func (c *Client) Flush(ctx context.Context) error {
	flushed := make(chan struct{})
	c.input <- func() {
		c.flushed = flushed
		c.notifyIfFlushed()
	}
	select {
	case <-flushed:
	case <-c.ended:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

func (c *Client) notifyIfFlushed() {
	if c.flushed != nil && len(c.session.inFlight) == 0 {
		close(c.flushed)
		c.flushed = nil
	}
}

// Close disconnects, and waits for the session to end.
func (c *Client) Close() {
	c.stop()
	<-c.ended
}

func (c *Client) connected() {
	if len(c.o.Filters) == 0 {
		c.ready()
		return
	}
	c.session.send(&mqtt.Subscribe{PacketID: c.session.nextID(), Filters: c.o.Filters}, "SUBSCRIBE")
}

func (c *Client) subscribed(ack *mqtt.Suback) error {
	for i, code := range ack.Codes {
		if code >= mqtt.UnspecifiedError && i < len(c.o.Filters) {
			what := fmt.Sprintf("the broker rejected the subscription to %q", c.o.Filters[i].Filter)
			return &client.Refusal{What: what, Code: code, Reason: ack.Reason}
		}
	}
	c.ready()
	return nil
}

func (c *Client) wantsMessages() bool { return c.o.Received != nil }

func (c *Client) received(m *message) error {
	c.o.Received(m.Publish)
	return nil
}

func (c *Client) published(m *mqtt.Publish, ack *mqtt.Ack) error {
	c.o.Finished(m, ack.Code < mqtt.UnspecifiedError)
	c.notifyIfFlushed()
	return nil
}
