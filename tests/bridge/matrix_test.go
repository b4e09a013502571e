//go:build long

package bridge_test

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func startRocketmqtt(t *testing.T) string {
	return broker.Start(t, broker.Options{Kind: broker.Rocketmqtt, NoRace: true, Set: []string{"flushDiskType=ASYNC_FLUSH"}}).TCP
}

func TestCutsInEveryCombination(t *testing.T) {
	for _, peer := range []struct {
		name     string
		start    func(*testing.T) string
		versions []string
	}{
		{"mosquitto", startMosquitto, []string{"3.1", "3.1.1", "5"}},
		{"rocketmqtt", startRocketmqtt, []string{"3.1", "3.1.1", "5"}},
		{"NATS", func(t *testing.T) string { return startNATS(t).addr }, []string{"3.1.1"}},
	} {
		t.Run(peer.name, func(t *testing.T) {
			t.Parallel()
			remote := peer.start(t)
			for _, version := range peer.versions {
				for _, direction := range []string{"out", "in", "both"} {
					crossing{version, direction, 1, 2000, 500}.run(t, remote)
					if n := (crossing{version, direction, 2, 2000, 500}).run(t, remote); n > 0 && peer.name == "rocketmqtt" {
						t.Errorf("%d messages were sent again after their PUBREL", n)
					}
				}
			}
		})
	}
}

// A broker without a disk forgets the exchanges that a cut has left open, and reuses their IDs.
func TestForgottenExchanges(t *testing.T) {
	for name, start := range map[string]func(*testing.T) string{
		"mosquitto": startMosquitto, "NATS": func(t *testing.T) string { return startNATS(t).addr },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			remote, c := start(t), crossing{qos: 2}
			link := startBadLink(t, remote, 0)
			e := startEdge(t, broker.Options{NoRace: true, Set: []string{"persistence=false"}}, link.addr,
				"clientId=edge", "startType=once", "topics="+c.name()+"/# out 2")
			e.awaitState("connected")
			link.cutAtRandom(40, 1)
			c.startFlow(t, "before", e.TCP, remote).publish(t, 0, 200)
			e.awaitState("stopped")
			e.Stop()
			e.Start()
			f := c.startFlow(t, "after", e.TCP, remote)
			f.publish(t, 0, 200)
			f.await(t, 200, e.describe)
			testutil.Eventually(t, "all packet IDs are released", link.remote.swept.Load, e.describe)
		})
	}
}

func TestCutsInALongStream(t *testing.T) {
	crossing{"3.1.1", "out", 2, 100_000, 2000}.run(t, startMosquitto(t))
}

func TestRetainedInEveryCombination(t *testing.T) {
	for name, start := range map[string]func(*testing.T) string{"mosquitto": startMosquitto, "rocketmqtt": startRocketmqtt} {
		t.Run(name, func(t *testing.T) {
			for i, qos := range [][2]byte{{0, 1}, {1, 0}, {1, 1}, {2, 2}} {
				for j, settings := range []string{
					"protocolVersion=3.1.1", "", "cleanSession=true", "cleanSession=true localCleanSession=false protocolVersion=3.1.1",
					"protocolVersion=3.1",
				} {
					outage{qos[0], qos[1], settings, (i+j)%2 == 0, 0}.run(t, start, name == "mosquitto")
					outage{qos[0], qos[1], settings, (i+j)%2 == 1, 20}.run(t, start, name == "mosquitto")
				}
			}
		})
	}
}
