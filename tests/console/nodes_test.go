//go:build long

package console_test

import (
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
)

// An operator goes from the list of nodes to a client of another node, and disconnects it. That
// node has no console, another value for a shared setting, and a long and hostile name.
func TestNodesFlow(t *testing.T) {
	fake := testkit.StartFakeCluster(t, 1, "fleet", "MQTT_DEFAULT", "MQTT_SYS_RETAINED", "MQTT_SYS_TOPIC", "MQTT_SYS_USERS")
	nameServer, name := fake.NameServer.Addr(), evil+strings.Repeat("x", 60)
	br := startBrowser(t, map[string]string{"NAMESRV_ADDR": nameServer, "localAddress": "mqtt-0", "nodeTimeout": "1m"})
	br.mqtt = startBroker(t, map[string]string{"NAMESRV_ADDR": nameServer, "localAddress": name, "nodeTimeout": "2m"}).Addr()
	pump := br.client("pump-7", "fleet/7/#")
	third := startBroker(t, map[string]string{"NAMESRV_ADDR": nameServer, "localAddress": "mqtt-2", "nodeTimeout": "1m"})
	mqtttest.Connect(t, third.Addr(), mqtttest.Hello("meter")).Publish("fleet/8/level", "1", 1)

	br.open("/")
	br.waitForText("3 nodes")
	br.waitUntil(`document.querySelector(".numbers dd").innerText === "2"`)
	br.checkLayouts("overview")
	br.click("Settings differ between the nodes")
	br.waitForText("nodeTimeout")
	br.checkLayouts("nodes")
	br.click("Clients of " + name)
	br.waitForRow(".clients tbody", "pump-7", name)
	br.checkLayouts("clients")
	br.click("pump-7")
	br.waitForText("fleet/7/#")
	br.waitForText(name)
	br.checkLayouts("client")

	br.click("Disconnect…")
	br.waitForText("Disconnect this client?")
	br.click("Disconnect")
	br.waitForText("The client was disconnected.")
	if end := mqtttest.Await[mqtt.Disconnect](pump); end.Code != mqtt.AdministrativeAction {
		t.Errorf("DISCONNECT reason code %v", end.Code)
	}

	br.open("/activity")
	br.waitForText("Disconnected by an operator")
	br.checkPages(mainPages())
}
