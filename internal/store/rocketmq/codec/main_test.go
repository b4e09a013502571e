package codec

import (
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// allocates fails the test if f allocates more than limit times per call. It measures repeatedly,
// because allocations by other goroutines are counted too.
func allocates(t *testing.T, name string, limit float64, f func()) {
	t.Helper()
	for range 100 {
		if testing.AllocsPerRun(100, f) <= limit {
			return
		}
	}
	t.Errorf("%s: more than %v allocations", name, limit)
}
