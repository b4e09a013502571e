//go:build unix

package retained

import (
	"syscall"
	"testing"
	"time"
)

// BenchmarkRead applies one record per topic, with all queues in parallel. Use -cpu to see how it
// scales. The CPU time includes Pebble's flushes and compactions.
func BenchmarkRead(b *testing.B) {
	for _, c := range []struct {
		name            string
		filled, rewrite bool
		batch           int
	}{
		{name: "load", batch: benchBatch},
		{name: "update", filled: true, batch: benchBatch},
		{name: "update-singly", filled: true, batch: 1},
		{name: "rewrite", filled: true, rewrite: true, batch: benchBatch},
	} {
		b.Run(c.name, func(b *testing.B) {
			b.ReportAllocs()
			b.StopTimer()
			var cpu time.Duration
			for range b.N {
				v := openOnDisk(b, b.TempDir())
				if c.filled {
					readInParallel(b, v, benchLogs(0, false), benchBatch)
					check(b, v.db.Compact(b.Context(), []byte{0}, []byte{0xff}, false))
				}
				logs := benchLogs(1, c.rewrite)

				b.StartTimer()
				start := cpuTime(b)
				readInParallel(b, v, logs, c.batch)
				check(b, v.Close())
				cpu += cpuTime(b) - start
				b.StopTimer()
			}
			records := float64(b.N * benchMessages)
			b.ReportMetric(records/b.Elapsed().Seconds(), "records/s")
			b.ReportMetric(float64(cpu)/records, "cpu-ns/record")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &u))
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
