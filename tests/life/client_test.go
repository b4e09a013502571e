//go:build linux && long

package life

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A client is one connection. It fails the test if a request is refused, because a fleet that is
// refused leaves nothing behind.
type client struct {
	w       *world
	id      string
	conn    *wire.Conn
	lastID  uint16
	answers chan mqtt.ReasonCode // closed when the connection ends
	// stalled makes the client abandon its QoS flows: it sends no PUBACK, PUBREL or PUBCOMP.
	stalled atomic.Bool
}

// connect connects to a node, as if through a load balancer. Each connection has a new address.
func (p *process) connect(id string, options ...mqtttest.Option) *client {
	c, err := p.tryConnect(id, options...)
	p.w.must("connect "+id, err)
	return c
}

// tryConnect retries like a real device while the node is too busy.
func (p *process) tryConnect(id string, options ...mqtttest.Option) (c *client, err error) {
	testutil.Within(testutil.Timeout, func() bool {
		c, err = p.connectOnce(id, options...)
		return !mqtttest.IsTemporary(err)
	})
	return c, err
}

func (p *process) connectOnce(id string, options ...mqtttest.Option) (*client, error) {
	nc, err := p.w.dial(p.w.t.Context(), "tcp", "127.0.0.1:"+p.fleetPort)
	if err != nil {
		return nil, err
	}
	hello := mqtttest.Hello(id, options...)
	hello.HasUsername, hello.Username = true, []byte("user-"+id)
	c := &client{w: p.w, id: id, conn: wire.New(nc, hello.Version), answers: make(chan mqtt.ReasonCode, 1)}
	n := p.w.connections.Add(1)
	_, err = fmt.Fprintf(nc, "PROXY TCP4 127.%d.%d.%d 127.0.0.1 50000 1883\r\n", 1+n>>16, byte(n>>8), byte(n))
	if err == nil {
		_, err = mqtttest.Handshake(c.conn, hello)
	}
	if err != nil {
		c.vanish()
		return nil, err
	}
	go c.read()
	return c, nil
}

func (c *client) read() {
	defer close(c.answers)
	defer c.vanish()
	for {
		packet, err := c.conn.Read(lifetimes * c.w.lifetime)
		if err != nil {
			return
		}
		switch p := packet.(type) {
		case *mqtt.Suback:
			c.answers <- p.Codes[0]
		case *mqtt.Publish:
			c.receive(p)
		case *mqtt.Ack:
			c.continueFlow(p)
		}
	}
}

func (c *client) receive(p *mqtt.Publish) {
	c.w.noteArrival(string(p.Payload))
	if p.QoS == 2 {
		c.send(&mqtt.Ack{Type: mqtt.PUBREC, PacketID: p.PacketID})
	} else if p.QoS == 1 && !c.stalled.Load() {
		c.send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
	}
	if p.ResponseTopic != nil {
		c.send(&mqtt.Publish{Topic: p.ResponseTopic, CorrelationData: p.CorrelationData, Payload: []byte("reply")})
	}
}

func (c *client) continueFlow(p *mqtt.Ack) {
	switch stalled := c.stalled.Load(); {
	case p.Type == mqtt.PUBREC && !stalled && p.Code < mqtt.UnspecifiedError:
		c.send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: p.PacketID})
	case p.Type != mqtt.PUBREL:
		c.answers <- p.Code
	case !stalled:
		c.send(&mqtt.Ack{Type: mqtt.PUBCOMP, PacketID: p.PacketID})
	}
}

// send ignores errors, because the reader notices that the connection has ended.
func (c *client) send(packets ...wire.Packet) { _ = c.conn.Send(packets...) }

func (c *client) call(what string, packets ...wire.Packet) {
	c.send(packets...)
	for range packets {
		c.awaitAnswer(what)
	}
}

func (c *client) awaitAnswer(what string) {
	select {
	case code, connected := <-c.answers:
		if !connected || code >= mqtt.UnspecifiedError {
			c.w.must(what, fmt.Errorf("%s got %v, connected: %t", c.id, code, connected))
		}
	case <-time.After(testutil.Timeout):
		c.w.must(what, fmt.Errorf("%s got no answer", c.id))
	}
}

func (c *client) nextID() uint16 {
	c.lastID = c.lastID%65535 + 1
	return c.lastID
}

func (c *client) subscribe(filters ...string) {
	for _, f := range filters {
		c.call("subscribe to "+f, mqtttest.Subscription(c.nextID(), 2, f))
	}
}

func (c *client) unsubscribe(filters ...string) {
	for _, f := range filters {
		c.call("unsubscribe from "+f, &mqtt.Unsubscribe{PacketID: c.nextID(), Filters: [][]byte{[]byte(f)}})
	}
}

func (c *client) publish(topic, payload string, qos byte) {
	c.publishPacket(&mqtt.Publish{Topic: []byte(topic), Payload: []byte(payload), QoS: qos})
}

// retain publishes a retained message. With an expiry of 0 seconds, it stays until it is deleted.
func (c *client) retain(topic, payload string, expiry uint32) {
	c.publishPacket(&mqtt.Publish{
		Topic: []byte(topic), Payload: []byte(payload), QoS: 1, Retain: true, HasMessageExpiry: expiry > 0, MessageExpiry: expiry,
	})
}

func (c *client) publishPacket(p *mqtt.Publish) {
	if p.QoS == 0 {
		c.send(p)
		return
	}
	p.PacketID = c.nextID()
	c.call("publish to "+string(p.Topic), p)
}

func (c *client) disconnect() {
	c.send(&mqtt.Disconnect{})
	<-c.answers
}

func (c *client) vanish() { _ = c.conn.Close() }
