package main

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
)

// Go's garbage collector lets the heap grow up to twice its live size and keeps the free memory for
// reuse. For example, a broker with 15,000 idle clients holds 78 MB for 44 MB of objects. The
// process therefore returns unused memory to the operating system when it is idle, meaning that it
// allocates so little that no collection would run soon.

const (
	memoryTick = 5 * time.Second
	// Two releases of memory are at least minReleaseInterval apart. The pause is also at least
	// releaseCostFactor times as long as the previous release took.
	minReleaseInterval = time.Minute
	releaseCostFactor  = 200
)

// heapStats holds the runtime's heap statistics, in bytes.
type heapStats struct {
	allocated uint64 // total since the process started
	used      uint64 // occupied by live and dead objects
	free      uint64 // unused, but not yet returned to the operating system
	live      uint64 // live objects after the last collection
}

func readHeapStats() heapStats {
	s := []metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"},
		{Name: "/memory/classes/heap/free:bytes"},
		{Name: "/gc/heap/live:bytes"},
	}
	metrics.Read(s)
	return heapStats{s[0].Value.Uint64(), s[1].Value.Uint64(), s[2].Value.Uint64(), s[3].Value.Uint64()}
}

// isIdle reports whether the process has allocated little since the previous sample and much of the
// heap is unused. The argument is the previous sample, taken one memoryTick earlier.
func (m *heapStats) isIdle(before *heapStats) bool {
	return m.allocated-before.allocated < m.live/10 && m.used+m.free > m.live+m.live/4
}

// releaseMemory returns unused memory to the operating system whenever the process is idle, until
// ctx is done.
func releaseMemory(ctx context.Context) {
	tick := syncutil.NewTicker(memoryTick)
	defer tick.Stop()
	before := readHeapStats()
	var next time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case now := <-tick.C:
			m := readHeapStats()
			if m.isIdle(&before) && now.After(next) {
				debug.FreeOSMemory()
				next = now.Add(max(minReleaseInterval, releaseCostFactor*time.Since(now)))
				m = readHeapStats()
			}
			before = m
		}
	}
}
