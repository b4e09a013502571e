package main

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestGCPercent(t *testing.T) {
	for _, c := range []struct {
		name            string
		live, perSecond uint64 // MiB
		want            int
	}{
		{"startup", 0, 0, 100},
		{"a home", 4, 0, 100},
		{"a small broker under load", 6, 5, 200},
		{"a fleet", 48, 10, 25},
		{"full load", 30, 200, 100},
		{"a large fleet", 400, 10, 90},
	} {
		if got := gcPercent(c.live<<20, c.perSecond<<20); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

func TestGOGCFollowsTheLiveHeapBetweenTicks(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	var pacer sync.WaitGroup
	defer pacer.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	pacer.Go(func() { pace(ctx, nil) })

	fleet := make([]byte, 48<<20)
	testutil.Eventually(t, "GOGC is lowered", func() bool {
		runtime.GC()
		gogc := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		metrics.Read(gogc)
		return gogc[0].Value.Uint64() < 100
	})
	runtime.KeepAlive(fleet)
}

func TestEnvironmentOverridesHeapLimit(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	for _, c := range []struct {
		env  string
		want int64
	}{{"1GiB", before}, {"", 1 << 40}} {
		t.Setenv("GOMEMLIMIT", c.env)
		limitHeap(1 << 40)
		if debug.SetMemoryLimit(-1) != c.want {
			t.Errorf("GOMEMLIMIT=%s: the limit is %d", c.env, debug.SetMemoryLimit(-1))
		}
	}
}
