// Package cores reports how many CPU cores the process may use. That number differs from GOMAXPROCS
// once AddSpareProcs has been called.
package cores

import (
	"context"
	"os"
	"runtime"
	"sync/atomic"
	"time"
)

// spareProcs is the number of processors added to GOMAXPROCS: one for the goroutine that syncs the
// log, and one that stays idle.
const spareProcs = 2

var count atomic.Int32 // 0 until AddSpareProcs has changed GOMAXPROCS

// Count returns the number of cores, or the container's CPU limit.
func Count() int {
	if n := count.Load(); n > 0 {
		return int(n)
	}
	return runtime.GOMAXPROCS(0)
}

// Loops returns the number of event loops to run, which is one per core. Even a single core gets
// two, so that one can serve the sockets while the other waits for the disk.
func Loops() int { return max(Count(), 2) }

// AddSpareProcs raises GOMAXPROCS above Loops, unless GOMAXPROCS is set in the environment. Only
// the main program should call it.
//
// A goroutine that blocks in a system call keeps its processor until the runtime's monitor thread
// takes it away. With one event loop per core in epoll_wait and a sync in progress, no processor is
// left. Other goroutines then wait up to 10 ms for the monitor. The monitor also polls every 20 µs,
// which accounts for a quarter of the CPU time at low load.
//
// Setting GOMAXPROCS stops the runtime from following changes of the container's CPU limit, so
// AddSpareProcs follows them instead, until ctx is done.
func AddSpareProcs(ctx context.Context) {
	if os.Getenv("GOMAXPROCS") != "" {
		return
	}
	addSpareProcs()
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(limitInterval):
				addSpareProcs()
			}
		}
	}()
}

// limitInterval is the time between two looks at the CPU limit. Each stops the world twice, for
// some microseconds, because the runtime reveals the limit only by applying it.
const limitInterval = 30 * time.Second

func addSpareProcs() {
	runtime.SetDefaultGOMAXPROCS()
	count.Store(int32(runtime.GOMAXPROCS(0)))
	runtime.GOMAXPROCS(Loops() + spareProcs)
}
