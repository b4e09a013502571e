//go:build !race || bulk

package retained

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Whatever happens, all views that have read to the end of the log hold the last retained message
// of each topic. With an even seed the log may lose records that it has not synced.
func TestSimulation(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 2, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := newSim(t, seed)
			for range 2 {
				for range 1500 {
					s.step()
				}
				s.heal()
			}
			for _, n := range s.nodes {
				s.check(n.v.Close())
			}
			t.Logf("%+v", s.count)
		})
	}
}
