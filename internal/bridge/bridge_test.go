package bridge_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/certtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/porttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const stateTopic = "$SYS/broker/connection/edge/state"

// Each message crosses once, at every QoS, whether the remote broker or the bridge prevents loops.
func TestBothDirections(t *testing.T) {
	t.Parallel()
	for _, setting := range []string{".protocolVersion=5", ".protocolVersion=3.1.1", ".protocolVersion=3.1", ".tryPrivate=false"} {
		t.Run(setting, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				cloud := newBroker(t).start()
				edge := newBroker(t).start(".address="+cloud.addr, ".topics=# both 2 here/ site/1/", setting)
				edge.awaitState("connected")
				up, down := cloud.subscriber("up", "#"), edge.subscriber("down", "#")
				device, app := edge.client("device"), cloud.client("app")
				for qos := range byte(3) {
					device.Publish("here/t", "out", qos)
					down.ReceiveMessage("here/t", "out", qos)
					up.ReceiveMessage("site/1/t", "out", qos)
					app.Publish("site/1/t", "in", qos)
					up.ReceiveMessage("site/1/t", "in", qos)
					down.ReceiveMessage("here/t", "in", qos)
				}
				edge.await("six messages are counted", func(s *admin.Bridge) bool { return s.Sent == 3 && s.Received == 3 && s.Lag == 0 })
			})
		})
	}
}

func TestProperties(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud := newBroker(t).start()
		edge := newBroker(t).start(".address="+cloud.addr, ".topics=t both 1", ".protocolVersion=5")
		edge.awaitState("connected")
		for _, way := range [][2]*broker{{edge, cloud}, {cloud, edge}} {
			sub, pub := way[1].subscriber("sub", "t"), way[0].client("pub")
			payload := way[0].addr // the same payload in both directions would look like an echo
			p := pub.Message("t", payload, 1)
			p.ContentType, p.ResponseTopic, p.CorrelationData = []byte("text/plain"), []byte("reply"), []byte{0, 1}
			p.User, p.HasMessageExpiry, p.MessageExpiry = []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("v")}}, true, 3600
			pub.PublishPacket(p)
			want := mqtt.Properties{
				ContentType: p.ContentType, ResponseTopic: p.ResponseTopic, CorrelationData: p.CorrelationData, User: p.User,
			}
			if got := sub.ReceiveMessage("t", payload, 1); string(got.Forward) != string(want.Append(nil)) || got.MessageExpiry == 0 {
				t.Errorf("the message arrived as %+v", got)
			}
		}
	})
}

// The backlog starts before the remote broker was ever reachable, survives a restart, and is exempt
// from the limits and permissions of clients.
func TestBacklog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud := newBroker(t).start()
		sub := cloud.client("sub", mqtttest.Persistent)
		sub.Subscribe("t", 1)
		sub.Disconnect()
		cloud.stop()
		settings := []string{".address=" + cloud.addr, ".topics=t out 1; u out 1", ".maxInflight=4"}
		edge := newBroker(t).start(settings...)
		const count = 50
		device := edge.client("device")
		for i := range count {
			device.Publish("t", strconv.Itoa(i), 1)
		}
		edge.await("the lag is reported",
			func(s *admin.Bridge) bool { return s.State == "disconnected" && s.Lag >= count && s.Error != "" })
		if overview := edge.get("/overview"); !strings.Contains(overview, "BridgeDown") {
			t.Errorf("the overview does not report the bridge: %s", overview)
		}
		acl := filepath.Join(t.TempDir(), "acl")
		testutil.Must(t, os.WriteFile(acl, []byte("topic other\n"), 0o600))
		edge.start(append(settings, "maxQueuedMessages=1", "maxSubscriptions=1", "maxSessions=1", "aclFile="+acl)...)
		sub = cloud.start().client("sub", mqtttest.Persistent)
		for i := range count {
			sub.ReceiveMessage("t", strconv.Itoa(i), 1)
		}
		for id, code := range map[string]mqtt.ReasonCode{"$bridge/up": mqtt.NotAuthorized, "$bridge/other": mqtt.ClientIDNotValid} {
			edge.expectRefusal(id, code)
		}
	})
}

// The messages beyond the limit keep no space, so local publishes continue during an outage.
func TestQueueLimitFreesSpace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		down := script{addr: porttest.Addr(t)}
		edge := newBroker(t).start(down.settings(".topics=t out 1", ".maxQueuedMessages=5",
			"persistence=false", "maxMemoryStoreBytes=32MB")...)
		device, padding := edge.client("device"), strings.Repeat(" ", 100_000)
		const count = 400
		for i := range count {
			device.Publish("t", strconv.Itoa(i)+padding, 1)
		}
		p := newScriptAt(t, down.addr).accept(&mqtt.Connack{})
		for i := range 5 {
			p.ack(mqtt.PUBACK, p.expectPublish(strconv.Itoa(i)+padding).PacketID)
		}
		edge.await("the others are dropped", func(s *admin.Bridge) bool { return s.Lag == 0 && s.Dropped == count-5 })
	})
}

// The IDs of bridges are ordinary client IDs until a bridge is configured. The bridge does not
// inherit a client's session, and its own session stays protected after it is removed.
func TestClientIDsWithoutBridges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		edge := newBroker(t).start()
		edge.client("$bridge/up", mqtttest.Persistent).Subscribe("private", 1)
		edge.start(".address="+porttest.Addr(t), ".topics=t out 1")
		if s := edge.get("/client?id=$bridge/up"); !strings.Contains(s, `"t"`) || strings.Contains(s, "private") {
			t.Errorf("the bridge's session is %s", s)
		}
		edge.start()
		edge.expectRefusal("$bridge/up", mqtt.ClientIDNotValid)
	})
}

func TestRetainedAndNotifications(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud, edge := newBroker(t).start(), newBroker(t).start()
		edge.client("device").PublishRetained("a", "before", 1)
		settings := []string{".address=" + cloud.addr, ".topics=+ out 1"}
		states, sub := cloud.subscriber("states", stateTopic), cloud.subscriber("sub", "a")
		edge.start(settings...)
		states.ReceiveMessage(stateTopic, "1", 1)
		sub.ReceiveMessage("a", "before", 1)
		edge.await("the message is acknowledged", func(s *admin.Bridge) bool { return s.Lag == 0 })
		local := edge.subscriber("states", stateTopic)
		local.ReceiveMessage(stateTopic, "1", 1)

		cloud.stop()
		local.ReceiveMessage(stateTopic, "0", 1)
		edge.client("device").PublishRetained("b", "offline", 0)
		edge.await("the QoS 0 message is dropped", func(s *admin.Bridge) bool { return s.Dropped == 1 })
		cloud.start().subscriber("sub", "b").ReceiveMessage("b", "offline", 0)
		if s := edge.await("all is sent", func(s *admin.Bridge) bool { return s.Lag == 0 && s.Sent >= 2 }); s.Sent != 2 {
			t.Errorf("%d messages were sent, want each retained message once", s.Sent)
		}
		states = cloud.subscriber("states", stateTopic)
		states.ReceiveMessage(stateTopic, "1", 1)
		edge.stop()
		states.ReceiveMessage(stateTopic, "0", 1)
	})
}

func TestRemovedTopicsAndBridges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		address := ".address=" + porttest.Addr(t)
		edge := newBroker(t).start(address, ".topics=kept out 1; removed out 1")
		session := func() string { return edge.get("/client?id=$bridge/up") }
		edge.start(address, ".topics=kept out 1")
		if s := session(); !strings.Contains(s, `"kept"`) || strings.Contains(s, `"removed"`) {
			t.Errorf("after a rule was removed, the session is %s", s)
		}
		edge.client("device").Publish("kept", "x", 1)
		edge.start()
		testutil.Eventually(t, "the session expires", func() bool { return strings.Contains(session(), `"expires"`) }, session)
		s := newScript(t)
		edge.start(s.settings(".topics=kept out 1")...)
		s.accept(&mqtt.Connack{}).expectPublish("x")
	})
}

// A reload adds a bridge, whose notifications are forwarded if a rule covers them.
func TestReloadAndForwardedNotifications(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud, edge := newBroker(t).start(), newBroker(t).start()
		edge.node.Reload(edge.configure(".address="+cloud.addr, `.topics=up/# out 1 "" site/`,
			".notifications=local", ".notificationTopic=up/state"))
		for sub := cloud.subscriber("sub", "site/up/state"); string(sub.Receive().Payload) != "1"; {
		}
		testutil.Eventually(t, "the API lists the bridge", func() bool { return strings.Contains(edge.get("/bridges"), `"connected"`) })
		if overview := edge.get("/overview"); strings.Contains(overview, "RestartRequired") {
			t.Errorf("the overview is %s", overview)
		}
	})
}

// An MQTT 3 broker closes the connection for a packet above its limit.
func TestOperatorDiscardsSetAsideMessage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cloud := newBroker(t).start("maxPacketSizeInByte=1024")
		edge := newBroker(t).start(".address="+cloud.addr, ".topics=+ out 1", ".reconnectMax=1h")
		sub, device := cloud.subscriber("sub", "small"), edge.client("device")
		device.Publish("large", strings.Repeat("x", 2000), 1)
		device.Publish("small", "x", 1)
		sub.ReceiveMessage("small", "x", 1)
		s := edge.await("the message is set aside", func(s *admin.Bridge) bool { return s.SetAside == 1 })
		if m := s.OldestSetAside[0]; m.Topic != "large" || m.Size != 2000 ||
			!strings.Contains(edge.get("/overview"), "BridgeMessagesSetAside") {
			t.Errorf("got %+v", s)
		}
		testutil.Eventually(t, "it is discarded between two attempts", func() bool {
			return strings.Contains(edge.call(http.MethodDelete, "/bridge/set-aside?name=up"), `"discarded":1`)
		})
		edge.await("the drop is counted", func(s *admin.Bridge) bool { return s.SetAside == 0 && s.Dropped == 1 && s.Lag == 0 })
	})
}

func TestFallbackAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		primary, fallback := newBroker(t), newBroker(t).start()
		edge := newBroker(t).start(".address="+primary.addr+","+fallback.addr, ".topics=t out 1", ".roundRobin=true")
		at := func(b *broker) {
			t.Helper()
			edge.await("the bridge uses "+b.addr, func(s *admin.Bridge) bool { return s.State == "connected" && s.Address == b.addr })
		}
		at(fallback)
		primary.start()
		fallback.stop()
		at(primary)
	})
}

func TestStartOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t", ".startType=once")
		s.accept(&mqtt.Connack{}).close()
		edge.awaitState("stopped")
	})
}

func TestStartLazy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newScript(t)
		edge := s.edge(".topics=t out 1", ".startType=lazy", ".idleTimeout=1s", ".threshold=2")
		s.accept(&mqtt.Connack{}).expect(mqtt.DISCONNECT, new(mqtt.Disconnect))
		device := edge.client("device")
		device.Publish("t", "1", 0)
		edge.await("one message waits", func(s *admin.Bridge) bool { return s.State == "idle" && s.Lag == 1 })
		device.Publish("t", "2", 1)
		p := s.accept(&mqtt.Connack{SessionPresent: true})
		p.expectPublish("1")
		p.ack(mqtt.PUBACK, p.expectPublish("2").PacketID)
	})
}

// writeCertificate writes a self-signed certificate that names its host only in the common name.
func writeCertificate(t *testing.T, host string) (cert, key string) {
	return certtest.SelfSigned(t, host, certtest.NoHosts, func(c *certtest.Cert) { c.IsCA = true }).Files()
}

// This test uses real sockets, and so the real clock.
func TestTransports(t *testing.T) {
	t.Parallel()
	serverCert, serverKey := writeCertificate(t, "localhost")
	clientCert, clientKey := writeCertificate(t, "edge")
	tls, ws, wss := porttest.Port(t), porttest.Port(t), porttest.Port(t)
	cloud := newBroker(t).start("bindAddress=localhost", "enableTlsServer=true",
		"mqttTlsPort="+tls, "mqttWsPort="+ws, "mqttWssPort="+wss, "needClientAuth=true",
		"sslServerCertFile="+serverCert, "sslServerKeyFile="+serverKey, "sslCaCertFile="+clientCert)
	sub := cloud.subscriber("sub", "t")
	for _, c := range []struct{ address, setting, problem string }{
		{"ws://localhost:" + ws, ".bindAddress=127.0.0.1", ""},
		{"wss://localhost:" + wss + "/mqtt?token=hush", ".tlsVersion=1.3", ""},
		{"localhost:" + tls, ".caPath=" + filepath.Dir(serverCert), ""},
		{"mqtts://127.0.0.1:" + tls, ".insecure=true", ""},
		{"wss://127.0.0.1:" + wss + "/mqtt?token=hush", ".insecure=false", "cannot validate certificate for 127.0.0.1"},
		{"mqtts://127.0.0.1:" + tls, ".caFile=" + clientCert, "unknown authority (add the CA"},
	} {
		settings := []string{
			".address=" + c.address, ".topics=t out 1", ".insecure=" + strconv.FormatBool(strings.HasPrefix(c.address, "mqtts")),
		}
		if !strings.HasPrefix(c.address, "ws:") {
			settings = append(settings, ".caFile="+serverCert, ".certFile="+clientCert, ".keyFile="+clientKey)
		}
		edge := newBroker(t).start(append(settings, c.setting)...)
		if c.problem == "" {
			edge.client("device").Publish("t", c.address, 1)
			sub.ReceiveMessage("t", c.address, 1)
		} else {
			edge.await(c.problem, func(s *admin.Bridge) bool { return strings.Contains(s.Error, c.problem) })
		}
		if s := edge.get("/bridges"); strings.Contains(s, "hush") {
			t.Errorf("the API reveals the query: %s", s)
		}
		edge.stop()
	}
}
