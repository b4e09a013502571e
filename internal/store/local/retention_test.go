package local_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// retentionFixture holds a store with retention enabled, and the messages published to it.
type retentionFixture struct {
	*testing.T
	clock *storetest.Clock
	disk  *crashfs.FS
	opts  local.Options
	store *local.Store
	at    []int64  // offsets, ascending
	sent  []string // payloads
}

func newRetentionFixture(t *testing.T, opts local.Options) *retentionFixture {
	k := &retentionFixture{T: t, clock: storetest.NewClock(), disk: crashfs.New(1), opts: opts}
	k.opts.Dir, k.opts.FS, k.opts.Clock = "data", k.disk, k.clock.Now
	k.opts.SegmentSize, k.opts.DiskReserve, k.opts.RecentBytes = 8<<10, -1, -1
	if k.opts.CheckInterval == 0 {
		k.opts.CheckInterval = time.Millisecond
	}
	k.open()
	return k
}

func (k *retentionFixture) open() {
	k.Helper()
	s, err := local.Open(k.opts)
	if err != nil {
		k.Fatal(err)
	}
	k.store = s
}

func (k *retentionFixture) close() {
	k.Helper()
	if err := k.store.Close(); err != nil {
		k.Error(err)
	}
}

// publish publishes n messages.
func (k *retentionFixture) publish(n int) {
	k.Helper()
	for range n {
		m := message(len(k.sent))
		at, err := publish(k.store, m)
		if err != nil {
			k.Fatal(err)
		}
		k.at, k.sent = append(k.at, at.Offset), append(k.sent, string(m.Payload))
	}
}

// files returns the total size of the segment files and the first offset of the oldest one.
func (k *retentionFixture) files() (bytes, first int64) {
	k.Helper()
	names := k.segments()
	for _, name := range names {
		info, err := k.disk.Mem().Stat("data/log/" + name)
		if err != nil {
			continue // retention has just deleted it
		}
		bytes += info.Size()
	}
	return bytes, k.base(names[0])
}

// segments returns the names of the segment files, oldest first.
func (k *retentionFixture) segments() []string {
	k.Helper()
	names, err := k.disk.Mem().List("data/log")
	if err != nil {
		k.Fatal(err)
	}
	slices.Sort(names)
	return names
}

// base returns the first offset of a segment.
func (k *retentionFixture) base(name string) (at int64) {
	k.Helper()
	if _, err := fmt.Sscanf(name, "%d.log", &at); err != nil {
		k.Fatal(err)
	}
	return at
}

// check reads the whole log. first is the offset at which the log should start. Lower offsets must
// be reported as missed, and all other messages must be present.
func (k *retentionFixture) check(first int64) {
	k.Helper()
	var got []string
	for from := (store.Position{}); ; {
		recs, next, missed, err := k.store.Read(from, everything(), 4000)
		if want := max(first-from.Offset, 0); err != nil || missed != want {
			k.Fatalf("read from %d: missed %d, want %d, error %v", from.Offset, missed, want, err)
		}
		for i := range recs {
			got = append(got, string(recs[i].Payload))
		}
		if next == from.Offset {
			break
		}
		from.Offset = next
	}
	old, _ := slices.BinarySearch(k.at, first)
	if !slices.Equal(got, k.sent[old:]) {
		k.Errorf("read %d messages, want the last %d", len(got), len(k.sent)-old)
	}
	for i := range old {
		if _, err := k.store.Get(store.Position{Offset: k.at[i]}); !errors.Is(err, store.ErrExpired) {
			k.Fatalf("Get of offset %d, which is below %d: %v", k.at[i], first, err)
		}
	}
}

// When the log exceeds the size limit, the oldest segments are deleted, and no more of them than
// necessary.
func TestRetentionBySize(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionBytes: 40 << 10})
	defer func() { k.close() }()
	k.publish(500)
	testutil.Eventually(t, "the log is small enough", func() bool { bytes, _ := k.files(); return bytes <= 40<<10 })
	bytes, first := k.files()
	if bytes < 30<<10 || first == 0 {
		t.Errorf("%d bytes are left, from offset %d on", bytes, first)
	}
	k.check(first)
	k.close()
	k.open()
	k.check(first)
	k.publish(1)
}

// If more messages are pending for a session than the size limit allows, the limit wins. The
// session gets the newest messages without gaps, and Read reports that older ones were missed.
func TestRetentionBySizeWithPendingMessages(t *testing.T) {
	const limit = 40 << 10
	k := newRetentionFixture(t, local.Options{RetentionBytes: limit})
	defer func() { k.close() }()
	from := subscribeOffline(t, k.store, "away", "house/#")
	for range 1000 {
		k.publish(2)
		_, err := publish(k.store, &store.Message{Topic: "unneeded", QoS: 1, Payload: make([]byte, 200)})
		testutil.Must(t, err)
	}
	testutil.Eventually(t, "the log is small enough", func() bool { st := k.store.Stats(); return st.LogBytes+st.KeptBytes <= limit })
	if k.store.Stats().Kept == 0 {
		t.Error("no messages were kept from deleted segments, so the test proves nothing")
	}
	check := func() {
		t.Helper()
		recs, _, missed, err := k.store.Read(from, everything(), 1)
		if err != nil || missed == 0 || len(recs) == 0 {
			t.Fatalf("%d messages, missed %d, %v", len(recs), missed, err)
		}
		n := 0
		for from := recs[0].Position; from.Offset < k.store.Next(0); {
			page, next, missed, err := k.store.Read(from, everything(), 1<<20)
			if err != nil || missed != 0 {
				t.Fatalf("read from %d: missed %d, error %v", from.Offset, missed, err)
			}
			n, from.Offset = n+len(slices.DeleteFunc(page, func(r store.Record) bool { return r.Topic == "unneeded" })), next
		}
		if want := k.sent[len(k.sent)-n]; string(recs[0].Payload) != want {
			t.Errorf("the first of %d messages is %.20q, want %.20q", n, recs[0].Payload, want)
		}
		if size := n * len(recs[0].Payload); size < limit/4 {
			t.Errorf("%d messages with a total of %d bytes are left", n, size)
		}
	}
	check()
	k.close()
	k.open()
	check()
}

// A segment is deleted once its last record is older than the retention time, with a delay of at
// most a quarter of that time. This also happens when nothing more is published, which leaves a
// single empty segment.
func TestRetentionByTime(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionTime: 8 * time.Hour})
	defer func() { k.close() }()
	k.publish(100)
	segments := k.store.Stats().Segments
	k.clock.Advance(2*time.Hour + time.Second)
	testutil.Eventually(t, "a new segment is started", func() bool { return k.store.Stats().Segments > segments })
	k.clock.Advance(5 * time.Hour)
	k.publish(100)
	k.check(0)

	// The first hundred messages are now 10 hours old, and the others 3 hours.
	k.clock.Advance(3*time.Hour + time.Second)
	testutil.Eventually(t, "the old segments are gone", func() bool { _, first := k.files(); return first > k.at[99] })
	_, first := k.files()
	if first != k.at[100] {
		t.Errorf("the log starts at %d, want %d, the oldest message within the retention time", first, k.at[100])
	}
	k.check(first)

	// Wait for the next segment to be created. If it were created after the clock advances, its
	// later timestamp would delay the deletion of the previous segment.
	testutil.Eventually(t, "a new segment follows the last message", func() bool {
		names := k.segments()
		return k.base(names[len(names)-1]) > k.at[199]
	})
	k.clock.Advance(8*time.Hour + time.Second)
	testutil.Eventually(t, "all messages are gone", func() bool { _, first := k.files(); return first > k.at[199] })
	_, first = k.files()
	k.check(first)
	k.close()
	k.open()
	k.check(first)
	k.publish(10)
	k.check(first)
}

// A session survives the deletion of the segment in which it was created.
func TestSessionsOutliveTheLog(t *testing.T) {
	k := newRetentionFixture(t, local.Options{RetentionBytes: 20 << 10})
	if err := change(k.store, &store.Change{Kind: store.Connect, Client: "c", Principal: "p", Expiry: 100}); err != nil {
		t.Fatal(err)
	}
	k.publish(200)
	testutil.Eventually(t, "the log is small enough", func() bool { bytes, _ := k.files(); return bytes <= 20<<10 })
	k.disk.Crash()
	k.store.Close() //nolint:errcheck,gosec // writes fail after the crash
	k.disk = k.disk.Restart()
	k.opts.FS = k.disk
	k.open()
	defer k.close()
	if session, err := k.store.Load("c"); err != nil || session == nil || session.Principal != "p" {
		t.Errorf("the session is %+v, %v", session, err)
	}
}

// With ASYNC_FLUSH, a power loss loses only records written after the last sync. The remaining
// records are a prefix of the acknowledged ones, and the log continues after them.
func TestPowerLossWithoutSync(t *testing.T) {
	lost := 0
	for seed := range uint64(10) {
		k := newRetentionFixture(t, local.Options{NoSync: true, FlushInterval: time.Hour})
		k.close()
		k.disk = crashfs.New(seed)
		k.opts.FS, k.opts.CheckInterval = k.disk, time.Hour
		k.open()
		k.publish(50)
		k.close() // a clean shutdown loses nothing
		k.open()
		k.publish(150)
		k.disk.Crash()
		k.store.Close() //nolint:errcheck,gosec // writes fail after the crash
		k.disk = k.disk.Restart()
		k.opts.FS = k.disk
		k.open()
		left := count(t, k.store)
		if left < 50 || left > 200 {
			t.Errorf("seed %d: %d messages are left of 200, of which 50 were synced", seed, left)
		}
		lost += 200 - left
		k.at, k.sent = k.at[:left], k.sent[:left]
		k.publish(20)
		k.check(0)
		k.close()
	}
	if lost == 0 {
		t.Error("no power loss lost any messages, so the test proves nothing")
	}
}

// With ASYNC_FLUSH, acknowledged messages reach the disk shortly afterwards.
func TestFlushInterval(t *testing.T) {
	k := newRetentionFixture(t, local.Options{NoSync: true, FlushInterval: time.Millisecond})
	defer k.close()
	k.publish(100)
	testutil.Eventually(t, "a power loss loses nothing", func() bool {
		opts := k.opts
		opts.FS = k.disk.Mem().CrashClone(vfs.CrashCloneCfg{})
		s, err := local.Open(opts)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		return count(t, s) == 100
	})
}
