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

// Async is a connection that is read by a background goroutine. That goroutine acknowledges each
// message immediately, stores it in the Inbox, and completes the QoS handshakes of outgoing
// publishes. The methods of Async may be called from any goroutine.
type Async struct {
	Inbox          *Inbox
	SessionPresent bool

	// Ended is closed when the connection has ended. The next two fields hold the content of the
	// broker's DISCONNECT, and must not be read before then.
	Ended            chan struct{}
	DisconnectCode   mqtt.ReasonCode
	DisconnectReason string

	conn *wire.Conn

	handling sync.Mutex // held from a packet's arrival until its reply is sent

	mu      sync.Mutex
	lastID  uint16
	pending map[uint16]chan Result // by packet identifier
	err     error                  // why the connection ended
}

// Result is the broker's response to a packet.
type Result struct {
	Code   mqtt.ReasonCode // for SUBACK and UNSUBACK, the highest code
	Reason string
	Err    error // set if the connection ended before the response
}

// Check returns nil if the broker accepted the packet, and a *RefusedError if the broker refused
// it.
func (r Result) Check() error {
	if r.Err == nil && r.Code >= mqtt.UnspecifiedError {
		return &RefusedError{r.Code, r.Reason}
	}
	return r.Err
}

// Wait waits for a result and checks it. The string argument describes the request in error
// messages.
func Wait(result <-chan Result, what string) error {
	select {
	case r := <-result:
		if err := r.Check(); err != nil {
			return fmt.Errorf("%.200s: %w", what, err)
		}
		return nil
	case <-time.After(testutil.Timeout):
		return fmt.Errorf("%.200s: no response within %v", what, testutil.Timeout)
	}
}

// OpenAsync connects to addr. The inbox collects the messages of this client ID across all of its
// connections. The caller must close the connection.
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

// ConnectAsync is like OpenAsync, but fails the test on error, so it must be called on the test's
// goroutine. The connection is closed when the test ends.
func ConnectAsync(t testing.TB, addr, id string, inbox *Inbox, options ...Option) *Async {
	t.Helper()
	c, err := OpenAsync(addr, id, inbox, options...)
	testutil.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// ResumeAsync is like ConnectAsync, but uses a persistent session and retries until the connection
// is accepted. Use it for a broker that is recovering from an outage.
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

// Close drops the connection without a DISCONNECT. It does not wait for the broker to notice.
func (c *Async) Close() {
	c.awaitAcknowledgment()
	_ = c.conn.Close()
	<-c.Ended
}

// Disconnect sends DISCONNECT and waits until the broker has read it. Every message that the test
// has seen in the Inbox is acknowledged first, so the broker does not send it again.
func (c *Async) Disconnect() {
	c.awaitAcknowledgment()
	Disconnect(c.conn, c.Ended)
}

// awaitAcknowledgment waits until the reader goroutine has replied to the packet it is handling.
func (c *Async) awaitAcknowledgment() {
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

// fail completes all pending requests with the error that ended the connection.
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

// request allocates a packet identifier, passes it to the given function, and sends the packet that
// the function builds. The returned channel always receives exactly one result.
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
	_ = c.conn.Send(build(id)) // the reader goroutine reports a broken connection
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

// Publish publishes a message and waits for its QoS handshake to complete.
func (c *Async) Publish(topic, payload string, qos byte) error {
	return Wait(c.Send(&mqtt.Publish{QoS: qos, Topic: []byte(topic), Payload: []byte(payload)}), "publish to "+topic)
}

// Retain publishes a retained message and does not wait.
func (c *Async) Retain(topic, payload string, qos byte) <-chan Result {
	return c.Send(&mqtt.Publish{QoS: qos, Retain: true, Topic: []byte(topic), Payload: []byte(payload)})
}

// MustRetain is like Retain, but waits and fails the test unless the message is accepted.
func (c *Async) MustRetain(t testing.TB, topic, payload string, qos byte) {
	t.Helper()
	testutil.Must(t, Wait(c.Retain(topic, payload, qos), "retain "+topic))
}

// Subscribe subscribes to filters, all of which must be granted.
func (c *Async) Subscribe(qos byte, filters ...string) error {
	result := c.request(func(id uint16) wire.Packet { return Subscription(id, qos, filters...) })
	return Wait(result, fmt.Sprintf("subscribe to %.100q", filters))
}

// SubscribeRetrying is like Subscribe, but retries while the node refuses the subscription, which
// happens when RocketMQ is slow.
func (c *Async) SubscribeRetrying(qos byte, filter string) (err error) {
	testutil.Within(testutil.Timeout, func() bool {
		var refused *RefusedError
		err = c.Subscribe(qos, filter)
		return !errors.As(err, &refused)
	})
	return err
}

// Unsubscribe unsubscribes from a filter and waits for the UNSUBACK.
func (c *Async) Unsubscribe(filter string) error {
	result := c.request(func(id uint16) wire.Packet {
		return &mqtt.Unsubscribe{PacketID: id, Filters: [][]byte{[]byte(filter)}}
	})
	return Wait(result, "unsubscribe from "+filter)
}
