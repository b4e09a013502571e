//go:build rocketmq || long

package cluster

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/fleet"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// rocketMQPause is longer than the 5 s that a CONNECT waits for RocketMQ.
const rocketMQPause = 7 * time.Second

// The retained status messages correctly show which devices are online, regardless of why the
// devices reconnected.
func TestPresence(t *testing.T) {
	graces := []string{"10s"}
	if testutil.Long {
		graces = append(graces, "0")
	} else {
		t.Parallel()
	}
	for _, grace := range graces {
		for name, scenario := range map[string]func(*testing.T, *fleet.Presence, broker.Options){
			"takeover": presenceAfterTakeover, "move": presenceAfterMove, "kill": presenceAfterKill,
			"rolling": presenceAfterRollingRestart, "pause": presenceAfterPause,
		} {
			t.Run(name+", willGrace="+grace, func(t *testing.T) {
				if !testutil.Long {
					t.Parallel()
				}
				o := willOptions(rocketmqtest.Shared(t), nil, "willGrace="+grace)
				o.NoRace = true
				scenario(t, &fleet.Presence{Name: "presence-" + name + grace, Size: testutil.Size(t, 200, 10_000)}, o)
			})
		}
	}
}

func presenceAfterTakeover(t *testing.T, p *fleet.Presence, o broker.Options) {
	node := startNodes(t, 1, o)[0]
	p.Start(t, node.TCP, node.TCP)
	p.Watch(node.TCP)
	p.Move()
	p.Check(node.TCP)
}

func presenceAfterMove(t *testing.T, p *fleet.Presence, o broker.Options) {
	nodes := startNodes(t, 2, o)
	p.Start(t, nodes[0].TCP, nodes[1].TCP)
	p.Watch(nodes[1].TCP)
	p.Move()
	p.Check(nodes[0].TCP)
}

func presenceAfterKill(t *testing.T, p *fleet.Presence, o broker.Options) {
	o.Timers = broker.Failover()
	nodes := startNodes(t, 2, o)
	p.Start(t, nodes[0].TCP, nodes[1].TCP)
	p.Watch(nodes[1].TCP)
	nodes[0].Kill()
	p.Check(nodes[1].TCP)
}

func presenceAfterRollingRestart(t *testing.T, p *fleet.Presence, o broker.Options) {
	nodes := startNodes(t, 2, o)
	p.Start(t, nodes[0].TCP, nodes[0].TCP, nodes[1].TCP)
	p.Watch(nodes[1].TCP)
	for _, node := range nodes {
		node.Stop()
		node.Start()
	}
	p.Watch(nodes[0].TCP)
	p.Check(nodes[1].TCP)
}

// The devices reconnect while RocketMQ is unresponsive, so their CONNECTs are refused but still
// reach the session log later. Other tests may share the broker, so the test stalls a
// relay instead of pausing the broker.
func presenceAfterPause(t *testing.T, p *fleet.Presence, o broker.Options) {
	server := o.Cluster.Broker(0)
	pause, resume := func() { testutil.Must(t, server.Pause()) }, func() { testutil.Must(t, server.Resume()) }
	if !testutil.Long {
		r := relay.New(t, o.Cluster)
		o.Namesrv, pause, resume = r.Namesrv, r.Stall, r.Heal
	}
	nodes := startNodes(t, 2, o)
	p.Start(t, nodes[0].TCP, nodes[0].TCP, nodes[1].TCP)
	p.Watch(nodes[1].TCP)
	pause()
	p.Move()
	testutil.WaitUntil(time.Now().Add(rocketMQPause))
	resume()
	p.Check(nodes[0].TCP)
}
