//go:build mosquitto || long

package mosquittoconf

import (
	"fmt"
	"net"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// halfClose writes all packets, shuts down the sending side as nc -N does, and then reads the
// responses. The session is persistent, so that each response has to wait for the store.
func halfClose(r *run) {
	requests := map[string]wire.Packet{
		"QoS 1":       &mqtt.Publish{Topic: []byte("half"), QoS: 1, PacketID: 1},
		"QoS 2":       &mqtt.Publish{Topic: []byte("half"), QoS: 2, PacketID: 2},
		"SUBSCRIBE":   mqtttest.Subscription(3, 1, "other"),
		"only a ping": wire.Ping{},
	}
	for name, request := range requests {
		for i, last := range [][]wire.Packet{nil, {&mqtt.Disconnect{}}} {
			what := fmt.Sprint("half-closed after ", name, " ", i)
			hello := mqtttest.Hello(what, mqtttest.V311, mqtttest.Persistent)
			hello.HasUsername, hello.Username, hello.HasPassword, hello.Password = true, []byte(ann.user), true, []byte(ann.password)
			nc, err := r.dialSocket("mqtt", "127.0.0.1")
			testutil.Must(r.t, err)
			c := wire.New(nc, mqtt.V311)
			testutil.Must(r.t, c.Send(slices.Concat([]wire.Packet{hello, request}, last)...))
			testutil.Must(r.t, nc.(*net.TCPConn).CloseWrite())
			var responses []string
			for p, err := c.Read(testutil.Timeout); err == nil; p, err = c.Read(testutil.Timeout) {
				responses = append(responses, fmt.Sprintf("%T", p))
			}
			r.note(what, responses...)
			_ = c.Close()
		}
	}
}

// unusedFlags sets the QoS bits in the fixed headers of CONNECT and PINGREQ.
func unusedFlags(r *run) {
	nc, err := r.dialSocket("mqtt", "127.0.0.1")
	testutil.Must(r.t, err)
	c := wire.New(nc, mqtt.V31)
	defer c.Close()
	_, err = nc.Write([]byte("\x12\x0f\x00\x06MQIsdp\x03\x02\x00\x00\x00\x01a\xc2\x00"))
	testutil.Must(r.t, err)
	for _, what := range []string{"MQTT 3.1 CONNECT", "MQTT 3.1 PINGREQ"} {
		_, err := c.Read(testutil.Timeout)
		r.note(what+" with flags", fmt.Sprint(err == nil))
	}
}
