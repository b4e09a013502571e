//go:build !race || bulk

package sessionlog

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// With an even seed the log may lose records. See eraOf for which versions the nodes run.
func TestSimulation(t *testing.T) {
	total := new(simTotal)
	defer func() { t.Log(total) }()
	seeds := testutil.Sample(2, testutil.Seeds(t, 6, 18))
	for _, seed := range seeds {
		simulate(t, seed, total)
	}
	end := time.Now().Add(*simDuration)
	for seed := seeds[len(seeds)-1] + 1; (time.Now().Before(end) || total.seeds < *simSeeds) && total.failed < 10; seed++ {
		simulate(t, seed, total)
	}
	// a single seed may trim the log during every absence
	if total.seeds >= 6 && total.count.skips == 0 {
		t.Error("no returning node skipped to a snapshot")
	}
}
