//go:build slow || long

package sessionlog

import (
	"fmt"
	"testing"
)

func TestSimulationRegressions(t *testing.T) {
	for _, seed := range regressionSeeds() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simulate(t, seed, new(simTotal))
		})
	}
}
