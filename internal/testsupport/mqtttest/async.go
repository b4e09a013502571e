package mqtttest

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Async is a connection that a goroutine of its own reads. It acknowledges each message at once and
// puts it into the Inbox, and it completes the exchanges of its own publishes. Its methods may be
// called on any goroutine.
type Async struct {
	Inbox          *Inbox
	SessionPresent bool

	// Ended is closed when the connection has ended. Only then may the next two fields be read,
	// which hold the content of the broker's DISCONNECT.
	Ended            chan struct{}
	DisconnectCode   mqtt.ReasonCode
	DisconnectReason string

	conn *wire.Conn

	handling sync.Mutex // held from a packet's arrival until it is answered

	mu      sync.Mutex
	lastID  uint16
	pending map[uint16]chan Result // by packet identifier
	err     error                  // why the connection ended
}

// Result is the broker's answer to a packet.
type Result struct {
	Code   mqtt.ReasonCode // of a SUBACK or UNSUBACK, the highest
	Reason string
	Err    error // set if the connection ended first
}

// Check returns nil if the broker accepted the packet. A refusal is a *RefusedError.
func (r Result) Check() error {
	if r.Err == nil && r.Code >= mqtt.UnspecifiedError {
		return &RefusedError{r.Code, r.Reason}
	}
	return r.Err
}

// Wait waits for a result and checks it. what describes the request in the error.
func Wait(result <-chan Result, what string) error {
	select {
	case r := <-result:
		if err := r.Check(); err != nil {
			return fmt.Errorf("%.200s: %w", what, err)
		}
		return nil
	case <-time.After(testutil.Timeout):
		return fmt.Errorf("%.200s: no answer within %v", what, testutil.Timeout)
	}
}

// OpenAsync connects. inbox holds the messages of this client ID, across its connections. The
// caller closes the connection.
func OpenAsync(addr, id string, inbox *Inbox, options ...Option) (*Async, error) {
	conn, ack, err := Open(addr, Hello(id, options...))
	if err != nil {
		return nil, err
	}
	c := &Async{
		Inbox: inbox, SessionPresent: ack.SessionPresent, Ended: make(chan struct{}),
		conn: conn, pending: map[uint16]chan Result{},
	}
	go c.read()
	return c, nil
}

// ConnectAsync is OpenAsync for the test's goroutine. The connection is closed when the test ends.
func ConnectAsync(t testing.TB, addr, id string, inbox *Inbox, options ...Option) *Async {
	t.Helper()
	c, err := OpenAsync(addr, id, inbox, options...)
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// ResumeAsync is ConnectAsync with a persistent session, for a broker that is recovering from an
// outage. It tries again until it is accepted.
func ResumeAsync(t testing.TB, addr, id string, inbox *Inbox) *Async {
	t.Helper()
	var c *Async
	var err error
	testutil.Eventually(t, id+" is accepted", func() bool {
		c, err = OpenAsync(addr, id, inbox, Persistent)
		return err == nil
	}, func() string { return err.Error() })
	t.Cleanup(c.Close)
	return c
}

// Close drops the connection without a DISCONNECT. The broker notices that some time later.
func (c *Async) Close() {
	c.awaitAcknowledgement()
	_ = c.conn.Close()
	<-c.Ended
}

// Disconnect sends DISCONNECT and waits until the broker has read it. Every message that the test
// has seen in the Inbox is acknowledged first, so the broker does not send it again.
func (c *Async) Disconnect() {
	c.awaitAcknowledgement()
	Disconnect(c.conn, c.Ended)
}

// awaitAcknowledgement waits until the packet that is being handled has been answered.
func (c *Async) awaitAcknowledgement() {
	c.handling.Lock()
	defer c.handling.Unlock()
}

func (c *Async) read() {
	const idle = time.Hour // longer than any test
	defer close(c.Ended)
	for {
		p, err := c.conn.Read(idle)
		if err == nil {
			err = c.handle(p)
		}
		if err != nil {
			c.fail(err)
			return
		}
	}
}

// fail answers all pending requests with the end of the connection.
func (c *Async) fail(err error) {
	err = fmt.Errorf("the connection ended: %w (%v %s)", err, c.DisconnectCode, c.DisconnectReason)
	_ = c.conn.Close()
	c.Inbox.connectionEnded(err)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.err = err
	for _, result := range c.pending {
		result <- Result{Err: err}
	}
	clear(c.pending)
}

func (c *Async) handle(packet any) error {
	c.handling.Lock()
	defer c.handling.Unlock()
	switch p := packet.(type) {
	case *mqtt.Publish:
		c.Inbox.put(p)
		switch p.QoS {
		case 1:
			return c.conn.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		case 2:
			return c.conn.Send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID})
		}
	case *mqtt.Suback:
		r := Result{Reason: p.Reason}
		for _, code := range p.Codes {
			r.Code = max(r.Code, code)
		}
		c.complete(p.PacketID, r)
	case *mqtt.Ack:
		switch {
		case p.Type == mqtt.PUBREL:
			c.Inbox.release(p.PacketID)
			return c.conn.Send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID})
		case p.Type == mqtt.PUBREC && p.Code < mqtt.UnspecifiedError:
			return c.conn.Send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: p.PacketID})
		}
		c.complete(p.PacketID, Result{Code: p.Code, Reason: p.Reason})
	case *mqtt.Disconnect:
		c.DisconnectCode, c.DisconnectReason = p.Code, p.Reason
	}
	return nil
}

func (c *Async) complete(id uint16, r Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if result := c.pending[id]; result != nil {
		delete(c.pending, id)
		result <- r
	}
}

// request sends the packet that build makes for a free packet identifier. The channel always
// receives exactly one result.
func (c *Async) request(build func(id uint16) wire.Packet) <-chan Result {
	result := make(chan Result, 1)
	c.mu.Lock()
	if c.err != nil {
		result <- Result{Err: c.err}
		c.mu.Unlock()
		return result
	}
	for c.lastID++; c.lastID == 0 || c.pending[c.lastID] != nil; {
		c.lastID++
	}
	id := c.lastID
	c.pending[id] = result
	c.mu.Unlock()
	_ = c.conn.Send(build(id)) // the reader reports a broken connection
	return result
}

// Send publishes p under a new packet identifier and does not wait. At QoS 0 the result is ready as
// soon as the packet is written.
func (c *Async) Send(p *mqtt.Publish) <-chan Result {
	if p.QoS == 0 {
		result := make(chan Result, 1)
		result <- Result{Err: c.conn.Send(p)}
		return result
	}
	return c.request(func(id uint16) wire.Packet { p.PacketID = id; return p })
}

// Publish publishes a message and waits for the end of its exchange.
func (c *Async) Publish(topic, payload string, qos byte) error {
	return Wait(c.Send(&mqtt.Publish{QoS: qos, Topic: []byte(topic), Payload: []byte(payload)}), "publish to "+topic)
}

// Retain publishes a retained message and does not wait.
func (c *Async) Retain(topic, payload string, qos byte) <-chan Result {
	return c.Send(&mqtt.Publish{QoS: qos, Retain: true, Topic: []byte(topic), Payload: []byte(payload)})
}

// MustRetain is Retain for the test's goroutine. It waits, and the message must be accepted.
func (c *Async) MustRetain(t testing.TB, topic, payload string, qos byte) {
	t.Helper()
	testutil.Must(t, Wait(c.Retain(topic, payload, qos), "retain "+topic))
}

// Subscribe subscribes to filters, all of which must be granted.
func (c *Async) Subscribe(qos byte, filters ...string) error {
	result := c.request(func(id uint16) wire.Packet { return Subscription(id, qos, filters...) })
	return Wait(result, fmt.Sprintf("subscribe to %.100q", filters))
}

// SubscribeRetrying subscribes again while the node refuses, which it does when RocketMQ is slow.
func (c *Async) SubscribeRetrying(qos byte, filter string) (err error) {
	testutil.Within(testutil.Timeout, func() bool {
		var refused *RefusedError
		err = c.Subscribe(qos, filter)
		return !errors.As(err, &refused)
	})
	return err
}

// Unsubscribe ends a subscription.
func (c *Async) Unsubscribe(filter string) error {
	result := c.request(func(id uint16) wire.Packet {
		return &mqtt.Unsubscribe{PacketID: id, Filters: [][]byte{[]byte(filter)}}
	})
	return Wait(result, "unsubscribe from "+filter)
}
