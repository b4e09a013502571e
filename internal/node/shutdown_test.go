package node_test

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestShutdownUsesReloadedSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		n := nodetest.Start(t, nodetest.Config(t, dir), nodetest.Options{})
		clients := []*mqtttest.Client{n.Connect("1"), n.Connect("2"), n.Connect("3")}

		testutil.AllowRaces(t) // the node must apply a reload that is still waiting at shutdown
		n.Reload(nodetest.Config(t, dir, "drainTime=1m", "serverReference=other:1883"))
		n.BeginStop()
		testutil.WhenIdle(t, "some clients are still connected", func() bool { return len(n.Node().Sessions().Clients()) > 0 })
		for _, c := range clients {
			if d := mqtttest.Expect[mqtt.Disconnect](c); d.ServerReference != "other:1883" {
				t.Errorf("got %+v", d)
			}
		}
	})
}
