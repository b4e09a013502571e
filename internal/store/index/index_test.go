package index

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

var deviceFilters = []string{"fleet/site7/7/cmd", "fleet/site7/7/cmd/#", "fleet/+/7/cmd", "+/+/7/cmd"}

// A device reads only its own message, and a much longer backlog barely increases the cost of the
// lookup.
func TestLookupCostIsLogarithmic(t *testing.T) {
	fs := &countingFS{FS: vfs.NewMem()}
	f := newFixture(t, Options{FS: fs, MemtableRecords: 1000})
	f.publish(0, "fleet/site7/7/cmd")
	for _, n := range []int{2_000, testutil.Size(t, 60_000, 1_000_000)} {
		topics := fleetTopics(n, 50)
		for i := 0; i < n; i += 10 { // make the lists of both the device and "cmd" long
			topics[i] = fmt.Sprintf("fleet/site1/%d/cmd", 100+i)
		}
		f.publish(0, topics...)
		f.settle()
		for _, filter := range deviceFilters {
			reads, bytes := fs.reads.Load(), fs.bytes.Load()
			wasted := f.check(0, 0, filter)
			reads, bytes = fs.reads.Load()-reads, fs.bytes.Load()-bytes
			if wasted > 0 || reads > 50 || bytes > 10_000 {
				t.Errorf("%s after %d messages: read %d non-matching messages, and %d bytes of the index in %d reads",
					filter, n, wasted, bytes, reads)
			}
		}
	}
}

// Lists that span many blocks are searched correctly from any offset.
func TestLongLists(t *testing.T) {
	f := newFixture(t, Options{MemtableRecords: 5000})
	topics := make([]string, 45_000)
	for i := range topics {
		topics[i] = fmt.Sprintf("a/%d/%d", i%2, i%3)
		if i > 30_000 && i%1000 > 10 { // unevenly distributed lists defeat interpolation search
			topics[i] = "b"
		}
	}
	f.publish(0, topics...)
	f.settle()
	for from := int64(0); from < 45_000; from += 4001 {
		if wasted := f.check(0, from, "+/1/2") + f.check(0, from, "a/0/#", "a/1/1"); wasted > 0 {
			t.Errorf("from %d: read %d non-matching messages", from, wasted)
		}
	}
}

func TestQueuesShareOneLookup(t *testing.T) {
	fs := &countingFS{FS: vfs.NewMem()}
	f := newFixture(t, Options{FS: fs, MemtableRecords: 8000})
	for range 3 {
		for q := range store.Queue(8) {
			f.publish(q, fleetTopics(1000, 500)...)
		}
	}
	f.settle()
	query, before := queryOf("fleet/site7/7/cmd"), fs.reads.Load()
	for q := range store.Queue(8) {
		_, _, err := f.read(q, 0, query)
		testutil.Must(t, err)
	}
	if reads, runs := fs.reads.Load()-before, len(f.runFiles()); runs != 2 || reads != 4 {
		t.Errorf("%d reads from %d runs for 8 queues, want 4 reads from 2 runs", reads, runs)
	}
}

func TestSurvivesRestart(t *testing.T) {
	f := newFixture(t, Options{MemtableRecords: 1000})
	f.publish(0, append(fleetTopics(9500, 100), "fleet/site7/7/cmd")...)
	f.x.Close()
	f.open()
	if wasted := f.check(0, 0, "+/+/7/#"); wasted > 0 || f.filled.Load() > 0 {
		t.Errorf("read %d non-matching messages and reindexed %d", wasted, f.filled.Load())
	}
}

// The files stay within the size limit even if every message has a new topic. Evicted ranges are
// scanned instead of being reindexed repeatedly.
func TestSizeLimit(t *testing.T) {
	const limit = 200 << 10
	f := newFixture(t, Options{MemtableRecords: 1000, MaxBytes: limit})
	f.publish(0, fleetTopics(50_000, 1<<30)...)
	f.settle()
	var size int64
	testutil.Eventually(t, "the files are within the limit", func() bool {
		size = 0
		for _, path := range f.runFiles() {
			if info, err := f.opts.FS.Stat(path); err == nil {
				size += info.Size()
			}
		}
		return size <= limit
	})
	if size < limit/4 || f.opts.Stats.Evictions.Load() == 0 || f.warnings.Load() != 1 {
		t.Errorf("%d bytes, %d evictions, %d warnings", size, f.opts.Stats.Evictions.Load(), f.warnings.Load())
	}
	if old, recent := f.check(0, 0, "+/site3/#"), f.check(0, 48_000, "+/site3/#"); old == 0 || recent > 0 || f.filled.Load() > 0 {
		t.Errorf("read %d old and %d recent non-matching messages, and reindexed %d", old, recent, f.filled.Load())
	}
}

func TestTrimDeletesFiles(t *testing.T) {
	f := newFixture(t, Options{MemtableRecords: 1000})
	f.publish(0, fleetTopics(10_500, 100)...)
	f.settle()
	f.x.Trim(map[store.Queue]int64{0: 9500})
	testutil.Eventually(t, "only the run that ends at 10,000 is left", func() bool { return len(f.runFiles()) == 1 })
	if wasted := f.check(0, 9500, "+/+/7/#"); wasted > 0 {
		t.Errorf("read %d non-matching messages", wasted)
	}
}

func TestReaderForgetsDeletedRuns(t *testing.T) {
	f, query := newFixture(t, Options{MemtableRecords: 100}), queryOf("+/+/7/#")
	for range 10 {
		from := f.end(0)
		f.publish(0, fleetTopics(100, 10)...)
		f.settle()
		f.publish(0, fleetTopics(100, 10)...)
		f.settle()
		f.x.Trim(map[store.Queue]int64{0: from})
		_, _, err := f.read(0, from, query)
		testutil.Must(t, err)
	}
	p, mu := f.x.lockPlan(query)
	defer mu.Unlock()
	if n := len(p.heads); n == 0 || n > 3 {
		t.Errorf("%d cached lookups, want only those of the remaining runs", n)
	}
}

func TestFullDiskLosesNothing(t *testing.T) {
	f := newFixture(t, Options{MemtableRecords: 1000, Write: func(int64, func() error) error { return store.ErrFull }})
	f.publish(0, fleetTopics(5000, 100)...)
	f.check(0, 0, "+/+/7/#")
	if files := f.runFiles(); len(files) > 0 {
		t.Errorf("wrote %q", files)
	}
}

func TestDamagedRunIsRebuilt(t *testing.T) {
	fs := vfs.NewMem()
	f := newFixture(t, Options{FS: fs, MemtableRecords: 1000})
	f.publish(0, fleetTopics(2500, 100)...)
	f.settle()
	b, err := fs.UnsafeGetFileDataBuffer(f.runFiles()[0])
	testutil.Must(t, err)
	clear(b)
	if wasted := f.check(0, 0, "+/+/7/#"); wasted > 0 || f.filled.Load() != 1000 || f.warnings.Load() != 1 {
		t.Errorf("read %d non-matching messages, reindexed %d, logged %d warnings", wasted, f.filled.Load(), f.warnings.Load())
	}
}

// A gap is read only once, regardless of how many readers reach it and at which offsets.
func TestGapIsReadOnce(t *testing.T) {
	const messages, readers = 20_000, 200
	f := newFixture(t, Options{MemtableRecords: 3000})
	f.write(0, 0, fleetTopics(messages, readers)...)
	var all sync.WaitGroup
	for i := range readers {
		all.Go(func() {
			from, query := int64(i%10*1000), queryOf(fmt.Sprintf("+/+/%d/#", i))
			got, examined, err := f.read(0, from, query)
			if want, _ := f.scan(0, Range{from, messages}, query); err != nil || !slices.Equal(got, want) || examined != len(want) {
				t.Errorf("reader %d found %d of %d messages and examined %d: %v", i, len(got), len(want), examined, err)
			}
		})
	}
	all.Wait()
	if filled, counted := f.filled.Load(), f.opts.Stats.Backfilled.Load(); filled != messages || counted != messages {
		t.Errorf("%d of %d messages were read, and %d were counted", filled, messages, counted)
	}
}

// A reader with a callback does not block, and a backfill stops once no reader is waiting for it.
func TestAwaitCallsBack(t *testing.T) {
	var f *fixture
	entered, proceed := make(chan struct{}), make(chan struct{})
	f = newFixture(t, Options{Fill: func(q store.Queue, gap Range) error {
		close(entered) // panics if it is called twice
		testutil.Hold(t, proceed)
		return f.fill(q, gap)
	}})
	f.write(0, 0, fleetTopics(5000, 100)...)
	var ready atomic.Int64
	for i := range 3 {
		query := queryOf("+/+/7/#")
		query.Ready = func() { ready.Add(1) }
		if err := f.x.Await(0, 0, 5000, query); !errors.Is(err, store.ErrPending) {
			t.Fatalf("Await returned %v", err)
		}
		testutil.Receive(t, entered)
		if i > 0 {
			query.Cancel()
		}
	}
	close(proceed)
	testutil.Eventually(t, "all readers are woken", func() bool { return ready.Load() == 3 })
	if step := f.x.Find(0, 0, 5000, queryOf("+/+/7/#")); step.Kind != Exact || step.End != 500 {
		t.Errorf("after one piece the step is %+v", step)
	}
}

// After a failed backfill, the reader must scan instead of waiting again, so that it gets the
// store's error itself.
func TestFailedBackfillMakesReadersScan(t *testing.T) {
	f := newFixture(t, Options{Fill: func(store.Queue, Range) error { return store.ErrUnavailable }})
	f.write(0, 0, fleetTopics(1000, 100)...)
	if wasted := f.check(0, 0, "+/+/7/#"); wasted != 990 {
		t.Errorf("read %d non-matching messages", wasted)
	}
}

func TestBuildIndexesInTheBackground(t *testing.T) {
	f := newFixture(t, Options{MemtableRecords: 1000})
	f.write(0, 0, fleetTopics(5000, 100)...)
	f.x.Build(0, Range{0, 3000})
	f.x.Build(0, Range{3000, 5000})
	testutil.Eventually(t, "everything is indexed", func() bool { return f.filled.Load() == 5000 })
	if wasted := f.check(0, 0, "+/+/7/#"); wasted > 0 || f.filled.Load() != 5000 {
		t.Errorf("read %d non-matching messages and indexed %d", wasted, f.filled.Load())
	}
}

// A run file with arbitrary content is either rejected or can be searched and merged, without a
// panic or an endless loop.
func FuzzRun(f *testing.F) {
	mem := vfs.NewMem()
	sample := newFixture(f, Options{FS: mem})
	sample.publish(0, fleetTopics(200, 3)...)
	sample.x.Close()
	b, err := mem.UnsafeGetFileDataBuffer(sample.runFiles()[0])
	testutil.Must(f, err)
	f.Add(b)
	f.Fuzz(func(t *testing.T, b []byte) {
		// call the decoder directly, because in a file the checksums reject bad input first
		_, _ = decodePostings(nil, b)
		fs := vfs.NewMem()
		testutil.Must(t, fs.MkdirAll("index", 0o750))
		file, err := fs.Create("index/"+runID{}.fileName(), "")
		testutil.Must(t, err)
		_, err = file.WriteAt(b, 0)
		testutil.Must(t, errors.Join(err, file.Close()))
		x := newFixture(t, Options{FS: fs, MemtableRecords: 1})
		x.logs[0] = sample.log(0)
		x.check(0, 0, "+/+/1/#")
		for range mergeWidth {
			x.publish(0, "fleet/site1/1/cmd")
		}
		x.settle()
		x.check(0, 0, "+/+/1/#")
	})
}

// BenchmarkAdd reports the time per message, including flushes and merges, and the bytes on disk.
func BenchmarkAdd(b *testing.B) {
	for _, devices := range []int{4, 10_000, 1_000_000} {
		b.Run(fmt.Sprint("topics=", devices), func(b *testing.B) {
			f := newFixture(b, Options{FS: vfs.Default, Dir: b.TempDir()})
			topics, records := fleetTopics(max(devices, 1000), devices), make([]Record, 1000)
			b.ResetTimer()
			n := 0
			for ; n < b.N; n += len(records) {
				for i := range records {
					records[i] = Record{Offset: int64(n + i), Topic: topics[(n+i)%len(topics)]}
				}
				f.x.Add(0, Range{int64(n), int64(n + len(records))}, records)
			}
			f.settle()
			b.ReportMetric(float64(f.x.Bytes())/float64(n), "disk-B/op")
		})
	}
}

// BenchmarkFind looks up a single command message in a log where telemetry from 10,000 devices
// follows it.
func BenchmarkFind(b *testing.B) {
	topics := fleetTopics(100_000, 10_000)
	for i := 1; i < len(topics); i += 1000 {
		topics[i] = fmt.Sprintf("fleet/site1/%d/cmd", 100+i)
	}
	for _, n := range []int{1, 10, 100} {
		f := newFixture(b, Options{FS: vfs.Default, Dir: b.TempDir()})
		f.publish(0, "fleet/site7/7/cmd")
		for range n {
			f.publish(0, topics...)
			f.logs[0] = f.logs[0][len(f.logs[0])-1:]
		}
		f.settle()
		for _, filter := range deviceFilters {
			b.Run(fmt.Sprintf("messages=%d/%s", n*len(topics), filter), func(b *testing.B) {
				for b.Loop() {
					if step := f.x.Find(0, 0, f.end(0), queryOf(filter)); len(step.Ranges) != 1 || step.End != f.end(0) {
						b.Fatalf("the step is %+v", step)
					}
				}
			})
		}
	}
}
