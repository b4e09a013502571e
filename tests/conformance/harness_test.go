package conformance

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// brokers are the processes that the tests share.
type brokers struct {
	open  *broker.Broker // as it comes: nobody has to log in
	login *broker.Broker // asks for a login
	bare  *broker.Broker // without retained messages and wills
	full  *broker.Broker // has no room for a message; nil with RocketMQ

	level string // what topics begin with
}

// run is one test as it shows one statement, in one version of MQTT.
type run struct {
	*testing.T
	*brokers
	v     mqtt.Version
	topic string // nobody else's; the test's other topics and client identifiers begin with it
}

var runs atomic.Int64

func newRun(t *testing.T, v mqtt.Version, b *brokers) *run {
	return &run{T: t, brokers: b, v: v, topic: fmt.Sprint(b.level, "t", runs.Add(1))}
}

func (r *run) isV5() bool { return r.v == mqtt.V5 }

// client is a connection of a run.
type client struct {
	*mqtttest.Client
	r *run
}

// dial opens a connection to the open broker. Nothing is sent.
func (r *run) dial() *client { return r.dialTo(r.open) }

func (r *run) dialTo(b *broker.Broker) *client {
	r.Helper()
	return &client{mqtttest.Dial(r, b.TCP, r.v), r}
}

// edit changes a CONNECT.
type edit func(p *mqtt.Connect)

// hello is a CONNECT of a session that ends with its connection.
func (r *run) hello(name string, edits ...edit) *mqtt.Connect {
	p := &mqtt.Connect{Version: r.v, ClientID: []byte(r.topic + "-" + name), CleanStart: true, RequestProblem: true}
	for _, e := range edits {
		e(p)
	}
	return p
}

func receiveMaximum(n uint16) edit { return func(p *mqtt.Connect) { p.ReceiveMaximum = n } }

func packetSize(n uint32) edit { return func(p *mqtt.Connect) { p.MaximumPacketSize = n } }

// connect is a client whose CONNECT was accepted; name is the end of its client identifier.
func (r *run) connect(name string, edits ...edit) *client {
	r.Helper()
	c, _ := r.connack(name, edits...)
	return c
}

func (r *run) connack(name string, edits ...edit) (*client, *mqtt.Connack) {
	r.Helper()
	c := r.dial()
	return c, c.Handshake(r.hello(name, edits...))
}

// filter is a topic filter with its QoS.
func filter(name string, qos byte) mqtt.SubscribeFilter {
	return mqtt.SubscribeFilter{Filter: []byte(name), QoS: qos}
}
