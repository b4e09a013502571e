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

// The broker is killed and started again while sessions are published to and move; it loses nothing, because its files are
// mapped into memory.
func TestBrokerKilled(t *testing.T) {
	cluster := rocketmqtest.Shared(t)
	o := nodeOptions(cluster, broker.NoFailover(), "queueFailover=2m")
	o.Errors = true
	c := newCrowd(t, addresses(startNodes(t, 3, o)))
	c.populate("broker", 4, 4)
	c.publish(steady, 1<<30)
	c.progress("at first", 10)
	settle := c.restless(time.Second, c.roamers)
	for i := range testutil.Size(t, 1, 2) {
		testutil.Must(t, cluster.RestartBroker())
		c.progress(fmt.Sprint("back after kill ", i), 10)
	}
	settle()
	c.quiet()
	c.unrefused()
	c.report()
}

// restless has sessions move once in about pace until the function that it returns is called.
func (c *crowd) restless(pace time.Duration, some []*roamer) (settle func()) {
	ctx, stop := context.WithCancel(c.ctx)
	var moving sync.WaitGroup
	for i, r := range some {
		dice := rand.New(rand.NewPCG(2, uint64(i)))
		moving.Go(func() {
			for {
				timer := time.NewTimer(time.Duration(dice.Int64N(2 * int64(pace))))
				select {
				case <-timer.C:
				case <-ctx.Done():
					timer.Stop()
					return
				}
				to := (r.node() + 1 + dice.IntN(len(c.addrs)-1)) % len(c.addrs)
				if err := c.order(r, to, part(dice.IntN(int(parts)))); err != nil {
					return // roam says why
				}
			}
		})
	}
	return func() {
		stop()
		moving.Wait()
	}
}
