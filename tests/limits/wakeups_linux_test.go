//go:build long

package limits

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// countWakeUps returns how often the kernel has given a core to one of the broker's threads.
func countWakeUps(t *testing.T, b *broker.Broker) (total int64) {
	t.Helper()
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", b.PID()))
	if len(threads) == 0 {
		t.Fatalf("the kernel has no scheduler statistics: %v", err)
	}
	for _, path := range threads {
		text, err := os.ReadFile(path)
		testutil.Must(t, err)
		var running, waiting, slices int64
		_, err = fmt.Sscan(string(text), &running, &waiting, &slices)
		testutil.Must(t, err)
		total += slices
	}
	return total
}

// A lightly loaded broker wakes few threads. This fails if a periodic task gets a timer of its own,
// or if a release of Go changes what internal/server/idle.go relies on.
func TestWakeUps(t *testing.T) {
	const window, maxWindows = 3 * time.Second, 10
	b := broker.Start(t, broker.Options{NoRace: true, Exporter: true})
	c := mqtttest.Connect(t, b.TCP, hello(mqtt.V5, "light"))
	c.Subscribe("light", 1)
	for _, load := range []struct {
		unit     string
		interval time.Duration
		step     func() error
		limit    float64
	}{
		{"second at rest", time.Second, func() error { return nil }, 40},
		{"message at 200 per second", 5 * time.Millisecond, func() error { return echo(c.Conn, "light") }, 14},
	} {
		// The count includes preemptions by other processes, so the quietest window decides.
		least := math.Inf(1)
		for i := 0; i < maxWindows && least > load.limit; i++ {
			steps, tick, before := window/load.interval, time.Tick(load.interval), countWakeUps(t, b)
			for range steps {
				<-tick
				testutil.Must(t, load.step())
			}
			least = min(least, float64(countWakeUps(t, b)-before)/float64(steps))
		}
		t.Logf("%.1f wake-ups per %s", least, load.unit)
		if least > load.limit {
			t.Errorf("want at most %v wake-ups per %s", load.limit, load.unit)
		}
	}
}
