//go:build rocketmq || long

package cluster

import (
	"net/http"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// A ban applies to running nodes and to new ones, and a node that was down does not restore a ban
// that was lifted in the meantime.
func TestBans(t *testing.T) {
	t.Parallel()
	c, console := rocketmqtest.Shared(t), porttest.Addr(t)
	broker.Start(t, nodeOptions(c, broker.NoFailover(), broker.ConsoleAt(console)))
	other := broker.Start(t, nodeOptions(c, broker.NoFailover(), "flappingLimit=2"))
	isBanned := func(node *broker.Broker, id string) bool {
		conn, _, err := mqtttest.Open(node.TCP, mqtttest.Hello(id))
		if err == nil {
			_ = conn.Close()
		}
		return mqtttest.IsRefused(err, mqtt.Banned)
	}

	stolen := mqtttest.Connect(t, other.TCP, mqtttest.Hello("stolen"))
	for _, id := range []string{"lifted", "stolen"} {
		broker.MustCall(t, console, http.MethodPost, "/bans", `{"kind":"client","value":"`+id+`"}`)
	}
	if d := mqtttest.Expect[mqtt.Disconnect](stolen); d.Code != mqtt.AdministrativeAction {
		t.Errorf("%+v", d)
	}
	testutil.Eventually(t, "a flapping client is banned", func() bool { return isBanned(other, "flapping") })
	testutil.Eventually(t, "the first node has the automatic ban", func() bool {
		return strings.Contains(broker.MustCall(t, console, http.MethodGet, "/bans", ""), "flapping")
	})

	other.Stop()
	broker.MustCall(t, console, http.MethodDelete, "/bans?kind=client&value=lifted", "")
	other.Start()
	for _, node := range []*broker.Broker{other, broker.Start(t, nodeOptions(c, broker.NoFailover()))} {
		if !isBanned(node, "stolen") || !isBanned(node, "flapping") || isBanned(node, "lifted") {
			t.Error("a node that has just started has the wrong bans")
		}
	}
}
