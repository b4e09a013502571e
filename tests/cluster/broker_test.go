//go:build rocketmq || long

package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// The RocketMQ broker is killed and restarted while sessions receive messages and move between
// nodes. The broker loses no data, because its files are memory-mapped.
func TestBrokerKilled(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	o := nodeOptions(cluster, broker.NoFailover(), "queueFailover=2m")
	o.AllowErrors = true
	c := newWorkload(t, addresses(startNodes(t, 3, o)))
	c.populate("broker", 4, 4)
	c.publish(publishInterval, 1<<30)
	c.awaitProgress("initially", 10)
	stopMoving := c.moveRandomly(time.Second, c.roamers)
	for i := range testutil.Size(t, 1, 2) {
		testutil.Must(t, cluster.RestartBroker())
		c.awaitProgress(fmt.Sprint("recovery from kill ", i), 10)
	}
	stopMoving()
	c.drain()
	c.checkNoRefusals()
	c.report()
}

// moveRandomly moves each of the given sessions to a random other node about once per interval,
// until the returned function is called.
func (c *workload) moveRandomly(interval time.Duration, selected []*roamer) (stopMoving func()) {
	ctx, stop := context.WithCancel(c.ctx)
	var moving sync.WaitGroup
	for i, r := range selected {
		rng := rand.New(rand.NewPCG(2, uint64(i)))
		moving.Go(func() {
			for {
				timer := time.NewTimer(time.Duration(rng.Int64N(2 * int64(interval))))
				select {
				case <-timer.C:
				case <-ctx.Done():
					timer.Stop()
					return
				}
				to := (r.node() + 1 + rng.IntN(len(c.addrs)-1)) % len(c.addrs)
				if err := c.moveTo(r, to, leaveMode(rng.IntN(int(numLeaveModes)))); err != nil {
					return // roam reports the error
				}
			}
		})
	}
	return func() {
		stop()
		moving.Wait()
	}
}
