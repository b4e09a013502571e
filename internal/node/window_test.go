package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The publisher writes each packet separately, so its first message would start a sync that the
// others miss.
func TestWindowTakesOneSync(t *testing.T) {
	const sync, window, windows = 100 * time.Millisecond, 10, 30
	for _, commitDelay := range []string{"0", "1ms"} {
		testutil.Simulate(t, fmt.Sprint("commitDelay=", commitDelay), func(t *testing.T) {
			s := simulate(t, "commitDelay="+commitDelay)
			c := s.Connect("backend")
			s.slowDown(errorfs.OpFileSyncData, sync)
			syncsSince := func(began time.Time) float64 { return float64(time.Since(began)) / float64(sync) }

			began := time.Now()
			for i := range window * (windows + 1) {
				if i >= window {
					c.ExpectCode(mqtt.PUBACK, mqtt.Success)
				}
				if i < window*windows {
					time.Sleep(time.Millisecond)
					c.MustSend(c.Message("t", "x", 1))
				}
			}
			if each := syncsSince(began) / windows; each > 1.25 {
				t.Errorf("a window takes %.2f syncs", each)
			}

			// The first message waits in vain for the rest of the window, and only the timer ends
			// that.
			for i, limit := range []float64{1.5, 1.05, 1.05} {
				began = time.Now()
				c.MustSend(c.Message("t", "x", 1))
				c.ExpectCode(mqtt.PUBACK, mqtt.Success)
				if took := syncsSince(began); took < 1 || took > limit {
					t.Errorf("single message %d takes %.2f syncs, want 1 to %.2f", i, took, limit)
				}
			}
		})
	}
}
