package main

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// limitHeap sets Go's memory limit, unless the environment does.
func limitHeap(bytes int64) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(bytes)
	}
}

// gcPercent returns the value of GOGC for a live heap and an allocation rate in bytes per second.
//
// By default, the heap doubles between two collections. A fleet of devices is mostly long-lived
// state with little garbage, so that would waste half of the memory to save little CPU time. The
// heap therefore grows by as little as a quarter, as long as that causes at most four collections
// per second. Collecting a large heap is expensive, so it grows almost as usual. A small heap
// under load more than doubles, because each collection also has a fixed cost.
func gcPercent(live, perSecond uint64) int {
	const leastGrowth, mostSaved, step = 12 << 20, 40 << 20, 5
	const runtimeMinimum = 4 << 20 // the runtime treats a smaller heap as if it had this size
	live = max(live, runtimeMinimum)
	growth := max(live/4, perSecond/4, leastGrowth, live-min(live, mostSaved))
	growth = min(growth, max(live, min(4*perSecond, leastGrowth)))
	return int(100*growth/live) / step * step
}

// paceCollector applies gcPercent until ctx is done, unless the environment sets GOGC.
func paceCollector(ctx context.Context) {
	if os.Getenv("GOGC") != "" {
		return
	}
	tick := syncutil.NewTicker(time.Second)
	defer tick.Stop()
	pace(ctx, tick.C)
}

// pace measures the allocation rate at each tick, once per second. It adjusts GOGC then, and after
// each collection, because a storm can double the live heap between two ticks.
func pace(ctx context.Context, ticks <-chan time.Time) {
	collected := make(chan struct{}, 1)
	wakeAfterCollection(collected)
	allocated, percent := readHeapStats().allocated, 100
	var rates [2]uint64 // of the last two seconds

	for {
		var now heapStats
		select {
		case <-ctx.Done():
			debug.SetGCPercent(100)
			return
		case <-collected:
			wakeAfterCollection(collected)
			now = readHeapStats()
		case <-ticks:
			now = readHeapStats()
			rates, allocated = [2]uint64{rates[1], now.allocated - allocated}, now.allocated
		}

		// A single busy second, such as that of a storm, is not worth a larger heap.
		if next := gcPercent(now.live, min(rates[0], rates[1])); next != percent {
			percent = next
			debug.SetGCPercent(percent)
		}
	}
}

// wakeAfterCollection signals c once, when a collection has freed an object made for that purpose.
// A smaller object could share its memory with one that stays alive.
func wakeAfterCollection(c chan<- struct{}) {
	runtime.AddCleanup(new([32]byte), syncutil.Wake, c)
}
