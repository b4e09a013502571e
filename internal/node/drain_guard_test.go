package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/nodetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fill connects devices of a user until the node refuses one, with or without a CONNACK.
func (s *simulated) fill(user, prefix string, options ...mqtttest.Option) {
	s.t.Helper()
	for i := range 200 {
		c := s.beginConnect(fmt.Sprint(prefix, i), append(options, loginAs(user))...)
		p, _ := c.Read(time.Minute)
		if ack, ok := p.(*mqtt.Connack); !ok || ack.Code != mqtt.Success {
			_ = c.Close() // the broker may have closed it first
			return
		}
	}
	s.t.Fatal("the node has refused no device")
}

func TestDrainWaitsForTheStore(t *testing.T) {
	for name, kind := range map[string]mqtttest.Option{"persistent": forAnHour, "clean with a will": withOfflineWill} {
		testutil.Simulate(t, name, func(t *testing.T) {
			nodes := startToDrain(t, 2)
			a, b := nodes[0], nodes[1]
			a.connectDevices("d", 100, kind)
			a.expectOutput("nodes drain mqtt-0 --keep 0 --over 5s", "<nil>")
			a.expectService(10*time.Second+450*time.Millisecond, false, 90)

			// The nodes can still ask each other.
			release := a.cluster.System.HoldSessionLog()
			a.expectService(5*time.Second, false, 88)
			for _, n := range nodes {
				n.expectOutput("nodes", "mqtt-0 .*: it is waiting for RocketMQ to store")
				n.expectResponse("alice GET /api/v1/nodes", `"phase":"moving","waitingFor":"store"`)
				n.expectResponse("alice GET /nodes", "waiting for RocketMQ to store")
			}
			a.expectService(time.Minute, false, 88)

			release()
			testutil.Eventually(t, "the drain continues", func() bool { return a.Node().Sessions().CountDevices() < 88 })
			time.Sleep(time.Second)
			if got := a.Node().Sessions().CountDevices(); got < 60 {
				t.Errorf("the drain has caught up, and left %d devices", got)
			}
			b.expectOutput("nodes", "it is disconnecting all devices")
			a.expectService(15*time.Second, false, 0)
			b.expectOutput("nodes", "it has been drained")
		})
	}
}

func TestWaitingDrainIsCanceledReplacedOrOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startToDrain(t, 2, "stopTimeout=6s")[0]
		a.connectDevices("d", 1, forAnHour)
		a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
		time.Sleep(10*time.Second - time.Millisecond)
		t.Cleanup(a.cluster.System.HoldSessionLog())

		// An operator stops a node that is drained, so its last batch has to be stored first.
		time.Sleep(20 * time.Second)
		a.expectOutput("nodes", "waiting for RocketMQ to store")
		a.expectOutput("nodes drain mqtt-0 --cancel", "ended the drain")
		a.expectOutput("nodes", "!draining")
		a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
		time.Sleep(20 * time.Second)
		a.expectOutput("nodes", "waiting for RocketMQ to store")

		began := time.Now()
		a.Stop()
		if took := time.Since(began); took > 6*time.Second {
			t.Errorf("the shutdown took %v", took)
		}
	})
}

// A node that cannot hear the others has no evidence, neither to move a device nor to end a drain.
func TestDrainOutlastsAnOutage(t *testing.T) {
	for name, affected := range map[string]int{"this node": 1, "all nodes": 2} {
		testutil.Simulate(t, name, func(t *testing.T) {
			nodes := startToDrain(t, 2)
			a := nodes[0]
			interrupt := func(devices int, shown string) {
				var heals []func()
				for _, n := range nodes[:affected] {
					heals = append(heals, n.cut())
				}
				a.expectService(time.Minute, false, devices)
				a.expectOutput("nodes", shown)
				for _, heal := range heals {
					heal()
					time.Sleep(3 * time.Second) // one node recovers before the other
				}
			}

			a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
			time.Sleep(20 * time.Second)
			interrupt(0, "it has been drained")
			a.expectService(time.Minute, false, 0)

			a.connectDevices("d", 10)
			a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
			time.Sleep(time.Second)
			interrupt(10, "waiting for another node")
			a.expectService(time.Minute, false, 0)
			a.expectOutput("events", "!drain ended early")
		})
	}
}

// A restarted broker serves the nodes before it has registered. They then all answer that they are
// not ready.
func TestDrainOutlastsAnUnregisteredBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := startToDrain(t, 2)[0]
		a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
		list := func(brokers []*testkit.FakeBroker) {
			a.cluster.Mu.Lock()
			defer a.cluster.Mu.Unlock()
			a.cluster.Brokers = brokers
		}

		brokers := a.cluster.Brokers
		list(nil)
		time.Sleep(time.Minute)
		a.expectOutput("nodes", "mqtt-1 .* running +failing")
		list(brokers)
		a.expectService(time.Minute, false, 0)
	})
}

func TestDrainDoesNotTrustTheLastAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startToDrain(t, 2)
		a, b := nodes[0], nodes[1]
		a.connectDevices("d", 10, forAnHour)
		a.expectOutput("nodes drain mqtt-0 --keep 0 --over 1s", "<nil>")
		time.Sleep(8 * time.Second)
		t.Cleanup(b.cut())

		a.expectService(12*time.Second, true, 10)
		a.expectOutput("events", "drain ended early.*no other node is ready")
	})
}

func TestDrainEndsAtTheLimitsOfAnotherNode(t *testing.T) {
	withLargeWill := func(p *mqtt.Connect) {
		withOfflineWill(p)
		p.Will.Payload = make([]byte, 16_000)
	}
	for settings, key := range map[string]string{
		"maxConn=10":                    "maxConn",
		"maxConn=10 isolateUsers=false": "maxConn",
		"maxConnPerUser=10":             "maxConnPerUser",
		"maxConnPerAddress=10":          "maxConnPerAddress",
		"maxConnectRatePerUser=1":       "maxConnectRatePerUser",
		"maxConnectRatePerAddress=1":    "maxConnectRatePerAddress",

		"memoryLimit=128MB": "memoryLimit",
		"mqttPort=off listener.field.port=0 listener.field.maxConn=5": "listener.field.maxConn",
	} {
		testutil.Simulate(t, settings, func(t *testing.T) {
			common := []string{"passwordFile=" + writeLogins(t, "", "pump", "meter")}
			a := startToDrain(t, 1, common...)[0]
			if key == "memoryLimit" { // about a megabyte is free
				used := nodetest.Config(t, "", "memoryLimit=128MB").MemoryBudget().Heap / 100 * 86
				a.cluster.memory = func(bool) int64 { return used }
			}
			b := a.cluster.start(0, append(append(common, "localAddress=mqtt-1"), strings.Fields(settings)...)...)
			time.Sleep(3 * time.Second)
			a.connectDevices("d", 3, loginAs("pump"))
			a.expectOutput("nodes drain mqtt-0 --keep 0 --over 1s", "<nil>")
			a.expectService(20*time.Second, false, 0)

			b.fill("pump", "d", withLargeWill)
			a.expectService(2*time.Second, true, 0)
			a.expectOutput("events", "drain ended early.*mqtt-1 .* refuses clients at its limit "+key+":", "raise "+key)
		})
	}
}

func TestDrainIgnoresRefusalsThatDoNotConcernIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		common := []string{"passwordFile=" + writeLogins(t, "", "pump", "meter"), "maxConnPerUser=5", "maxFailedLogins=3"}
		nodes := startToDrain(t, 2, common...)
		a, b := nodes[0], nodes[1]
		full := a.cluster.start(0, append(common, "maxConn=2")...)
		a.connectDevices("d", 3, loginAs("pump"))
		b.expectOutput("bans add client stolen --yes", "<nil>")
		b.fill("pump", "before-")
		time.Sleep(3 * time.Second)

		a.expectOutput("nodes drain mqtt-0 --keep 0 --over 10s", "<nil>")
		for i := range 30 {
			time.Sleep(time.Second)
			b.fill("meter", fmt.Sprint("faulty-", i, "-"))
			b.fill("intruder", fmt.Sprint("guess-", i, "-"))
			b.visit("stolen", "pump", mqtt.Banned)
			full.fill("pump", fmt.Sprint("late-", i, "-")) // the load balancer avoids this node
		}
		a.expectService(0, false, 0)

		// The events of a restarted node begin anew.
		full.Stop()
		restarted := a.cluster.start(0, common...)
		a.expectService(10*time.Second, false, 0)
		restarted.fill("pump", "d")
		a.expectService(2*time.Second, true, 0)
		a.expectOutput("events", `drain ended early.*maxConnPerUser`, `faulty device of the user "pump"`)
	})
}

func TestDrainIgnoresRefusalsFromAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t, "maxConnPerAddress=3")
		a, b := c.nodes[0], c.nodes[1]
		a.connectDevices("d", 1)
		a.expectOutput("nodes drain mqtt-0 --keep 0", "<nil>")
		time.Sleep(20 * time.Second)

		c.lost.Store(regexp.MustCompile(`"events"`))
		b.fill("", "early-")
		time.Sleep(time.Minute)
		c.lost.Store(nil)
		a.expectService(10*time.Second, false, 0)

		// A lost answer does not hide a refusal.
		c.lost.Store(regexp.MustCompile(`"events"`))
		b.fill("", "late-")
		time.Sleep(3 * time.Second)
		c.lost.Store(nil)
		a.expectService(2*time.Second, true, 0)
	})
}
