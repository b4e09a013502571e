//go:build slow

package model

import (
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// TestMoreSeeds continues after the last seed of TestModel.
func TestMoreSeeds(t *testing.T) {
	seeds := testutil.Seeds(t, 150, 150)
	runSeeds(t, seeds[min(testutil.Scale(t, quickSeeds), len(seeds)-1):])
}
