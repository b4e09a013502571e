package local_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// countingFS counts the bytes that are read from segment files.
type countingFS struct {
	vfs.FS
	read atomic.Int64
}

// Open implements vfs.FS.
func (f *countingFS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(name, opts...)
	if err != nil || !strings.HasSuffix(name, ".log") || !strings.Contains(name, "/log/") {
		return file, err
	}
	return &countingFile{file, f}, nil
}

type countingFile struct {
	vfs.File
	fs *countingFS
}

// ReadAt implements vfs.File.
func (f *countingFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(p, at)
	f.fs.read.Add(int64(n))
	return n, err
}

// archive is a log with many messages, a few of which have a rare topic.
type archive struct {
	disk  *countingFS
	opts  local.Options
	store *local.Store
	size  int64
	rare  []string // payloads of the messages with a rare topic
}

const (
	archived = 60 * 128 // number of messages
	body     = 1 << 10  // payload size

	// Bytes that may be read to fetch one message: the records since the last indexed position,
	// plus read-ahead.
	perMessage = 16 * body
)

func fillArchive(tb testing.TB, n, every int) *archive {
	tb.Helper()
	a := &archive{disk: &countingFS{FS: vfs.NewMem()}}
	a.opts = local.Options{Dir: "data", FS: a.disk, DiskReserve: -1, SegmentSize: 2 << 20, RecentBytes: -1}
	a.open(tb)
	w := make(store.Waiter, n)
	for i := range n {
		m := store.Message{Topic: fmt.Sprintf("common/%d/%d", i%50, i%3), QoS: 1, Payload: fmt.Appendf(nil, "%0*d", body, i)}
		if i%every == every-1 {
			m.Topic = fmt.Sprintf("rare/%d/x", i%2)
			a.rare = append(a.rare, string(m.Payload))
		}
		a.store.Append(&m, w, 0)
	}
	for range n {
		testutil.Must(tb, w.Wait())
	}
	a.size = a.store.Stats().LogBytes
	return a
}

func (a *archive) open(tb testing.TB) {
	tb.Helper()
	s, err := local.Open(a.opts)
	if err != nil {
		tb.Fatal(err)
	}
	a.store = s
}

func (a *archive) close(tb testing.TB) {
	tb.Helper()
	if err := a.store.Close(); err != nil {
		tb.Fatal(err)
	}
}

// catchUp reads all messages that match the filters. It returns their payloads and the number of
// bytes read from the segments.
func (a *archive) catchUp(tb testing.TB, filters ...string) (got []string, read int64) {
	tb.Helper()
	before := a.disk.read.Load()
	q := &store.Query{Filters: filters, Match: func(name string) bool {
		return slices.ContainsFunc(filters, func(f string) bool { return topic.Match(f, name) })
	}}
	for from := (store.Position{}); ; {
		recs, next, missed, err := a.store.Read(from, q, 256<<10)
		if err != nil || missed > 0 {
			tb.Fatalf("read from %d: missed %d, error %v", from.Offset, missed, err)
		}
		for i := range recs {
			got = append(got, string(recs[i].Payload))
		}
		if next == from.Offset {
			return got, a.disk.read.Load() - before
		}
		from.Offset = next
	}
}

// The cost of catching up depends on the number of matching messages, not on the size of the log.
func TestCatchUpReadsWhatMatches(t *testing.T) {
	a := fillArchive(t, archived, archived/4)
	defer func() { a.close(t) }()
	a.catchUp(t, "never") // waits for the index
	for _, c := range []struct {
		filters []string
		rare    int64
	}{
		{[]string{"rare/1/x"}, 4},
		{[]string{"rare/+/x"}, 4},
		{[]string{"+/1/x"}, 4},
		{[]string{"+/+/x"}, 4},
		{[]string{"rare/#"}, 4},
		{[]string{"rare/1/+", "never/#"}, 4},
		{[]string{"never"}, 0},
		{[]string{"never/+", "rare", "rare/1", "rare/1/x/y", "rare/+", "common/+/x"}, 0},
	} {
		got, read := a.catchUp(t, c.filters...)
		if int64(len(got)) != c.rare || (c.rare > 0 && !slices.Equal(got, a.rare)) {
			t.Errorf("%v: read %d messages, want %d", c.filters, len(got), c.rare)
		}
		if read > c.rare*perMessage || read < c.rare*body {
			t.Errorf("%v: read %d of %d bytes", c.filters, read, a.size)
		}
	}
	for _, filter := range []string{"#", "+/+/+", "common/#"} { // these match throughout the log
		if _, read := a.catchUp(t, filter); read < a.size*9/10 || read > 2*a.size {
			t.Errorf("%s: read %d of %d bytes", filter, read, a.size)
		}
	}
}

// If a data directory was written by an older version or has lost its derived data, the log is read
// only once to rebuild the index, however many readers need it.
func TestIndexIsRebuilt(t *testing.T) {
	a := fillArchive(t, archived, archived/4)
	defer func() { a.close(t) }()
	for name, lose := range map[string]func(*testing.T){
		"without the view":  func(t *testing.T) { testutil.Must(t, a.disk.RemoveAll("data/view")) },
		"without the index": func(t *testing.T) { testutil.Must(t, a.disk.RemoveAll("data/index")) },
		"without the index and the positions": func(t *testing.T) {
			testutil.Must(t, a.disk.RemoveAll("data/index"))
			deletePositions(t, a.disk.FS, 5, 50)
		},
	} {
		t.Run(name, func(t *testing.T) {
			a.close(t)
			lose(t)
			a.open(t)
			before := a.disk.read.Load()
			var readers sync.WaitGroup
			for range 10 {
				readers.Go(func() {
					if got, _ := a.catchUp(t, "rare/#"); !slices.Equal(got, a.rare) {
						t.Errorf("read %d messages, want %d", len(got), len(a.rare))
					}
				})
			}
			readers.Wait()
			first := a.disk.read.Load() - before
			if _, second := a.catchUp(t, "rare/#"); first > a.size*12/10 || second > 4*perMessage {
				t.Errorf("ten readers read %d of %d bytes, and the next one read %d", first, a.size, second)
			}
		})
	}
}

func TestWithoutIndex(t *testing.T) {
	a := fillArchive(t, archived, archived/4)
	a.close(t)
	a.opts.MaxIndexBytes = -1
	a.open(t)
	defer a.close(t)
	if got, _ := a.catchUp(t, "rare/#"); !slices.Equal(got, a.rare) {
		t.Errorf("read %d messages, want %d", len(got), len(a.rare))
	}
	if _, err := a.disk.Stat("data/index"); err == nil {
		t.Error("the index directory was not deleted")
	}
}

// The readers of a large message share one copy in memory, and it is read from the disk only once.
func TestLargeMessageIsShared(t *testing.T) {
	a := fillArchive(t, 1, 1)
	defer a.close(t)
	w := store.NewWaiter()
	a.store.Append(&store.Message{Topic: "firmware", QoS: 1, Payload: make([]byte, 1<<20)}, w, 0)
	at := (<-w).At
	first, err := a.store.Get(at)
	testutil.Must(t, err)
	before := a.disk.read.Load()
	recs, _, _, err := a.store.Read(at, nil, 100)
	testutil.Must(t, err)
	if read := a.disk.read.Load() - before; &recs[0].Payload[0] != &first.Payload[0] || read > 1<<20 {
		t.Errorf("the second reader did not share the first one's copy; it read %d bytes", read)
	}
}

// deletePositions deletes the file positions of the blocks in [from, to) from the view.
func deletePositions(t *testing.T, fs vfs.FS, from, to byte) {
	t.Helper()
	db, err := pebble.Open("data/view", &pebble.Options{FS: fs})
	if err != nil {
		t.Fatal(err)
	}
	key := func(block byte) []byte { return []byte{'i', 0, 0, 0, 0, 0, 0, 0, block} }
	if _, done, err := db.Get(key(from)); err != nil {
		t.Fatalf("the view has no entry for block %d: %v", from, err)
	} else {
		done.Close() //nolint:errcheck,gosec // cannot fail
	}
	if err := db.DeleteRange(key(from), key(to), pebble.Sync); err != nil {
		t.Fatal(err)
	}
	if err := db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
}

// Measures the cost of catching up on a log of 50,000 messages, for different numbers of matching
// messages.
func BenchmarkCatchUp(b *testing.B) {
	for _, every := range []int{50000, 5000, 500, 50, 5} {
		b.Run(fmt.Sprintf("missed=%d", 50000/every), func(b *testing.B) {
			a := fillArchive(b, 50000, every)
			defer a.close(b)
			var got []string
			var read int64
			for b.Loop() {
				got, read = a.catchUp(b, "rare/#")
			}
			b.ReportMetric(float64(read), "bytes-read/op")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(len(got)), "ns/message")
		})
	}
}
