package session

import (
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The removal of an expired session does not wait until the previous one is durable.
func TestExpiredSessionsShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, wrap := hooked()
		var waiting atomic.Int64
		synced := make(chan struct{})
		h.before = append(h.before, func(c *store.Change) {
			if c.Kind == store.Remove {
				waiting.Add(1)
				testutil.Hold(t, synced)
			}
		})
		b := newBroker(t, wrap)
		const sessions = maxConcurrentRemovals + 10
		for i := range sessions {
			cl, _ := b.connect(mqtt.V5, fmt.Sprint(i), keep)
			cl.gone()
		}
		b.clock.move(2 * time.Hour)
		testutil.Eventually(t, "the sweep begins", func() bool { return waiting.Load() > 0 })
		testutil.WhenIdle(t, "a full batch is waiting", func() bool { return waiting.Load() == maxConcurrentRemovals })
		close(synced)
		testutil.Eventually(t, "all are removed", func() bool { return b.m.ExpiredSessions() == sessions })
	})
}

// A removal waits for as long as the RocketMQ broker that has its session is down.
func TestStuckRemovalBlocksNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, wrap := hooked()
		recovered := make(chan struct{})
		h.before = append(h.before, func(c *store.Change) {
			if c.Kind == store.Remove && c.Client == "stuck" {
				testutil.Hold(t, recovered)
			}
		})
		b := newBroker(t, wrap)
		for i, ids := range [][]string{{"stuck", "first"}, {"second"}} {
			for _, id := range ids {
				cl, _ := b.connect(mqtt.V5, id, keep)
				cl.gone()
			}
			b.clock.move(2 * time.Hour)
			testutil.Eventually(t, "the other session is removed", func() bool { return b.m.ExpiredSessions() == int64(i+1) })
		}

		close(recovered)
		testutil.Eventually(t, "all are removed", func() bool { return b.m.ExpiredSessions() == 3 })
	})
}

// A node that lags takes a session for expired, although its client has visited another node since.
func TestLaggingSweepKeepsARenewedSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newCluster(t, 2)
		current, lagging := all.nodes[0], all.nodes[1]
		cl, _ := current.connect(mqtt.V5, "c", keep)
		cl.gone()

		lagging.setPaused(true)
		cl, _ = current.connect(mqtt.V5, "c", keep)
		cl.gone()
		go lagging.m.removeIfExpired("c", math.MaxInt64, sweepLimits(1))
		testutil.Settle(t)
		lagging.setPaused(false)
		time.Sleep(time.Second)

		if s, err := current.Load("c"); s == nil {
			t.Errorf("the session is gone (%v)", err)
		}
	})
}
