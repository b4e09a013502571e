package conformance

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// brokers holds the broker processes that the tests share.
type brokers struct {
	open   *broker.Broker // default settings, no authentication
	login  *broker.Broker // requires authentication
	noMeta *broker.Broker // retained messages and wills are disabled
	full   *broker.Broker // has no disk space for messages; nil on RocketMQ

	topicPrefix string // prefix of all topics
}

// run is one execution of a test with one MQTT version.
type run struct {
	*testing.T
	*brokers
	v     mqtt.Version
	topic string // unique to this run; also the prefix of its other topics and client identifiers
}

var runs atomic.Int64

func newRun(t *testing.T, v mqtt.Version, b *brokers) *run {
	return &run{T: t, brokers: b, v: v, topic: fmt.Sprint(b.topicPrefix, "t", runs.Add(1))}
}

func (r *run) isV5() bool { return r.v == mqtt.V5 }

// client is a connection that belongs to a run.
type client struct {
	*mqtttest.Client
	r *run
}

// dial opens a connection to the broker that requires no authentication. It sends nothing.
func (r *run) dial() *client { return r.dialTo(r.open) }

func (r *run) dialTo(b *broker.Broker) *client {
	r.Helper()
	return &client{mqtttest.Dial(r, b.TCP, r.v), r}
}

// edit modifies a CONNECT packet.
type edit func(p *mqtt.Connect)

// hello returns a CONNECT for a session that ends with its connection.
func (r *run) hello(name string, edits ...edit) *mqtt.Connect {
	p := &mqtt.Connect{Version: r.v, ClientID: []byte(r.topic + "-" + name), CleanStart: true, RequestProblem: true}
	for _, e := range edits {
		e(p)
	}
	return p
}

func receiveMaximum(n uint16) edit { return func(p *mqtt.Connect) { p.ReceiveMaximum = n } }

func packetSize(n uint32) edit { return func(p *mqtt.Connect) { p.MaximumPacketSize = n } }

// connect returns a client whose CONNECT was accepted. Its client identifier ends with the given
// name.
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

// filter returns a topic filter with the given QoS.
func filter(name string, qos byte) mqtt.SubscribeFilter {
	return mqtt.SubscribeFilter{Filter: []byte(name), QoS: qos}
}
