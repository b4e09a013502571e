package local_test

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func openStats(t *testing.T, o local.Options) *local.Store {
	t.Helper()
	o.Dir = "data"
	if o.CheckInterval == 0 {
		o.CheckInterval = 5 * time.Millisecond
	}
	s, err := local.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

// appendOne appends a message of n bytes and waits for the result.
func appendOne(s *local.Store, n int) error {
	done := store.NewWaiter()
	s.Append(&store.Message{Topic: "t", QoS: 1, Payload: make([]byte, n)}, done, 0)
	return done.Wait()
}

// Sequential appends are counted individually as batches, syncs, records and bytes. The log size
// and the segment count grow accordingly.
func TestStats(t *testing.T) {
	s := openStats(t, local.Options{FS: crashfs.New(1), DiskReserve: -1, SegmentSize: 8 << 10})
	const n, size = 20, 1000
	var before local.Stats
	testutil.Eventually(t, "the records written by Open are counted", func() bool {
		before = s.Stats()
		return before.Batches.Sum == float64(before.Next) && last(before.Appends.Counts) == last(before.Batches.Counts)
	})
	for range n {
		if err := appendOne(s, size); err != nil {
			t.Fatal(err)
		}
	}
	var after local.Stats
	// A batch is counted only after it has been acknowledged.
	testutil.Eventually(t, "the last batch is counted", func() bool {
		after = s.Stats()
		return last(after.Appends.Counts)-last(before.Appends.Counts) == n
	})
	if got := last(after.Batches.Counts) - last(before.Batches.Counts); got != n || after.Batches.Sum-before.Batches.Sum != n {
		t.Errorf("%d batches of %v records, want %d", got, after.Batches.Sum-before.Batches.Sum, n)
	}
	if got := last(after.Syncs.Counts) - last(before.Syncs.Counts); got < n {
		t.Errorf("%d syncs, want at least %d", got, n)
	}
	if after.Next-before.Next != n || after.First != 0 {
		t.Errorf("offsets %d to %d, want 0 to %d", after.First, after.Next, before.Next+n)
	}
	written := after.Written - before.Written
	if written < n*size || written > n*(size+200) {
		t.Errorf("%d bytes written", written)
	}
	if after.Segments < 3 || after.LogBytes < written || after.Dropped != 0 || after.Full || after.Failed {
		t.Errorf("%+v", after)
	}
	for _, h := range []local.Histogram{after.Appends, after.Syncs, after.Batches} {
		if len(h.Counts) != len(h.Bounds)+1 || !slices.IsSorted(h.Bounds) || !slices.IsSorted(h.Counts) || h.Sum <= 0 {
			t.Errorf("%+v", h)
		}
	}
	if b := after.Appends.Bounds; b[0] != 50e-6 || b[len(b)-1] != 10 {
		t.Errorf("bounds %v", b)
	}
	if time.Since(after.Oldest) < 0 || time.Since(after.Oldest) > time.Hour {
		t.Errorf("the oldest segment was created at %v", after.Oldest)
	}
}

func last(counts []uint64) uint64 { return counts[len(counts)-1] }

func TestStatsOfRetention(t *testing.T) {
	s := openStats(t, local.Options{FS: crashfs.New(1), DiskReserve: -1, SegmentSize: 8 << 10, RetentionBytes: 20 << 10})
	for range 50 {
		if err := appendOne(s, 1000); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, "segments are deleted", func() bool {
		st := s.Stats()
		return st.LogBytes <= 20<<10 && st.Dropped > 0 && st.DroppedBytes+st.LogBytes >= st.Written && st.First > 0
	})
}

// When the disk fills up, the store logs that once, and logs once more when there is space again.
// In between, it refuses messages.
func TestFullDisk(t *testing.T) {
	const reserve = 4 << 20
	fs, log := crashfs.New(1), new(testutil.LogBuffer)
	fs.Limit(reserve + 3<<20)
	s := openStats(t, local.Options{
		// The interval is long enough for the write path to notice the full disk first.
		FS: fs, DiskReserve: reserve, CheckInterval: 300 * time.Millisecond,
		Logger: slog.New(slog.NewTextHandler(log, nil)),
	})
	if err := s.Accepting(); err != nil {
		t.Fatal(err)
	}
	if st := s.Stats(); st.Full || st.DiskFree < reserve || st.DiskReserve != reserve {
		t.Errorf("%+v", st)
	}
	subscribeOffline(t, s, "away", "t")
	for appendOne(s, 100<<10) == nil {
	}
	if err := s.Accepting(); !errors.Is(err, store.ErrFull) {
		t.Errorf("accepting: %v", err)
	}
	if st := s.Stats(); !st.Full || st.Failed || st.DiskFree >= reserve {
		t.Errorf("%+v", st)
	}
	testutil.Eventually(t, "the full disk is logged", func() bool { return log.Count("the disk is nearly full") == 1 })
	fs.Limit(1 << 30)
	testutil.Eventually(t, "messages are accepted", func() bool { return s.Accepting() == nil })
	testutil.Eventually(t, "the recovery is logged", func() bool { return log.Count("disk space is available again") == 1 })
	if n := log.Count("the disk is nearly full"); n != 1 {
		t.Errorf("the full disk was logged %d times, want 1", n)
	}
}

// A disk that is already full at startup is detected before the first message arrives.
func TestFullDiskAtOpen(t *testing.T) {
	fs := crashfs.New(1)
	fs.Limit(64 << 20)
	s := openStats(t, local.Options{FS: fs, DiskReserve: 1 << 30})
	if err := s.Accepting(); !errors.Is(err, store.ErrFull) {
		t.Errorf("accepting: %v", err)
	}
	if err := appendOne(s, 1); !errors.Is(err, store.ErrFull) {
		t.Errorf("append: %v", err)
	}
}

// Accepting returns an error for a failed store and for a closed one.
func TestAcceptingAfterFailureOrClose(t *testing.T) {
	fs := crashfs.New(1)
	s, err := local.Open(local.Options{Dir: "data", FS: fs, DiskReserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	fs.Limit(1)
	if err := appendOne(s, 1); !errors.Is(err, store.ErrFailed) {
		t.Errorf("append: %v", err)
	}
	if err := s.Accepting(); !errors.Is(err, store.ErrFailed) || !s.Stats().Failed {
		t.Errorf("accepting: %v", err)
	}
	_ = s.Close() // the store has failed

	s, err = local.Open(local.Options{Dir: "data", FS: crashfs.New(1), DiskReserve: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if err := s.Accepting(); !errors.Is(err, store.ErrClosed) {
		t.Errorf("accepting: %v", err)
	}
}
