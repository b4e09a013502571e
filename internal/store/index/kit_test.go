package index

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fixture is an index over in-memory logs.
type fixture struct {
	tb   testing.TB
	opts Options
	x    *Index

	filled   atomic.Int64 // records that Fill has read
	warnings atomic.Int64

	mu   sync.Mutex
	logs map[store.Queue][]Record
}

func newFixture(tb testing.TB, o Options) *fixture {
	f := &fixture{tb: tb, logs: map[store.Queue][]Record{}}
	if o.FS == nil {
		o.FS = vfs.NewMem()
	}
	if o.Dir == "" {
		o.Dir = "index"
	}
	if o.Fill == nil {
		o.Fill = f.fill
	}
	o.Logger, o.Stats = f, new(Stats)
	f.opts = o
	f.open()
	tb.Cleanup(func() { f.x.Close() })
	return f
}

// Warn implements Options.Logger.
func (f *fixture) Warn(string, ...any) { f.warnings.Add(1) }

func (f *fixture) open() {
	var err error
	f.x, err = Open(f.opts)
	testutil.Must(f.tb, err)
}

func (f *fixture) log(q store.Queue) []Record {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.logs[q]
}

func (f *fixture) end(q store.Queue) int64 {
	if log := f.log(q); len(log) > 0 {
		return log[len(log)-1].Offset + 1
	}
	return 0
}

// write appends messages to a log, starting at the given offset, without indexing them.
func (f *fixture) write(q store.Queue, offset int64, topics ...string) []Record {
	records := make([]Record, len(topics))
	for i, name := range topics {
		records[i] = Record{Offset: offset + int64(i), Topic: name, Sum: rand.Uint64()}
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs[q] = append(f.logs[q], records...)
	return records
}

// publish appends messages to a log and indexes them.
func (f *fixture) publish(q store.Queue, topics ...string) {
	for part := range slices.Chunk(topics, 1000) {
		from := f.end(q)
		f.x.Add(q, Range{from, from + int64(len(part))}, f.write(q, from, part...))
	}
}

func (f *fixture) fill(q store.Queue, gap Range) error {
	const piece = 500
	log := f.log(q)
	records := log[countBelow(log, gap.From):countBelow(log, gap.To)]
	if len(records) > piece {
		gap.To, records = records[piece].Offset, records[:piece]
	}
	f.filled.Add(int64(len(records)))
	f.x.Add(q, gap, records)
	return nil
}

// settle waits for flushes and merges.
func (f *fixture) settle() {
	f.x.mu.Lock()
	defer f.x.mu.Unlock()
	for f.x.flushing || f.x.merges > 0 {
		f.x.changed.Wait()
	}
}

func queryOf(filters ...string) *store.Query {
	return &store.Query{Filters: filters, Match: func(name string) bool {
		return name != "" && slices.ContainsFunc(filters, func(filter string) bool { return topic.Match(filter, name) })
	}}
}

// scan returns the matching offsets without the index.
func (f *fixture) scan(q store.Queue, r Range, query *store.Query) (offsets []int64, examined int) {
	log := f.log(q)
	log = log[countBelow(log, r.From):countBelow(log, r.To)]
	for _, rec := range log {
		if query.Match(rec.Topic) {
			offsets = append(offsets, rec.Offset)
		}
	}
	return offsets, len(log)
}

// read catches up in the same way as a store. It returns the matching offsets and the number of
// records that it examined.
func (f *fixture) read(q store.Queue, from int64, query *store.Query) (offsets []int64, examined int, err error) {
	for end := f.end(q); from < end; {
		step := f.x.Find(q, from, end, query)
		if step.End <= from || step.End > end {
			return nil, 0, fmt.Errorf("the step from %d to at most %d ends at %d", from, end, step.End)
		}
		if step.Kind == Gap {
			if err := f.x.Await(q, from, end, query); err != nil {
				return offsets, examined, err
			}
			continue
		}
		for _, r := range step.Ranges {
			found, n := f.scan(q, r, query)
			offsets, examined = append(offsets, found...), examined+n
		}
		from = step.End
	}
	return offsets, examined, nil
}

// check compares the index with a scan, and returns the number of non-matching records that were
// examined.
func (f *fixture) check(q store.Queue, from int64, filters ...string) (wasted int) {
	f.tb.Helper()
	query := queryOf(filters...)
	got, examined, err := f.read(q, from, query)
	testutil.Must(f.tb, err)
	if want, _ := f.scan(q, Range{from, f.end(q)}, query); !slices.Equal(got, want) {
		f.tb.Fatalf("queue %d from offset %d, filters %q: found %d messages, want %d\n got %v\nwant %v",
			q, from, filters, len(got), len(want), got, want)
	}
	return examined - len(got)
}

// fleetTopics returns n telemetry topics, spread over the given number of devices.
func fleetTopics(n, devices int) []string {
	topics := make([]string, n)
	for i := range topics {
		device := i * 7919 % devices
		topics[i] = fmt.Sprintf("fleet/site%d/%d/telemetry", device%20, device)
	}
	return topics
}

// countingFS counts the reads from the files that it has opened.
type countingFS struct {
	vfs.FS
	reads, bytes atomic.Int64
}

type countingFile struct {
	vfs.File
	fs *countingFS
}

// OpenReadWrite implements vfs.FS.
func (c *countingFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := c.FS.OpenReadWrite(name, category, opts...)
	return countingFile{file, c}, err
}

// ReadAt implements vfs.File.
func (c countingFile) ReadAt(p []byte, at int64) (int, error) {
	c.fs.reads.Add(1)
	c.fs.bytes.Add(int64(len(p)))
	return c.File.ReadAt(p, at)
}

func (f *fixture) runFiles() (paths []string) {
	names, err := f.opts.FS.List(f.opts.Dir)
	testutil.Must(f.tb, err)
	slices.Sort(names)
	for _, name := range names {
		if strings.HasSuffix(name, ".run") {
			paths = append(paths, f.opts.FS.PathJoin(f.opts.Dir, name))
		}
	}
	return paths
}
