package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The burst takes longer than the keep-alive, and its PUBRELs follow the last message.
func TestBurstAboveReceiveMaximum(t *testing.T) {
	const burst = 40
	for qos, ack := range map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC} {
		start := func(t *testing.T, settings ...string) *mqtttest.Client {
			s := simulate(t, append(settings, "serverReceiveMaximum=2")...)
			c := s.Connect("meter", func(p *mqtt.Connect) { p.KeepAlive = 1 })
			s.slowDown(errorfs.OpFileSyncData, 300*time.Millisecond)
			var packets []wire.Packet
			for range burst {
				packets = append(packets, c.Message("t", "x", qos))
			}
			c.MustSend(packets...)
			return c
		}

		testutil.Simulate(t, fmt.Sprint("strict/qos", qos), func(t *testing.T) {
			c := start(t)
			if d := mqtttest.Await[mqtt.Disconnect](c); d.Code != mqtt.ReceiveMaximumExceeded {
				t.Errorf("DISCONNECT with %v", d.Code)
			}
		})

		testutil.Simulate(t, fmt.Sprint("lenient/qos", qos), func(t *testing.T) {
			c := start(t, "lenientMqtt=true")
			for id := uint16(1); id <= burst; id++ {
				if a := c.ExpectAck(ack, id); a.Code != mqtt.Success {
					t.Fatalf("message %d: %v", id, a.Code)
				}
			}
			for id := uint16(1); id <= burst && qos == 2; id++ {
				c.SendAck(mqtt.PUBREL, id)
				c.ExpectCode(mqtt.PUBCOMP, mqtt.Success)
			}
			c.Ping()
		})
	}
}
