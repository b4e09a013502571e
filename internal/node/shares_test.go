package node_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fleetSettings returns the settings for the isolated users pump and meter, followed by more.
func fleetSettings(t *testing.T, more ...string) []string {
	hash, err := auth.HashPassword("secret", 1)
	testutil.Must(t, err)
	path := filepath.Join(t.TempDir(), "passwords")
	testutil.Must(t, os.WriteFile(path, []byte("pump:"+hash+"\nmeter:"+hash+"\n"), 0o600))
	return append([]string{"passwordFile=" + path, "delayedPublish=true"}, more...)
}

func asDevice(user string) mqtttest.Option {
	return func(p *mqtt.Connect) {
		p.HasUsername, p.Username, p.HasPassword, p.Password = true, []byte(user), true, []byte("secret")
	}
}

// A grab asks for units of a resource all at once, under new names, and returns how many it got.
type grab func(n *simulated, user, prefix string, units int) int

func grabClients(options ...mqtttest.Option) grab {
	return func(n *simulated, user, prefix string, units int) (got int) {
		clients := make([]*mqtttest.Client, units)
		for i := range clients {
			clients[i] = n.Dial(mqtt.V5)
		}
		for i, c := range clients { // Conn.Send does not wait for the node
			hello := mqtttest.Hello(fmt.Sprint(user, prefix, i), options...)
			asDevice(user)(hello)
			testutil.Must(n.t, c.Conn.Send(hello))
		}

		for _, c := range clients {
			switch code := c.ReadConnackCode(); code {
			case mqtt.Success:
				got++
			case mqtttest.Closed:
				_ = c.Close()
			default:
				n.t.Errorf("refused with %v", code)
			}
		}
		return got
	}
}

func grabMessages(root string, retain bool, size int) grab {
	return func(n *simulated, user, prefix string, units int) (got int) {
		c, branch := n.Connect(user, asDevice(user)), root+user+prefix
		defer c.Disconnect()
		var packets []wire.Packet
		for i := range units {
			p := c.Message(fmt.Sprint(branch, "/", i), strings.Repeat("x", size), 1)
			p.Retain, packets = retain, append(packets, p)
		}
		c.MustSend(packets...)

		for range units {
			if code := mqtttest.Expect[mqtt.Ack](c).Code; code < mqtt.UnspecifiedError {
				got++
			} else if retain || code != mqtt.QuotaExceeded {
				n.t.Errorf("refused with %v", code)
			}
		}
		if retain {
			var err error
			got, err = n.admin().CountRetained(branch + "/#")
			testutil.Must(n.t, err)
		}
		return got
	}
}

// sharedLimit has room for 20 units.
type sharedLimit struct {
	setting string
	grab    grab
	problem *health.Kind
}

func storedLimits() []sharedLimit {
	return []sharedLimit{
		{"maxSessions=20", grabClients(mqtttest.Persistent), health.ConnectsRefused},
		{"maxRetainedTopicNum=20", grabMessages("fleet/", true, 1), health.MessagesDropped},
		{"maxDelayedMessages=20", grabMessages("$delayed/3600/fleet/", false, 1), health.PublishesRefused},
		{"maxRetainedBytes=1MB", grabMessages("fleet/", true, 51_000), health.MessagesDropped},
		{"maxDelayedBytes=20KB", grabMessages("$delayed/3600/fleet/", false, 990), health.PublishesRefused},
	}
}

func (l sharedLimit) expect(n *simulated, user, prefix string, units, want int) {
	n.t.Helper()
	if got := l.grab(n, user, prefix, units); got != want {
		n.t.Errorf("%s got %d of %d units, want %d", user, got, units, want)
	}
}

func (s *simulated) expectHolder(kind *health.Kind, user string) {
	s.t.Helper()
	all := overviewOf(s.admin()).Problems
	names := func(p health.Problem) bool {
		return p.Is(kind) && strings.Contains(p.Text, fmt.Sprintf("user %q holds", user))
	}
	if !slices.ContainsFunc(all, names) {
		s.t.Errorf("%s does not name %s: %+v", kind.Name, user, all)
	}
}

func TestShareOutlastsRestart(t *testing.T) {
	for _, l := range storedLimits() {
		testutil.Simulate(t, l.setting, func(t *testing.T) {
			cfg := nodetest.Config(t, "", fleetSettings(t, l.setting, "flushDiskType=ASYNC_FLUSH")...)
			n := &simulated{t: t, harness: nodetest.Start(t, cfg, nodetest.Options{})}
			l.expect(n, "pump", "a", 30, 16)
			n.expectHolder(l.problem, "pump")

			n.Stop()
			n.harness = nodetest.Start(t, cfg, nodetest.Options{})
			l.expect(n, "pump", "b", 3, 0)
			l.expect(n, "meter", "a", 3, 3)
		})
	}
}

func TestShareSpansNodes(t *testing.T) {
	for _, l := range testutil.Sample(2, storedLimits()) {
		testutil.Simulate(t, l.setting, func(t *testing.T) {
			cluster, settings := startUnevenCluster(t), fleetSettings(t, l.setting)
			a, b := cluster.start(0, settings...).simulated, cluster.start(0, settings...).simulated
			l.expect(a, "pump", "a", 6, 6)
			l.expect(b, "pump", "b", 6, 6)
			l.expect(a, "pump", "c", 20, 4)
			l.expect(b, "pump", "d", 20, 0)
			l.expect(cluster.start(0, settings...).simulated, "pump", "e", 2, 0)
			l.expect(b, "meter", "a", 3, 3)
			b.expectHolder(l.problem, "pump")
		})
	}
}

func TestFullLimitNamesItsHolder(t *testing.T) {
	for _, l := range append(storedLimits(), sharedLimit{"maxConn=20", grabClients(), health.ConnectsRefused}) {
		testutil.Simulate(t, l.setting, func(t *testing.T) {
			n := simulate(t, fleetSettings(t, l.setting, "isolateUsers=false")...)
			l.expect(n, "pump", "a", 20, 20)
			l.expect(n, "meter", "a", 10, 0)
			n.expectHolder(l.problem, "pump")
			if l.setting == "maxConn=20" {
				n.expectHolder(health.ConnectionsNearLimit, "pump")
				n.expectHolder(health.NotAcceptingClients, "pump")
			}
		})
	}
}

func TestImportIgnoresShares(t *testing.T) {
	for _, l := range storedLimits()[:3] {
		testutil.Simulate(t, l.setting, func(t *testing.T) {
			source, target := simulate(t, fleetSettings(t)...), simulate(t, fleetSettings(t, l.setting)...)
			l.expect(source, "pump", "a", 19, 19)
			if leftOut := source.copyTo(target); leftOut != nil {
				t.Errorf("left out %+v", leftOut)
			}
			l.expect(target, "pump", "b", 1, 0)
			l.expect(target, "meter", "a", 1, 1)
		})
	}
}

func TestConnectionShareAllowsTakeovers(t *testing.T) {
	for _, settings := range []string{"maxConn=20", "mqttPort=off listener.field.port=1883 listener.field.maxConn=20"} {
		testutil.Simulate(t, settings, func(t *testing.T) {
			n, l := simulate(t, fleetSettings(t, strings.Fields(settings)...)...), sharedLimit{grab: grabClients()}
			old := n.Connect("pump", asDevice("pump"))
			l.expect(n, "pump", "a", 18, 15)
			other := n.Connect("meter", asDevice("meter")) // now pump is above its share

			again := n.Connect("pump", asDevice("pump"))
			old.Drop()
			other.Disconnect()
			l.expect(n, "pump", "b", 1, 0)
			again.Disconnect()
			l.expect(n, "pump", "c", 2, 1)
		})
	}
}

func TestRefusedSocketsLeaveRoom(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		n := simulate(t, fleetSettings(t, "maxConn=20")...)
		for i := range 30 { // none of them is closed
			c := n.Dial(mqtt.V5)
			c.MustSend(mqtttest.Hello(fmt.Sprint(i), asDevice("pump")))
			c.ReadConnackCode()
		}
		n.Connect("meter", asDevice("meter"))
	})
}

func TestSessionShareAllowsWhatExists(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		l, pump := storedLimits()[0], asDevice("pump")
		n := simulate(t, fleetSettings(t, l.setting)...)
		l.expect(n, "pump", "a", 16, 16)
		l.expect(n, "meter", "a", 2, 2)
		l.expect(n, "pump", "a", 16, 16)
		n.Connect("pumpa0", pump, mqtttest.Persistent, func(p *mqtt.Connect) { p.CleanStart = true })

		// The session that only holds a will is no way around the share.
		clean := n.Connect("pumpb0", pump, withOfflineWill)
		l.expect(n, "pump", "b", 1, 0)
		clean.Ping()

		n.Connect("pumpa0", pump).Disconnect()
		n.Connect("pumpa1", pump).Disconnect()
		l.expect(n, "pump", "c", 3, 1)
	})
}

func TestRetainedShareAllowsReplacements(t *testing.T) {
	onBothStores(t, func(t *testing.T, start func(...string) *simulated) {
		n := start(fleetSettings(t, "maxRetainedBytes=1MB")...)
		for i, step := range []struct {
			user, topic string
			kilobytes   int
			fits        bool
		}{
			{"pump", "t/1", 900, false},
			{"pump", "t/1", 400, true},
			{"pump", "t/2", 400, true},
			{"meter", "t/3", 100, true}, // now pump is above its share
			{"pump", "t/1", 400, true},
			{"pump", "t/1", 500, true},
			{"pump", "t/1", 600, false}, // beyond the limit itself
			{"pump", "t/1", 399, true},
			{"pump", "t/4", 1, false},
			{"meter", "t/1", 399, true}, // the message changes hands
			{"pump", "t/4", 1, true},
			{"pump", "t/4", 300, false},
			{"pump", "t/2", 0, true},
			{"pump", "t/4", 300, true},
		} {
			before := n.Node().Metric("messages_dropped_total")
			accepted := acceptsRetained(n.Connect(step.user, asDevice(step.user)), step.topic, strings.Repeat("x", step.kilobytes<<10))
			time.Sleep(time.Second / 10)
			if fits := accepted && n.Node().Metric("messages_dropped_total") == before; fits != step.fits {
				t.Fatalf("step %d: %+v", i, step)
			}
		}
	})
}

func TestMemoryShare(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		// About a megabyte is free, and no collection ever shows the subscriptions.
		cfg, pump := nodetest.Config(t, "", fleetSettings(t, "memoryLimit=64MB", "flushDiskType=ASYNC_FLUSH")...), asDevice("pump")
		var percent atomic.Int64
		percent.Store(85)
		control := node.Control{Memory: func(bool) int64 { return cfg.MemoryBudget().Heap / 100 * percent.Load() }}
		n := &simulated{t: t, harness: nodetest.Start(t, cfg, nodetest.Options{Control: control})}
		filter := func(i int) string { return fmt.Sprint(i, "/", strings.Repeat("x", 60_000)) }
		fill := func(id string) *mqtttest.Client {
			c := n.Connect(id, pump, mqtttest.Persistent)
			for i := range 14 {
				if code := c.TrySubscribe(1, filter(i))[0]; (code == mqtt.QuotaExceeded) != (i >= 11) {
					t.Fatalf("%s got %v for filter %d", id, code, i)
				}
			}
			return c
		}
		fill("pumpa0").Disconnect()
		fill("pump")
		n.Connect("meter", asDevice("meter")).Subscribe(filter(0), 1)

		// Above its share, the user keeps what it has, but cannot load a second session.
		c := n.Connect("pump", pump, mqtttest.Persistent)
		c.Subscribe(filter(0), 2)
		sharedLimit{grab: grabClients(mqtttest.Persistent)}.expect(n, "pump", "a", 1, 0)
		c.Unsubscribe(filter(0), filter(1))
		c.Subscribe(filter(20), 1)
		c.Disconnect()
		n.Connect("pumpa0", pump, mqtttest.Persistent)

		n.expectHolder(health.MemoryShort, "pump")
		n.Connect("meter", asDevice("meter")).Subscribe("fleet/meter", 1)
	})
}

// MQTT 3 can refuse a publish only by closing the connection. The client must still get to read the
// backlog that has used up its share.
func TestDiskShareLetsMQTT3Read(t *testing.T) {
	testutil.Simulate(t, "standalone", func(t *testing.T) {
		n, pump := simulate(t, fleetSettings(t, "persistence=false", "maxMemoryStoreBytes=32MB")...), asDevice("pump")
		c := n.Connect("old", pump, mqtttest.V311, mqtttest.Persistent)
		c.Subscribe("fleet/#", 1)
		c.Disconnect()
		const size = 400_000
		stored := 0
		for i := range 8 {
			stored += grabMessages("fleet/", false, size)(n, "pump", fmt.Sprint(i), 10)
			time.Sleep(3 * time.Second)
		}
		n.expectHolder(health.PublishesRefused, "pump")
		n.Connect("meter", asDevice("meter")).Publish("meter", strings.Repeat("x", size), 1)

		c = n.Connect("old", pump, mqtttest.V311, mqtttest.Persistent)
		c.MustSend(c.Message("other", strings.Repeat("x", 2*size), 1))
		time.Sleep(10 * time.Second)
		for range stored {
			c.Receive()
		}
		time.Sleep(5 * time.Second)
		n.Connect("pump", pump).Publish("other", strings.Repeat("x", 2*size), 1)
	})
}
