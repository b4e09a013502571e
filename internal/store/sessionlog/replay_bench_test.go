package sessionlog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// BenchmarkReplay measures a node's startup: elapsed time, CPU time, peak memory and the size of
// the view. "snapshot" starts from a fresh snapshot. "history" has the same sessions after 30
// reconnects each, just before the next snapshot is due.
func BenchmarkReplay(b *testing.B) {
	sessions := testutil.Scale(b, 20_000)
	fresh := func(name string, log *fileLog, sessions int) {
		b.Run(name, func(b *testing.B) {
			for range b.N {
				mustClose(b, replay(b, log, b.TempDir(), sessions))
			}
		})
	}
	idle := newFileLog(b)
	idle.heartbeats(3, sessions/12)
	idle.flush()
	fresh("heartbeats", idle, 0)

	log, dir := newFileLog(b), b.TempDir()
	log.fill(sessions)
	size := log.flush()
	b.Run("records", func(b *testing.B) {
		c := replay(b, log, dir, sessions)
		reportDiskUsage(b, c, dir, sessions)
		mustClose(b, c)
	})
	b.Run("restart", func(b *testing.B) {
		for range b.N {
			mustClose(b, replay(b, log, dir, sessions))
		}
	})
	b.Run("periodic", func(b *testing.B) {
		for range b.N {
			measurePeriodic(b, log, dir)
		}
	})
	writeSnapshots(b, log, dir, false)
	b.Logf("records: %d MB, snapshot: %d MB", size>>20, (log.flush()-size)>>20)
	fresh("snapshot", log, sessions)

	for i := range 30 * sessions {
		log.reconnect(i%sessions, nil)
	}
	log.flush()
	writeSnapshots(b, log, dir, true)
	fresh("history", log, sessions)
}

// writeSnapshots makes a node write a snapshot of each queue. If untilDue is true, sessions then
// reconnect until the next snapshots are almost due.
func writeSnapshots(b *testing.B, log *fileLog, dir string, untilDue bool) {
	b.Helper()
	now := time.UnixMilli(replayBegin)
	c := open(b, dir, log, &now)
	defer mustClose(b, c)
	tick := func() (done bool) {
		c.Tick()
		log.flush()
		done = true
		for q := range replayQueues {
			testutil.Must(b, log.read(c, q))
			done = done && !c.queues[q].isSnapshotDueLocked()
		}
		return done
	}
	tick()
	for q := range replayQueues {
		clear(c.queues[q].snapshots.others) // no other node will write a snapshot
		testutil.Must(b, c.Begin(q))
	}
	for !tick() {
	}
	var added [replayQueues]int64
	for i := 0; untilDue && i < len(log.sessions); i++ {
		if q := QueueOf(replayClient(i), replayQueues); c.queues[q].snapshots.records+added[q]+3 <= c.queues[q].maxRecordsLocked() {
			log.reconnect(i, nil)
			added[q] += 2
		}
	}
	now = now.Add(time.Second) // the next heartbeat announces the snapshot
	if !tick() {
		b.Fatal("the next snapshot is already due")
	}
}

func open(b *testing.B, dir string, l Log, now *time.Time) *Core {
	b.Helper()
	c, err := Open(Options{Dir: dir, Queues: replayQueues, Log: l, Now: func() time.Time { return *now }})
	testutil.Must(b, err)
	return c
}

// replay starts a node, lets it read the whole log, and reports the metrics.
func replay(b *testing.B, log *fileLog, dir string, sessions int) *Core {
	b.Helper()
	debug.FreeOSMemory()
	_ = os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // resets VmHWM
	base := memory(b, "VmRSS:")
	began, spent := time.Now(), cpuTime(b)
	now := time.UnixMilli(replayBegin)
	c := open(b, dir, discardLog{}, &now)
	var all sync.WaitGroup
	for q := range replayQueues {
		all.Go(func() {
			if err := errors.Join(c.Seek(q, log.queues[q].next), log.read(c, q), c.Begin(q)); err != nil {
				b.Error(err)
			}
		})
	}
	all.Wait()
	took := time.Since(began)
	read, rejected := c.Stats().Read.Load(), c.Stats().Rejected.Load()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took.Seconds(), "s")
	b.ReportMetric((cpuTime(b) - spent).Seconds(), "cpu-s")
	b.ReportMetric(float64(read), "records")
	b.ReportMetric(float64(rejected), "rejected")
	b.ReportMetric(float64(memory(b, "VmHWM:")-base)/1024, "peak-MB")
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	b.ReportMetric(float64(m.HeapAlloc)/(1<<20), "heap-MB")
	if n := c.Sessions(); n != int64(sessions) {
		b.Errorf("%d sessions, want %d", n, sessions)
	}
	return c
}

func mustClose(b *testing.B, c *Core) {
	b.Helper()
	if err := c.Close(); err != nil {
		b.Fatal(err)
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(b *testing.B) time.Duration {
	b.Helper()
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// memory returns the value of a line in /proc/self/status, in KB.
func memory(b *testing.B, line string) (kb int) {
	b.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		b.Skip("this system does not report process memory usage")
	}
	_, rest, _ := strings.Cut(string(status), line)
	_, _ = fmt.Sscan(rest, &kb)
	return kb
}

// reportDiskUsage reports the size of the view before and after compaction.
func reportDiskUsage(b *testing.B, c *Core, dir string, sessions int) {
	b.Helper()
	if err := c.Flush(); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(size(b, dir))/float64(sessions), "disk-B/session")
	if err := c.db.Compact(b.Context(), []byte{0}, []byte{0xff}, true); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(size(b, dir))/float64(sessions), "compacted-B/session")
}

func size(b *testing.B, dir string) (n int64) {
	b.Helper()
	err := filepath.Walk(dir, func(_ string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().IsRegular() {
			n += info.Size()
		}
		return nil
	})
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// measurePeriodic measures the periodic operations of an idle node.
func measurePeriodic(b *testing.B, log *fileLog, dir string) {
	b.Helper()
	c := replay(b, log, dir, len(log.sessions))
	defer mustClose(b, c)
	measure := func(name string, f func() error) {
		began := time.Now()
		if err := f(); err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(time.Since(began).Microseconds())/1000, name+"-ms")
	}
	now := time.UnixMilli(replayBegin)
	measure("tick", func() error { c.Tick(); return nil })
	measure("expired", func() error { _, err := c.Expired(now, 1000); return err })
	measure("wills", func() error { _, _, err := c.PendingWills(now, "", 1000); return err })
	measure("flush", c.Flush)
	measure("groups", func() error { _, err := c.Groups(); return err })
}

// discardLog keeps the node under measurement from changing the log.
type discardLog struct{}

func (discardLog) Append(int, []byte)    {}
func (discardLog) Unavailable(int) error { return nil }
