package main

import (
	"context"
	"runtime/pprof"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestOnlyDevicesCountInAProfile(t *testing.T) {
	spin := func(labels context.Context) time.Duration {
		var p cpuProfile
		testutil.Must(t, p.start(""))
		pprof.SetGoroutineLabels(labels)
		for until := time.Now().Add(50 * time.Millisecond); time.Now().Before(until); {
			continue
		}
		pprof.SetGoroutineLabels(context.Background())
		devices, err := p.stop()
		testutil.Must(t, err)
		return devices
	}

	// A sample stands for 10 ms, so a count of samples would not pass.
	testutil.Eventually(t, "a device is sampled", func() bool { return spin(deviceLabel) >= 10*time.Millisecond })
	if got := spin(pprof.WithLabels(context.Background(), pprof.Labels("pebble", "compact"))); got != 0 {
		t.Errorf("another label counts as %v", got)
	}
}
