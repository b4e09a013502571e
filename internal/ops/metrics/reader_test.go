package metrics

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A scrape returns what it could read, and leaves at most one goroutine waiting for the node.
func TestStuckNode(t *testing.T) {
	for _, stuck := range []string{"snapshot", "problems"} {
		testutil.Simulate(t, stuck, func(t *testing.T) {
			var calls atomic.Int64
			release := make(chan struct{})
			enter := func(step string) {
				if step == stuck {
					calls.Add(1)
					testutil.Hold(t, release)
				}
			}
			r := &reader{
				snapshot: func() *Snapshot { enter("snapshot"); return numbered() },
				problems: func(*Snapshot) []health.Problem {
					enter("problems")
					return []health.Problem{{Name: "BridgeDown"}, {Name: "SlowDisk"}, {Name: "BridgeDown"}}
				},
			}
			for range 3 {
				if s, names := r.read(); (s == nil) != (stuck == "snapshot") || !slices.Equal(names, []string{"NodeStuck"}) {
					t.Errorf("got the problems %v, and a snapshot: %v", names, s != nil)
				}
			}
			if n := calls.Load(); n != 1 {
				t.Errorf("%d goroutines are waiting", n)
			}
			close(release)
			synctest.Wait()
			if s, names := r.read(); s == nil || !slices.Equal(names, []string{"BridgeDown", "SlowDisk"}) {
				t.Errorf("after the recovery, got the problems %v, and a snapshot: %v", names, s != nil)
			}
		})
	}
}
