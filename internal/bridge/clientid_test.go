package bridge_test

import (
	"archive/zip"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const changedID = "the default client ID of a bridge has changed"

// gateway is a broker whose bridge gets commands from a hub, and has no clientId.
type gateway struct {
	*broker
	hub  *broker
	name string // of the bridge
	conf string
}

func newGateway(t *testing.T) *gateway {
	g := &gateway{broker: newBroker(t), hub: newBroker(t).start(), name: "up", conf: t.TempDir()}
	g.write("")
	return g
}

// write replaces the configuration with one that has additional lines.
func (g *gateway) write(lines string) {
	text := fmt.Sprintf("bridge.%[1]s.address=%s\nbridge.%[1]s.topics=commands/# in 1\n%[3]s", g.name, g.hub.addr, lines)
	testutil.Must(g.t, os.WriteFile(filepath.Join(g.conf, config.ConnectConf), []byte(text), 0o600))
}

func (g *gateway) load(host config.Host) *config.Config {
	cfg, _, err := node.LoadConfig(config.Options{ConfDir: g.conf, DataDir: g.dir, Host: &host, Set: []string{
		"bindAddress=127.0.0.1", "mqttPort=" + portOf(g.addr), "mqttWsPort=off", "exporterPort=off",
		"consolePort=" + portOf(g.console), "consoleAddress=127.0.0.1",
	}})
	testutil.Must(g.t, err)
	return cfg
}

func (g *gateway) startOn(host config.Host) {
	g.stop()
	g.node = nodetest.Start(g.t, g.load(host), nodetest.Options{})
}

// expectID checks the ID in the status, and in the notifications on both brokers.
func (g *gateway) expectID(id string) {
	g.t.Helper()
	g.await("the bridge is connected as "+id, func(b *admin.Bridge) bool { return b.State == "connected" && b.ClientID == id })
	state := "$SYS/broker/connection/" + id + "/state"
	for _, b := range []*broker{g.broker, g.hub} {
		c := b.subscriber("monitor", state)
		c.ReceiveMessage(state, "1", 1)
		c.Disconnect()
	}
}

// queueCommand stops the gateway, and then publishes a command for a valve behind it.
func (g *gateway) queueCommand() {
	valve := g.client("valve", mqtttest.Persistent)
	valve.Subscribe("commands/#", 1)
	valve.Disconnect()
	g.stop()
	g.hub.client("office").Publish("commands/valve", "open", 1)
}

func (g *gateway) expectCommand() {
	g.t.Helper()
	g.client("valve", mqtttest.Persistent).ReceiveMessage("commands/valve", "open", 1)
}

func (g *gateway) expectWarnings(want int) {
	g.t.Helper()
	if log := g.node.Log(); strings.Count(log, changedID) != want {
		g.t.Fatalf("want %d warnings about the client ID:\n%s", want, log)
	}
}

func machine(name string) config.Host   { return config.Host{Name: name} }
func container(name string) config.Host { return config.Host{Name: name, IsContainer: true} }

func TestClientIDInAContainer(t *testing.T) {
	for name, change := range map[string]func(*gateway){
		"only the host name": func(*gateway) {},
		"other rules":        func(g *gateway) { g.write("bridge.up.topics=commands/# in 1; alarms/# out 1") },
		"another address":    func(g *gateway) { g.write("bridge.up.address=127.0.0.1:1," + g.hub.addr) },
		"a discarded backlog": func(g *gateway) {
			g.startOn(container("second"))
			g.expectID("first-up")
			g.call(http.MethodDelete, "/client?id=$bridge/up")
			g.await("the bridge has a new session", func(b *admin.Bridge) bool { return b.Connects == 2 })
		},
		"clientId for a while": func(g *gateway) {
			g.write("bridge.up.clientId=chosen-up")
			g.startOn(container("second"))
			g.expectID("chosen-up")
			g.write("")
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			g := newGateway(t)
			g.startOn(container("first"))
			g.expectID("first-up")
			g.queueCommand()

			change(g)
			g.startOn(container("last"))
			time.Sleep(time.Minute) // for the fallback address
			g.expectID("first-up")
			g.expectCommand()
			g.expectWarnings(0)
		})
	}

	// The operator may have given the ID its permissions on the hub in the meantime.
	testutil.Simulate(t, "before the first connection", func(t *testing.T) {
		g := newGateway(t)
		g.hub.stop()
		g.startOn(container("first"))
		g.awaitState("disconnected")
		g.stop()
		g.hub.start()
		g.startOn(container("last"))
		g.expectID("first-up")
	})

	testutil.Simulate(t, "a chosen ID is not a default", func(t *testing.T) {
		g := newGateway(t)
		g.write("bridge.up.clientId=chosen-up")
		g.startOn(container("first"))
		g.expectID("chosen-up")
		g.write("")
		g.startOn(container("last"))
		g.expectID("last-up")
	})

	testutil.Simulate(t, "a chosen notification topic stays", func(t *testing.T) {
		g := newGateway(t)
		g.write("bridge.up.notificationTopic=link")
		for _, host := range []string{"first", "last"} {
			g.startOn(container(host))
			g.awaitState("connected")
		}
		g.hub.subscriber("monitor", "link").ReceiveMessage("link", "1", 1)
	})
}

// Version 0.7 ran this bridge on the host "vm". Upgrading a container changes the host name too.
func TestClientIDAfterAnUpgrade(t *testing.T) {
	for _, c := range []struct {
		host     config.Host
		id       string
		warnings int
	}{{container("new"), "vm-cloud", 0}, {machine("vm"), "vm-cloud", 0}, {machine("new"), "new-cloud", 1}} {
		testutil.Simulate(t, fmt.Sprint(c.host), func(t *testing.T) {
			sample, err := zip.OpenReader("../../tests/migrate/testdata/dab92286/default-id.zip")
			testutil.Must(t, err)
			defer func() { _ = sample.Close() }()
			g := newGateway(t)
			testutil.Must(t, os.CopyFS(g.dir, sample))
			g.name = "cloud"
			g.write("")

			g.startOn(c.host)
			g.expectID(c.id)
			g.expectWarnings(c.warnings)
		})
	}
}

func TestClientIDOnAMachine(t *testing.T) {
	testutil.Simulate(t, "following the warning", func(t *testing.T) {
		g := newGateway(t)
		g.startOn(machine("first.example"))
		g.expectID("first-example-up")
		g.expectWarnings(0)
		g.queueCommand()

		g.startOn(machine("second"))
		g.expectID("second-up")
		g.expectWarnings(1)
		g.write(regexp.MustCompile(`old=first-example-up .*add this line and reload: ([^"]+)`).FindStringSubmatch(g.node.Log())[1])
		g.node.Reload(g.load(machine("second")))
		g.expectID("first-example-up")
		g.expectCommand()

		g.startOn(machine("third"))
		g.expectID("first-example-up")
		g.expectWarnings(0)
	})

	testutil.Simulate(t, "a copy is warned once", func(t *testing.T) {
		g := newGateway(t)
		for i, host := range []string{"image", "copy", "copy"} {
			g.startOn(machine(host))
			g.expectID(host + "-up")
			g.expectWarnings(i % 2)
		}
	})
}
