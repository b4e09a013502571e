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

	// Every step of a QoS 2 delivery is read by all nodes, and one that begins with nothing reads all that there was: that is much under the race detector.
	steady = 50 * time.Millisecond
)

func addresses(nodes []*broker.Broker) (all []string) {
	for _, n := range nodes {
		all = append(all, n.TCP)
	}
	return all
}

// Sessions move among three nodes while their topics are published to, those of the publishers too: in order, without a word, and while they are still
// connected elsewhere.
func TestMoves(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	c := newCrowd(t, addresses(startNodes(t, 3, nodeOptions(cluster, broker.NoFailover()))))
	c.stable = true
	c.populate("moves", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)
	c.moveAround(testutil.Size(t, 10, 25))
	c.checked("after the moves")
	c.progress("in the end", 10)
	c.quiet()
	c.unrefused()
	c.report()
}

// moveAround moves every session to another node that many times.
func (c *crowd) moveAround(moves int) {
	var moving sync.WaitGroup
	for i, r := range c.roamers {
		dice := rand.New(rand.NewPCG(1, uint64(i)))
		moving.Go(func() {
			for range moves {
				to := (r.node() + 1 + dice.IntN(len(c.addrs)-1)) % len(c.addrs)
				if err := c.order(r, to, part(dice.IntN(int(parts)))); err != nil {
					c.t.Error(err)
					return
				}
			}
		})
	}
	moving.Wait()
}
