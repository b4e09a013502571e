package bridge_test

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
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
	"github.com/rocketmqtt/rocketmqtt/internal/ops/transfer/exportfile"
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
	set  []string // further settings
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
	cfg, _, err := node.LoadConfig(config.Options{ConfDir: g.conf, DataDir: g.dir, Host: &host, Set: append([]string{
		"bindAddress=127.0.0.1", "mqttPort=" + portOf(g.addr), "mqttWsPort=off", "exporterPort=off",
		"consolePort=" + portOf(g.console), "consoleAddress=127.0.0.1",
	}, g.set...)})
	testutil.Must(g.t, err)
	return cfg
}

func (g *gateway) startOn(host config.Host) {
	g.stop()
	g.node = nodetest.Start(g.t, g.load(host), nodetest.Options{})
}

// idOn starts the gateway, and returns the client ID with which its bridge connects.
func (g *gateway) idOn(host config.Host) string {
	g.t.Helper()
	g.startOn(host)
	id := g.awaitState("connected").ClientID
	g.expectID(id)
	return id
}

// twin returns a gateway with the same bridge and hub, and with no data.
func (g *gateway) twin() *gateway {
	return &gateway{broker: newBroker(g.t), hub: g.hub, name: g.name, conf: g.conf, set: g.set}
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
			g.idOn(container("second"))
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
			id := g.idOn(container("first"))
			g.queueCommand()

			change(g)
			g.startOn(container("last"))
			time.Sleep(time.Minute) // for the fallback address
			g.expectID(id)
			g.expectCommand()
			g.expectWarnings(0)
		})
	}

	// The operator may have given the ID its permissions on the hub in the meantime.
	testutil.Simulate(t, "before the first connection", func(t *testing.T) {
		g := newGateway(t)
		g.hub.stop()
		g.startOn(container("first"))
		id := g.awaitState("disconnected").ClientID
		g.stop()
		g.hub.start()
		g.startOn(container("last"))
		g.expectID(id)
	})

	testutil.Simulate(t, "a chosen ID is not a default", func(t *testing.T) {
		g := newGateway(t)
		g.write("bridge.up.clientId=chosen-up")
		g.startOn(container("first"))
		g.expectID("chosen-up")
		g.write("")
		if id := g.idOn(container("last")); !strings.HasPrefix(id, "last-up-") {
			t.Errorf("got %s", id)
		}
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
			g.startOn(c.host)
			g.expectID(c.id)
		})
	}
}

func TestClientIDOnAMachine(t *testing.T) {
	testutil.Simulate(t, "following the warning", func(t *testing.T) {
		g := newGateway(t)
		id := g.idOn(machine("first.example"))
		g.expectWarnings(0)
		g.queueCommand()

		g.idOn(machine("second"))
		g.expectWarnings(1)
		g.write(regexp.MustCompile(`old=` + id + ` .*add this line and reload: ([^"]+)`).FindStringSubmatch(g.node.Log())[1])
		g.node.Reload(g.load(machine("second")))
		g.expectID(id)
		g.expectCommand()

		g.startOn(machine("third"))
		g.expectID(id)
		g.expectWarnings(0)
	})

	// The host names differ only in the part that the ID has no room for.
	testutil.Simulate(t, "a copy is warned once", func(t *testing.T) {
		g := newGateway(t)
		var ids []string
		for i, host := range []string{"image", "copy", "copy", "image"} {
			ids = append(ids, g.idOn(machine("a-rather-long-host-name-"+host)))
			g.expectWarnings(i % 2)
		}
		if ids[0] == ids[1] || ids[1] != ids[2] || ids[3] != ids[0] || len(ids[0]) > 23 {
			t.Errorf("the IDs are %q", ids)
		}
	})
}

func TestTwinsHaveTheirOwnClientIDs(t *testing.T) {
	for _, persistence := range []string{"persistence=true", "persistence=false"} {
		for _, host := range []config.Host{machine("raspberrypi"), container("gateway"), {}} {
			testutil.Simulate(t, fmt.Sprint(persistence, host), func(t *testing.T) {
				north := newGateway(t)
				north.set = []string{persistence}
				id := north.idOn(host)
				north.stop()
				if other, again := north.twin().idOn(host), north.idOn(host); other == id || again != id {
					t.Errorf("the ID is %s and then %s, and the twin has %s", id, again, other)
				}
			})
		}
	}
}

// The target of an import has started with an ID of its own, unless the bridge is added afterwards.
func TestClientIDMovesWithAnExport(t *testing.T) {
	for _, c := range []struct{ configured, released bool }{{true, false}, {false, false}, {true, true}, {false, true}} {
		testutil.Simulate(t, fmt.Sprintf("%+v", c), func(t *testing.T) {
			source := newGateway(t)
			id := source.idOn(container("vm"))
			file := source.get("/export")
			source.stop()
			if c.released {
				id, file = "vm-up", exportOf08(t)
			}

			target := source.twin()
			if c.configured {
				target.idOn(container("vm"))
			} else {
				target.start()
			}
			response, err := target.http.Post("http://"+target.console+"/api/v1/import", "application/x-ndjson", strings.NewReader(file))
			testutil.Must(t, err)
			report, err := io.ReadAll(response.Body)
			testutil.Must(t, errors.Join(err, response.Body.Close()))
			t.Logf("%s", report)
			if c.configured {
				target.expectID(id)
			}
			target.startOn(container("vm"))
			target.expectID(id)
		})
	}
}

// exportOf08 returns an export that says nothing about the client ID of the bridge up.
func exportOf08(t *testing.T) string {
	var file strings.Builder
	w := exportfile.NewWriter[int](&file, exportfile.Header{ID: "08"})
	testutil.Must(t, w.Write(exportfile.Record{
		Session: &exportfile.Session{Client: "$bridge/up", User: "$bridge", Expiry: exportfile.NeverExpires},
	}))
	testutil.Must(t, w.Finish())
	return file.String()
}
