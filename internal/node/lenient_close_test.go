package node_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
)

func TestNodeClosesAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodetest.Start(t, nodetest.Config(t, "", "maxConn=1"), nodetest.Options{})
		n.Connect("first")
		for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
			c := n.Dial(v)
			c.MustSend(mqtttest.Hello("second", func(p *mqtt.Connect) { p.Version = v }))
			if got := c.ReadToEnd(); len(got) > 0 {
				t.Errorf("%v: got %+v", v, got[0])
			}
		}
		if !strings.Contains(n.Log(), `reason="too many connections"`) {
			t.Error("the log does not explain the refusals")
		}
	})
}

func TestShutdownSendsOnlyQueuedPackets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodetest.Start(t, nodetest.Config(t, ""), nodetest.Options{})
		c := n.Connect("device", mqtttest.Persistent)
		c.MustSend(&mqtt.Publish{PacketID: 7, QoS: 1, Topic: []byte("a")})
		n.BeginStop()
		got := c.ReadToEnd()
		if len(got) != 1 || got[0].(*mqtt.Ack).PacketID != 7 {
			t.Errorf("got %+v, want only the PUBACK", got)
		}
	})
}
