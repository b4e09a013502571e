package cores

import (
	"runtime"
	"testing"

	"golang.org/x/sys/unix"
)

// The runtime derives its default from the CPU affinity and the cgroup's limit in the same place,
// and a test can change only the former.
func TestFollowsTheLimit(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the test
	var all, one unix.CPUSet
	if err := unix.SchedGetaffinity(0, &all); err != nil {
		t.Fatal(err)
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if all.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	addSpareProcs()
	before := Count()
	for _, c := range []struct {
		cpus *unix.CPUSet
		want int
	}{{&one, 1}, {&all, before}} {
		if err := unix.SchedSetaffinity(0, c.cpus); err != nil {
			t.Fatal(err)
		}
		addSpareProcs()
		if Count() != c.want || runtime.GOMAXPROCS(0) != max(c.want, 2)+spareProcs {
			t.Errorf("%d cores and %d processors, want %d cores", Count(), runtime.GOMAXPROCS(0), c.want)
		}
	}
}
