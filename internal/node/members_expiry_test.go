package node_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestSessionsOfADeadNodeExpire(t *testing.T) {
	for _, behind := range []time.Duration{0, 8 * time.Hour} {
		testutil.Simulate(t, fmt.Sprint("the broker is behind by ", behind), func(t *testing.T) {
			c := startUnevenCluster(t)
			c.System.Backdate(behind)
			dead, survivor := c.start(0), c.start(0)
			// Like a node of version 0.6, this process never removes its share of the sessions.
			storekit.Open(t, c.FakeCluster, rocketmq.Options{})

			const lost = 20
			for i := range lost {
				dead.Connect(fmt.Sprint("lost", i), expiresAfter(30))
			}
			dead.Connect("returning", expiresAfter(30))
			survivor.Connect("connected", expiresAfter(1))
			dead.crash(survivor)

			time.Sleep(28 * time.Second)
			survivor.expectStored(lost + 2)
			survivor.expectResumed("returning")
			time.Sleep(10 * time.Second)
			survivor.expectStored(2)
		})
	}
}

func TestExpiryKeepsTheGraceOfWills(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startUnevenCluster(t)
		dead, survivor := c.start(0, "willGrace=40s", "clientEventTopic=events"), c.start(0, "willGrace=40s")
		c.start(0, metaOff)
		watcher := survivor.Connect("watcher")
		watcher.Subscribe("fleet/#", 1)
		time.Sleep(40 * time.Second) // A node that has just started grants the grace anyway.

		const lost = 10
		for i := range lost {
			dead.Connect(fmt.Sprint("lost", i), expiresAfter(uint32(i%2)), withOfflineWill)
		}
		dead.crash(survivor)

		expectSilence(t, watcher, 32*time.Second)
		for range lost {
			watcher.ReceiveMessage("fleet/state", "offline", 1)
		}
		expectSilence(t, watcher, 10*time.Second)
		survivor.expectStored(0)
	})
}
