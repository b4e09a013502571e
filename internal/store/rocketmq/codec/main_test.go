package codec

import (
	"os"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/rocketmqtest"
)

// shared is a cluster of one broker.
var shared = rocketmqtest.Shared{Options: rocketmqtest.Options{Version: rocketmqtest.V540}}

func TestMain(m *testing.M) { os.Exit(shared.Main(m)) }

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
