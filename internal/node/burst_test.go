package node_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func sendBurst(c *mqtttest.Client, n int, qos byte) {
	packets := make([]wire.Packet, n)
	for i := range packets {
		packets[i] = c.Message("t", "x", qos)
	}
	c.MustSend(packets...)
}

// The burst takes longer than the keep-alive.
func TestBurstAboveReceiveMaximum(t *testing.T) {
	const burst = 40
	for _, c := range []struct {
		version mqtt.Version
		qos     byte
	}{{mqtt.V5, 1}, {mqtt.V311, 1}, {mqtt.V311, 2}} {
		testutil.Simulate(t, fmt.Sprint(c), func(t *testing.T) {
			s := simulate(t, "serverReceiveMaximum=2")
			meter := s.Connect("meter", withVersion(c.version), func(p *mqtt.Connect) { p.KeepAlive = 1 })
			s.slowDown(errorfs.OpFileSyncData, 300*time.Millisecond)
			sendBurst(meter, burst, c.qos)
			for range burst {
				meter.ExpectCode(firstAck(c.qos), mqtt.Success)
			}
			meter.Ping()
		})
	}
}

func TestOnlyUnreleasedMessagesExceedReceiveMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, "serverReceiveMaximum=2")
		c := s.Connect("meter", mqtttest.Persistent)
		s.slowDown(errorfs.OpFileSyncData, 300*time.Millisecond)
		sendBurst(c, 2, 2)
		c.ExpectAck(mqtt.PUBREC, 1)
		c.ExpectAck(mqtt.PUBREC, 2)
		c.Publish("t", "x", 1)

		// The PUBCOMP is still pending when the next message arrives.
		c.MustSend(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 1}, c.Message("t", "x", 2))
		c.ExpectCode(mqtt.PUBCOMP, mqtt.Success)
		c.ExpectCode(mqtt.PUBREC, mqtt.Success)

		sendBurst(c, 1, 2)
		expectEnd(t, c, mqtt.V5, mqtt.ReceiveMaximumExceeded)
	})
}

// A client that has exceeded the Receive Maximum answers many PUBRECs before it reads the reason.
func TestSocketLingersWhileClientAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := simulate(t, "serverReceiveMaximum=2")
		c := s.Connect("meter")
		sendBurst(c, 3, 2)
		for elapsed := range 70 {
			time.Sleep(time.Second / 2)
			_ = c.Send(&mqtt.Ack{Type: mqtt.PUBREL, PacketID: 1}) // fails once the socket is closed
			if open := s.Node().Server().Stats().Open; (elapsed < 55 && open != 1) || (elapsed > 65 && open != 0) {
				t.Fatalf("after %d half seconds, %d sockets are open", elapsed, open)
			}
		}
	})
}

// The default lets a client send far more than the store is given at a time.
func TestDefaultReceiveMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const burst, maxWaiting = 1500, 1024
		s := simulate(t)
		c := s.Dial(mqtt.V5)
		if announced := *c.Handshake(mqtttest.Hello("meter")).ReceiveMaximum; announced != 32767 {
			t.Errorf("the Receive Maximum is %d", announced)
		}
		s.slowDown(errorfs.OpFileSyncData, time.Second)
		sendBurst(c, burst, 2)
		if state, _ := s.Node().Sessions().Client("meter").State(); state.Receiving != maxWaiting {
			t.Errorf("%d messages wait for the store", state.Receiving)
		}
		for range burst {
			c.ExpectCode(mqtt.PUBREC, mqtt.Success)
		}
	})
}

// Half of maxSubscriptions fit into one packet, however short the filters are.
func TestSubscribeWithManyShortFilters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		filters := make([]string, 5000)
		for i := range filters {
			filters[i] = strconv.Itoa(i)
		}
		c := simulate(t).Connect("gateway")
		c.MustSend(mqtttest.Subscription(1, 0, filters...))
		if codes := mqtttest.Expect[mqtt.Suback](c).Codes; len(codes) != len(filters) || slices.Max(codes) != mqtt.Success {
			t.Errorf("%d codes, up to %v", len(codes), slices.Max(codes))
		}
	})
}
