// Package cores tells how many CPU cores the process may use. That differs from GOMAXPROCS once
// AddSpareProcs has run.
package cores

import (
	"os"
	"runtime"
	"sync/atomic"
)

// spareProcs covers the goroutine that syncs the log, and leaves one processor idle.
const spareProcs = 2

var count atomic.Int32 // 0 until AddSpareProcs has changed GOMAXPROCS

// Count returns the number of cores, or the container's CPU limit.
func Count() int {
	if n := count.Load(); n > 0 {
		return int(n)
	}
	return runtime.GOMAXPROCS(0)
}

// AddSpareProcs raises GOMAXPROCS above Count, unless the environment has set it. It is for the main
// program only.
//
// A goroutine that blocks in a system call keeps its processor until the runtime's monitor takes it
// away. With an event loop per core in epoll_wait and a sync in progress, no processor is left. Other
// goroutines then wait for the monitor, for up to 10 ms, and the monitor polls every 20 µs, which costs
// a quarter of the CPU time at low load.
func AddSpareProcs() {
	if n := runtime.GOMAXPROCS(0); os.Getenv("GOMAXPROCS") == "" && count.CompareAndSwap(0, int32(n)) {
		runtime.GOMAXPROCS(n + spareProcs)
	}
}
