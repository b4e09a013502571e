package setup

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startHub runs a node with init's permissions, and the users app, site and pump.
func startHub(t *testing.T, settings ...string) *nodetest.Node {
	t.Helper()
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	dir, passwords := t.TempDir(), fmt.Appendf(nil, "app:%s\nsite:%[1]s\npump:%[1]s\n", hash)
	write(t, dir, []File{{Name: ACLFile, Content: fmt.Appendf(nil, aclTemplate, "app")}, {Name: PasswordFile, Content: passwords}})
	settings = append(settings, "mqttPort=1883",
		"aclFile="+filepath.Join(dir, ACLFile), "passwordFile="+filepath.Join(dir, PasswordFile))
	return nodetest.Start(t, nodetest.Config(t, "", settings...), nodetest.Options{})
}

func startSite(t *testing.T, settings ...string) *nodetest.Node {
	t.Helper()
	settings = append(settings, "bridge.hub.address=127.0.0.1:1883", "bridge.hub.clientId=edge",
		"bridge.hub.username=site", "bridge.hub.password=secret", "bridge.hub.topics=devices/site/# out 1")
	return nodetest.Start(t, nodetest.Config(t, "", settings...), nodetest.Options{})
}

func as(user string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
	}
}

func stateOf(id string) string { return "$SYS/broker/connection/" + id + "/state" }

func willOn(topic string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(topic), Payload: []byte("0"), QoS: 1, Retain: true}
	}
}

func TestOnlyBridgeWritesItsState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hub := startHub(t)
		app, pump := hub.Connect("app", as("app")), hub.Connect("pump", as("pump"))
		app.Subscribe(stateOf("+"), 1)
		expectProtectedState := func(state string) {
			app.ReceiveMessage(stateOf("edge"), state, 1)
			pump.MustSend(pump.Message(stateOf("edge"), "1", 1))
			pump.ExpectCode(mqtt.PUBACK, mqtt.NotAuthorized)
			for id, will := range map[string]string{
				"edge": stateOf("edge"), "other": stateOf("edge"), "+": stateOf("edge"), "a": "devices/site/a",
			} {
				c := hub.Dial(mqtt.V5)
				c.MustSend(mqtttest.Hello(id, as("pump"), willOn(will)))
				if ack := mqtttest.Expect[mqtt.Connack](c); ack.Code != mqtt.NotAuthorized {
					t.Errorf("in state %s, the ID %s with a will on %s got %v", state, id, will, ack.Code)
				}
			}
		}

		site := startSite(t)
		expectProtectedState("1")
		site.Stop()
		expectProtectedState("0")
	})
}

func TestBridgeStatesCountAgainstShare(t *testing.T) {
	for _, byWill := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const limit = 20
			hub := startHub(t, fmt.Sprint("maxRetainedTopicNum=", limit))
			for i := range 2 * limit {
				id := fmt.Sprint("random-", i)
				if byWill {
					hub.Connect(id, as("pump"), willOn(stateOf(id))).Drop()
				} else {
					hub.Connect(id, as("pump")).PublishRetained(stateOf(id), "1", 0)
				}
				time.Sleep(time.Second)
			}

			startSite(t)
			time.Sleep(time.Second)
			app := hub.Connect("app", as("app"))
			app.Subscribe(stateOf("+"), 0)
			for range limit*4/5 + 1 {
				app.Receive()
			}
			app.Subscribe(stateOf("edge"), 1)
			app.ReceiveMessage(stateOf("edge"), "1", 1)
		})
	}
}

func TestRefusedBridgeNamesItsWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		startHub(t)
		site := startSite(t, "bridge.hub.notificationTopic=sites/7")
		time.Sleep(time.Second)
		if !strings.Contains(site.Log(), "allow the bridge's will on sites/7") {
			t.Error("the log does not name the will")
		}
	})
}

func TestOtherClientIDPatternsNeedBinding(t *testing.T) {
	for line, want := range map[string]bool{"": false, "pattern write a/%c": true, "pattern readwrite " + stateOf("%c"): true} {
		dir := t.TempDir()
		write(t, dir, []File{{Name: ACLFile, Content: append(fmt.Appendf(nil, aclTemplate, "app"), line...)}})
		if got := node.ACLUsesClientID(filepath.Join(dir, ACLFile)); got != want {
			t.Errorf("with %q: got %t", line, got)
		}
	}
}
