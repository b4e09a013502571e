package node_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startToDrain starts the nodes mqtt-0, mqtt-1 and so on.
func startToDrain(t *testing.T, count int, settings ...string) (nodes []*unevenNode) {
	c := startUnevenCluster(t)
	for i := range count {
		nodes = append(nodes, c.start(0, append(settings, fmt.Sprint("localAddress=mqtt-", i))...))
	}
	time.Sleep(3 * time.Second)
	return nodes
}

func (n *operatedNode) connectDevices(prefix string, count int, options ...mqtttest.Option) (all []*mqtttest.Client) {
	for i := range count {
		all = append(all, n.Connect(fmt.Sprint(prefix, i), options...))
	}
	return all
}

// expectService waits, and then checks the probes and the number of devices.
func (n *operatedNode) expectService(after time.Duration, ready bool, devices int) {
	n.t.Helper()
	time.Sleep(after)
	liveness, readiness := n.Node().Probe()
	if got := n.Node().Sessions().CountDevices(); liveness != nil || (readiness == nil) != ready || got != devices {
		n.t.Fatalf("liveness %v, readiness %v, %d devices; want ready=%t, %d devices", liveness, readiness, got, ready, devices)
	}
}

func TestDrainMovesTheSurplus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startToDrain(t, 2, "enableMetaModule=false", "webhook.alarms.url=http://127.0.0.1:9", "webhook.alarms.topics=fleet/alarm")
		a, b := nodes[0], nodes[1]
		b.expectOutput("nodes drain mqtt-0", "nothing to move") // a mean of 0 does not keep it out
		a.expectService(0, true, 0)

		// No announcement has counted these devices yet, and the webhook is not one of them.
		clean := a.connectDevices("clean-", 10)
		persistent := a.connectDevices("persistent-", 10, forAnHour)
		b.expectOutput("nodes drain mqtt-0 --over 1m", "has 20 devices", "all but 10 devices", "note: an AWS", "!StatefulSet", "<nil>")
		a.expectService(9*time.Second, false, 20)
		a.expectService(28*time.Second, false, 15)
		for i, n := range nodes {
			n.expectOutput("status", `mqtt-0 .* draining +healthy`, "is disconnecting all but 10", "!Problem", "<nil>")
			n.expectOutput(fmt.Sprint("events --node mqtt-", i), `drain node.*mqtt-0 to 10 devices over 1m0s`, "alice")
			if problems := n.expectExportedProblems(); len(problems) > 0 {
				t.Errorf("the drain caused %v", problems)
			}
		}

		a.expectService(40*time.Second, true, 10)
		b.expectOutput("nodes", "!draining")
		for i := range clean {
			clean[i].Ping()
			persistent[i].ExpectClose()
			b.expectResumed(fmt.Sprint("persistent-", i))
		}
	})
}

func TestDrainGivesWillsTheirGrace(t *testing.T) {
	all := []string{"away-clean", "away-persistent", "other-clean", "other-persistent", "same-clean", "same-persistent"}
	for grace, want := range map[string][]string{"10s": all[:2], "0s": all} {
		testutil.Simulate(t, grace, func(t *testing.T) {
			nodes := startToDrain(t, 2, "willGrace="+grace)
			a, b := nodes[0], nodes[1]
			connect := func(n *unevenNode, id string) {
				n.Connect(id, withOfflineWill, func(p *mqtt.Connect) {
					p.Will.Payload = []byte(id)
					if strings.HasSuffix(id, "persistent") {
						forAnHour(p)
					}
				})
			}
			monitor := b.Connect("monitor")
			monitor.Subscribe("fleet/state", 1)
			for _, id := range all {
				connect(a, id)
			}

			a.expectOutput("nodes drain mqtt-0 --keep 0 --over 1s", "<nil>")
			a.expectService(19*time.Second, false, 0)
			for i := range 2 {
				connect(b, all[2+i])
				connect(a, all[4+i])
			}
			a.expectService(30*time.Second, false, 2)

			var got []string
			for range want {
				got = append(got, string(monitor.Receive().Payload))
			}
			monitor.Ping() // fails after a further will
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("got the wills of %v, want %v", got, want)
			}
		})
	}
}

func TestDrainIsCanceledReplacedOrOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nodes := startToDrain(t, 2, "drainTime=1m")
		a, b := nodes[0], nodes[1]
		devices := a.connectDevices("d", 10)
		b.expectOutput("nodes drain mqtt-0 --keep 0 --over 20s", "<nil>")
		a.expectService(13*time.Second, false, 8)
		b.expectOutput("nodes drain mqtt-0 --cancel", "ended the drain")
		b.expectOutput("nodes drain mqtt-0 --cancel", "not being drained", "<nil>")
		a.expectService(20*time.Second, true, 8)

		b.expectOutput("nodes drain mqtt-0 --keep 0 --over 1s", "<nil>")
		b.expectOutput("nodes drain mqtt-0 --keep 6 --over 1s", "<nil>")
		a.expectService(12*time.Second, false, 6)
		a.Connect("bypasses-the-balancer")
		a.expectService(5*time.Second, true, 7)
		a.expectText(a.Log(), "devices connected to this node while it was being drained")

		b.expectOutput("nodes drain mqtt-0 --keep 0 --over 1h", "<nil>")
		a.expectService(11*time.Second, false, 6)
		a.BeginStop()
		b.expectOutput("nodes drain mqtt-0 --keep 0", "the server is stopping")
		b.expectOutput("nodes drain mqtt-1", "no other node is ready")
		for _, d := range devices {
			d.ExpectClose()
		}
	})
}

func TestDrainLeavesAReadyNode(t *testing.T) {
	for name, end := range map[string]func(other, drained *unevenNode){
		"stop":  func(other, _ *unevenNode) { other.Stop() },
		"crash": (*unevenNode).crash,
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			nodes := startToDrain(t, 2)
			a, b := nodes[0], nodes[1]
			a.expectOutput("nodes drain mqtt-0 --keep 0", "note: .*StatefulSet", "<nil>")
			b.expectOutput("nodes drain mqtt-1 --keep 0", "no other node is ready")
			a.expectService(time.Minute, false, 0)
			b.expectOutput("nodes", "stays unready until")

			end(b, a)
			a.expectService(3*time.Second, true, 0)
			a.expectOutput("events", "drain ended early")
		})
	}
}

func TestAllNodesAreDrainedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		// The requests are lost at first, so each one passes its check before any drain begins.
		c.lost.Store(regexp.MustCompile(`"drain"`))
		var commands sync.WaitGroup
		for i, n := range c.nodes {
			commands.Go(func() { n.expectOutput(fmt.Sprint("nodes drain --keep 0 mqtt-", (i+1)%3), "^draining") })
		}
		time.Sleep(time.Second)
		c.lost.Store(nil)
		commands.Wait()

		time.Sleep(2 * time.Second)
		c.nodes[0].expectOutput("nodes", " running ")
	})
}

func TestDrainThroughConsoleAndAPI(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		a, b := c.nodes[0], c.nodes[1]
		b.connectDevices("d", 6)
		for request, want := range map[string]string{
			`bob POST /api/v1/nodes/drain {"node":"mqtt-1"}`: "^403",
			`bob DELETE /api/v1/nodes/drain?node=mqtt-1`:     "^403",
			`bob POST /nodes/drain?node=mqtt-1`:              "^403",
			`bob POST /nodes/drain/cancel?node=mqtt-1`:       "^403",
			`bob GET /nodes`:   "!/nodes/drain",
			`alice GET /nodes`: "Drain…",
			`alice POST /api/v1/nodes/drain {"node":"all"}`:              "^400",
			`alice POST /api/v1/nodes/drain {"node":"typo"}`:             "^404",
			`alice POST /api/v1/nodes/drain {"node":"mqtt-1","keep":-1}`: "^422",
			`alice POST /nodes/drain`:                                    "^400",
			`alice POST /nodes/drain?node=mqtt-1&keep=-1`:                "^400",
			`alice POST /nodes/drain?node=mqtt-1&keep=few`:               "^400",
			`alice POST /nodes/drain?node=mqtt-1&over=2d`:                "^400",
		} {
			a.expectResponse(request, want)
		}
		a.expectOutput("nodes drain mqtt-1 --cancel --keep 0", "can't be used together")
		b.expectService(0, true, 6)

		// A node that stays out has no share in the mean.
		a.expectResponse(`alice POST /api/v1/nodes/drain {"node":"mqtt-2","keep":0}`, "^200", `"phase":"waiting"`)
		b.expectResponse("alice POST /nodes/drain?node=mqtt-1", "The drain has started", "all but 3 devices", "Cancel drain")
		b.expectResponse("alice POST /nodes/drain/cancel?node=mqtt-1", "no longer being drained")
		b.expectService(0, true, 6)
	})
}
