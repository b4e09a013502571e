package codec

import (
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
)

func TestMain(m *testing.M) { os.Exit(rocketmqtest.Main(m)) }

// allocates demands that f allocates at most so often. Other goroutines' allocations count too, so it looks several times.
func allocates(t *testing.T, name string, most float64, f func()) {
	t.Helper()
	for range 100 {
		if testing.AllocsPerRun(100, f) <= most {
			return
		}
	}
	t.Errorf("%s: more than %v allocations", name, most)
}
