// Package logs compares the embedded store's log with off-the-shelf alternatives.
package logs

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
)

// appendLog is a log that makes a group of messages durable with a single sync.
type appendLog interface {
	appendGroup(tb testing.TB, group []store.Message)
	close(tb testing.TB)
}

// BenchmarkLogs shows why the embedded store has its own log. Three logs append typical QoS 1
// messages (a 64-byte payload and a 32-byte topic), singly and in groups of 64. The embedded store
// is measured as a whole, including work that would have to be added on top of the other two:
// encoding, maintaining the state derived from the log (the view), caching records for readers, and
// notifying each publisher. The embedded store forms its own groups from the messages that arrive
// during a sync, so the benchmark submits the next group while the previous one is in flight.
//
// Compare CPU time rather than elapsed time, because the duration of a sync depends on the disk. As
// a bare log, raft-wal is the cheapest, and it preallocates its files, which makes syncs cheaper
// still. It was rejected for two reasons. First, it keeps its state in a bbolt database, which
// bypasses the virtual file system that our tests use to simulate crashes. Second, it pulls in
// Raft, bbolt and parts of etcd. Pebble costs as much as the embedded store without doing the extra
// work, and it exits the process when a write to its log fails.
func BenchmarkLogs(b *testing.B) {
	for _, log := range []struct {
		name string
		open func(tb testing.TB, dir string) appendLog
	}{
		{"segments", openSegments},
		{"pebble", openPebbleLog},
		{"raft-wal", openRaftWAL},
	} {
		for _, size := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/group=%d", log.name, size), func(b *testing.B) {
				l := log.open(b, filepath.Join(b.TempDir(), "log"))
				defer l.close(b)
				group := make([]store.Message, size)
				for i := range group {
					group[i] = store.Message{
						Topic: fmt.Sprintf("house/%02d/room/%02d/temperature/now", i%20, i%7), QoS: 1, Payload: make([]byte, 64),
					}
				}
				before := cpuTime(b)
				for b.Loop() {
					l.appendGroup(b, group)
				}
				messages := float64(b.N * size)
				b.ReportMetric(float64((cpuTime(b)-before).Nanoseconds())/messages, "cpu-ns/message")
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/messages, "ns/message")
			})
		}
	}
}

// cpuTime returns the CPU time that this process has used.
func cpuTime(tb testing.TB) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		tb.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// segmentsLog is the embedded store.
type segmentsLog struct {
	s        *local.Store
	done     store.Waiter
	inFlight int // messages awaiting completion
}

func openSegments(tb testing.TB, dir string) appendLog {
	s, err := local.Open(local.Options{Dir: dir, DiskReserve: -1})
	if err != nil {
		tb.Fatal(err)
	}
	return &segmentsLog{s: s, done: make(store.Waiter, 128)}
}

func (l *segmentsLog) appendGroup(tb testing.TB, group []store.Message) {
	for i := range group {
		l.s.Append(&group[i], l.done, 0)
	}
	l.wait(tb)
	l.inFlight = len(group)
	if l.inFlight == 1 {
		l.wait(tb)
	}
}

func (l *segmentsLog) wait(tb testing.TB) {
	for ; l.inFlight > 0; l.inFlight-- {
		if err := l.done.Wait(); err != nil {
			tb.Fatal(err)
		}
	}
}

func (l *segmentsLog) close(tb testing.TB) {
	l.wait(tb)
	if err := l.s.Close(); err != nil {
		tb.Error(err)
	}
}

// encoded serializes m for the logs that store raw bytes.
func encoded(m *store.Message) []byte {
	b := make([]byte, 0, 16+len(m.Topic)+len(m.Payload))
	b = binary.BigEndian.AppendUint64(b, uint64(time.Now().UnixMilli()))
	b = append(append(b, byte(len(m.Topic))), m.Topic...)
	return append(b, m.Payload...)
}

// pebbleLog stores messages in Pebble, keyed by offset, and syncs Pebble's write-ahead log.
type pebbleLog struct {
	db   *pebble.DB
	next uint64
}

func openPebbleLog(tb testing.TB, dir string) appendLog {
	db, err := pebble.Open(dir, &pebble.Options{MemTableSize: 64 << 20, Logger: quiet{}})
	if err != nil {
		tb.Fatal(err)
	}
	return &pebbleLog{db: db}
}

// quiet is a Pebble logger that discards its output.
type quiet struct{}

func (quiet) Infof(string, ...any)           {}
func (quiet) Errorf(string, ...any)          {}
func (quiet) Fatalf(format string, a ...any) { panic(fmt.Sprintf(format, a...)) }

func (l *pebbleLog) appendGroup(tb testing.TB, group []store.Message) {
	batch := l.db.NewBatch()
	for i := range group {
		l.next++
		if err := batch.Set(binary.BigEndian.AppendUint64(nil, l.next), encoded(&group[i]), nil); err != nil {
			tb.Fatal(err)
		}
	}
	if err := batch.Commit(pebble.Sync); err != nil {
		tb.Fatal(err)
	}
}

func (l *pebbleLog) close(tb testing.TB) {
	if err := l.db.Close(); err != nil {
		tb.Error(err)
	}
}

// raftLog stores messages in the log that Consul and Vault use for Raft.
type raftLog struct {
	wal  *raftwal.WAL
	next uint64
	logs []*raft.Log
}

func openRaftWAL(tb testing.TB, dir string) appendLog {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		tb.Fatal(err)
	}
	wal, err := raftwal.Open(dir)
	if err != nil {
		tb.Fatal(err)
	}
	return &raftLog{wal: wal}
}

func (l *raftLog) appendGroup(tb testing.TB, group []store.Message) {
	l.logs = l.logs[:0]
	for i := range group {
		l.next++
		l.logs = append(l.logs, &raft.Log{Index: l.next, Term: 1, Data: encoded(&group[i])})
	}
	if err := l.wal.StoreLogs(l.logs); err != nil {
		tb.Fatal(err)
	}
}

func (l *raftLog) close(tb testing.TB) {
	if err := l.wal.Close(); err != nil {
		tb.Error(err)
	}
}

// TestLogs checks that the alternative logs really store their input. The benchmark is rarely run,
// so it could otherwise stop measuring anything without being noticed.
func TestLogs(t *testing.T) {
	group := make([]store.Message, 3)
	for i := range group {
		group[i] = store.Message{Topic: fmt.Sprint("t/", i), QoS: 1, Payload: []byte("x")}
	}
	pebbleLog := openPebbleLog(t, t.TempDir()).(*pebbleLog)
	pebbleLog.appendGroup(t, group)
	if value, done, err := pebbleLog.db.Get([]byte{0, 0, 0, 0, 0, 0, 0, 3}); err != nil ||
		string(value[9:9+len(group[2].Topic)]) != group[2].Topic {
		t.Errorf("pebble: %q, %v", value, err)
	} else {
		done.Close() //nolint:errcheck,gosec // cannot fail
	}
	pebbleLog.close(t)
	wal := openRaftWAL(t, t.TempDir()).(*raftLog)
	wal.appendGroup(t, group)
	if last, err := wal.wal.LastIndex(); err != nil || last != 3 {
		t.Errorf("raft-wal: last index %d, %v", last, err)
	}
	wal.close(t)
}
