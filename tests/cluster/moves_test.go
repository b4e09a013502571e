//go:build rocketmq || long

package cluster

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

const (

	// publishInterval keeps the message rate low, because reading the session log is slow under the
	// race detector. Every node reads every step of each QoS 2 delivery from that log, and a node
	// that starts with an empty directory reads the whole log.
	publishInterval = 50 * time.Millisecond
)

func addresses(nodes []*broker.Broker) (all []string) {
	for _, n := range nodes {
		all = append(all, n.TCP)
	}
	return all
}

// Subscriber and publisher sessions move between three nodes while messages are published. A
// session leaves its old node with a DISCONNECT, by dropping the connection, or by connecting
// elsewhere while still connected.
func TestMoves(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	c := newWorkload(t, addresses(startNodes(t, 3, nodeOptions(cluster, broker.NoFailover()))))
	c.stable = true
	c.populate("moves", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	c.moveAround(testutil.Size(t, 10, 25))
	c.checkNoFaults("after the moves")
	c.awaitProgress("after the sessions settled", 10)
	c.drain()
	c.checkNoRefusals()
	c.report()
}

// moveAround moves every session to a random other node, the given number of times.
func (c *workload) moveAround(moves int) {
	var moving sync.WaitGroup
	for i, r := range c.roamers {
		rng := rand.New(rand.NewPCG(1, uint64(i)))
		moving.Go(func() {
			for range moves {
				to := (r.node() + 1 + rng.IntN(len(c.addrs)-1)) % len(c.addrs)
				if err := c.moveTo(r, to, leaveMode(rng.IntN(int(numLeaveModes)))); err != nil {
					c.t.Error(err)
					return
				}
			}
		})
	}
	moving.Wait()
}
