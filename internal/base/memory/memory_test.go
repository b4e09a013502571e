package memory

import (
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"
)

func TestDefaultLimit(t *testing.T) {
	const (
		ram = 8192 * mib
		v2  = "30 25 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
		v1  = "40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
	)
	for name, c := range map[string]struct {
		groups, mounts string
		files          map[string]string
		want           int64
	}{
		"no cgroups":     {want: ram / 2},
		"v2 container":   {"0::/\n", v2, map[string]string{"memory.max": "134217728\n", "memory.high": "max\n"}, 128 * mib},
		"v2 no limit":    {"0::/a\n", v2, map[string]string{"a/memory.max": "max\n"}, ram / 2},
		"v2 parent":      {"0::/a/b\n", v2, map[string]string{"a/memory.max": "268435456", "a/b/memory.max": "536870912"}, 256 * mib},
		"v2 high":        {"0::/a\n", v2, map[string]string{"a/memory.max": "536870912", "a/memory.high": "268435456"}, 256 * mib},
		"v2 sibling":     {"0::/a\n", v2, map[string]string{"b/memory.max": "268435456"}, ram / 2},
		"above physical": {"0::/\n", v2, map[string]string{"memory.max": "99999999999"}, ram / 2},
		"v1 no limit":    {"4:memory:/\n", v1, map[string]string{"memory/memory.limit_in_bytes": "9223372036854771712"}, ram / 2},
		"hybrid": {
			"5:cpu:/x\n4:memory:/a\n0::/a\n", v2 + v1, map[string]string{"memory/a/memory.limit_in_bytes": "268435456\n"}, 256 * mib,
		},
		"v1 container": {
			"4:cpu,memory:/docker/1\n", "40 36 0:36 /docker/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,cpu,memory\n",
			map[string]string{"memory/memory.limit_in_bytes": "268435456\n"},
			256 * mib,
		},
		"v1 hidden parent": {
			"4:memory:/ecs/task/1\n", "40 36 0:36 /ecs/task/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory\n",
			map[string]string{
				"memory/memory.limit_in_bytes": "9223372036854771712\n",
				"memory/memory.stat":           "cache 0\nhierarchical_memory_limit 268435456\nhierarchical_memsw_limit 536870912\n",
			},
			256 * mib,
		},
		"v1 unlimited parent": {
			"4:memory:/\n", v1, map[string]string{"memory/memory.stat": "hierarchical_memory_limit 9223372036854771712\n"}, ram / 2,
		},
		"nested container": {
			"0::/outer/a/b\n", "30 25 0:26 /outer /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			map[string]string{"a/memory.max": "268435456"},
			256 * mib,
		},
		"mount outside the namespace": {
			"0::/app\n", "30 25 0:26 /../.. /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n",
			map[string]string{
				"a/1/app/cgroup.procs": "0\n", "a/memory.max": "134217728",
				"b/1/app/cgroup.procs": strconv.Itoa(os.Getpid()), "b/memory.max": "268435456",
			},
			256 * mib,
		},
		"process outside the namespace": {"0::/../a\n", v2, map[string]string{"memory.max": "268435456"}, ram / 2},
		"malformed":                     {"x\n0::/\n", " - \n1 2 - cgroup2\n" + v2, map[string]string{"memory.max": "-1"}, ram / 2},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		c.want = min(c.want, math.MaxInt/mib*mib) // the address space of a 32-bit process
		if got, source := defaultLimit(root, ram); got != c.want {
			t.Errorf("%s: %d MiB (%s), want %d", name, got/mib, source, c.want/mib)
		}
	}
	if n := physical(); n < MinLimit {
		t.Errorf("the machine has %d bytes", n)
	}
}

func FuzzCgroupLimit(f *testing.F) {
	f.Add("0::/a\n", "30 25 0:26 / /sys rw - cgroup2 cgroup2 rw\n", "4096")
	f.Fuzz(func(t *testing.T, groups, mounts, limit string) {
		root := fstest.MapFS{
			"proc/self/cgroup": {Data: []byte(groups)}, "proc/self/mountinfo": {Data: []byte(mounts)},
			"sys/memory.max": {Data: []byte(limit)},
		}
		if n := cgroupLimit(root); n <= 0 {
			t.Errorf("the limit is %d", n)
		}
	})
}

// Even if all buffers and caches are full, there is room for connections.
func TestSharesFit(t *testing.T) {
	for limit := int64(MinLimit); limit < 1<<40; limit += limit / 8 {
		b := Divide(limit)
		common := 3*b.Output + b.Input + b.ReadAhead + b.HeldQoS0 + b.Events + b.TopicTree + 2*b.Index
		if sum := common - b.Input + b.Uploads + b.Recent + b.View; sum > b.Heap/5*3 {
			t.Errorf("%d MiB: the embedded store takes %d of %d MiB", limit/mib, sum/mib, b.Heap/mib)
		}
		sum := common + b.Pending + b.PendingChanges + b.Tails + b.Pulls + b.SessionView + b.RetainedView
		if sum > b.Heap/3*2 && limit >= 2*MinLimit {
			t.Errorf("%d MiB: a node on RocketMQ takes %d of %d MiB", limit/mib, sum/mib, b.Heap/mib)
		}
	}
}

func TestWatch(t *testing.T) {
	type step struct {
		percent int64
		after   time.Duration
		want    Level
	}
	const moment = 100 * time.Millisecond
	for name, steps := range map[string][]step{
		"steady use": {
			{69, time.Second, Normal},
			{70, moment, Shrink},
			{90, moment, Refuse},
			{85, 2 * time.Second, Refuse},
			{80, 2 * time.Second, Slow},
			{10, 2 * time.Second, Shrink},
			{10, regrowAfter, Normal},
		},
		"passing peaks refuse nobody": {
			{78, time.Second, Shrink},
			{66, time.Second, Shrink},
			{100, moment, Slow},
			{66, 2 * time.Second, Shrink},
			{90, 500 * time.Millisecond, Slow},
			{90, peakTime, Refuse}, // this one lasts
			{66, 2 * time.Second, Shrink},
			{fullPercent, moment, Refuse},
		},
		"peaks that never end the level Slow": {
			{87, time.Second, Slow},
			{81, time.Second, Slow},
			{94, time.Second, Slow},
			{83, time.Second, Slow},
			{92, time.Second, Slow},
			{83, time.Second, Slow},
			{90, time.Second, Slow},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var p Pressure
				var used, collected atomic.Int64
				go p.Watch(t.Context(), 100*mib, func(fresh bool) int64 {
					if fresh || used.Load() > collected.Load() { // only growth causes collections
						collected.Store(used.Load())
					}
					return collected.Load()
				}, func(Level, Level, int64) {})

				for i, s := range steps {
					used.Store(s.percent * mib)
					<-time.After(s.after)
					if p.Level() != s.want {
						t.Fatalf("step %d: at %d%%, the level is %d, want %d", i, s.percent, p.Level(), s.want)
					}
				}
			})
		})
	}
}

func TestProcessIgnoresGarbage(t *testing.T) {
	before := Process(true)
	held := make([]byte, 64*mib)
	during := Process(true)
	runtime.KeepAlive(held)
	if after := Process(true); during-before < 60*mib || after-before > 8*mib {
		t.Errorf("%d, %d and %d MiB before, with and after a buffer of 64 MiB", before/mib, during/mib, after/mib)
	}
}

func TestPacerPausesOnlyAboveTheLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(-1))
	for limit, want := range map[int64]time.Duration{math.MaxInt64: 0, 1: 2 * paceSteps * paceStep} {
		debug.SetMemoryLimit(limit)
		synctest.Test(t, func(t *testing.T) {
			var p Pacer
			began := time.Now()
			for range 8 {
				p.Add(paceBytes / 4)
			}
			if got := time.Since(began); got != want {
				t.Errorf("with a limit of %d, the pauses took %s on the fake clock, want %s", limit, got, want)
			}
		})
	}
}
