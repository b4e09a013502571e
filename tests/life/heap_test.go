//go:build linux && long

package life

import (
	"cmp"
	"runtime"
	"strings"
	"testing"
)

const module = "github.com/rocketmqtt/rocketmqtt/"

// profileEveryAllocation makes the heap profile exact until the test ends.
func profileEveryAllocation(t *testing.T) {
	rate := runtime.MemProfileRate
	runtime.MemProfileRate = 1
	t.Cleanup(func() { runtime.MemProfileRate = rate })
}

// measureHeap records the live heap by the function that has allocated it. A leak of a few bytes
// per client disappears in the total, but stands out in its own function. Without an exact
// profile, it records only the total.
func (s sample) measureHeap() {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its objects for one more cycle
	if runtime.MemProfileRate != 1 {
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		s.add(totalHeap, "all nodes", int64(stats.HeapAlloc))
		return
	}
	var records []runtime.MemProfileRecord
	n, complete := runtime.MemProfile(nil, false)
	for !complete {
		records = make([]runtime.MemProfileRecord, n+1000)
		n, complete = runtime.MemProfile(records, false)
	}
	for i := range records[:n] {
		if owner := ownerOf(records[i].Stack()); owner != "" {
			s.add(heapBytes, owner, records[i].InUseBytes())
			s.add(heapObjects, owner, records[i].InUseObjects())
		}
	}
}

// ownerOf returns the innermost function of the broker in a stack, or the innermost of a library if
// there is none. It returns "" for the memory of the test, its fakes and the scheduler.
func ownerOf(stack []uintptr) string {
	var ours, library string
	for frames, more := runtime.CallersFrames(stack), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		name, inModule := strings.CutPrefix(f.Function, module)
		pkg, _, _ := strings.Cut(name, ".")
		switch {
		case name == "internal/node.Run":
			more = false
		case inModule && strings.Contains(pkg, "test"), name == "runtime.acquireSudog":
			return ""
		case inModule && ours == "":
			ours = strings.TrimPrefix(name, "internal/")
		case library == "" && !strings.Contains(pkg, "runtime"):
			library = name
		}
	}
	return cmp.Or(ours, library)
}
