package local

import (
	"fmt"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// openForSweep opens a store with n retained messages that expire in an hour. Its housekeeping runs
// only when the test calls it.
func openForSweep(t testing.TB, o Options, n int) (s *Store, advance func(time.Duration)) {
	t.Helper()
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	o.Dir, o.FS, o.DiskReserve, o.CheckInterval = "data", vfs.NewMem(), -1, time.Hour
	o.RetainFor, o.Clock = time.Hour, func() time.Time { return now }
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	w := store.NewWaiter()
	for i := range n {
		m := &store.Message{
			Topic:   fmt.Sprintf("building/%d/room/%d/%s", i/1000, i/10%100, []string{"light", "heat"}[i%2]+fmt.Sprint(i%10)),
			Payload: []byte("x"), QoS: 1, Retain: true,
		}
		s.Append(m, w, 0)
		if err := w.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	return s, func(d time.Duration) { now = now.Add(d) }
}

// Expired retained messages are removed in batches of limited size. With LeaveRetained, nothing is
// written.
func TestSweepRetained(t *testing.T) {
	for _, leave := range []bool{false, true} {
		s, advance := openForSweep(t, Options{LeaveRetained: leave}, sweepLimit+10)
		advance(2 * time.Hour)
		before := s.tail.Load()
		next := s.sweepRetained("")
		if n := s.tail.Load() - before; (leave && (n != 0 || next != "")) || (!leave && (n != sweepLimit || next == "")) {
			t.Errorf("leave %v: %d records were written, next is %q", leave, n, next)
		}
	}
}

func TestSweepDoesNotHoldExpiredPayloads(t *testing.T) {
	const messages, size = 10, 256 << 10
	s, advance := openForSweep(t, Options{}, 0)
	for i := range messages {
		m := &store.Message{Topic: fmt.Sprint("snapshots/", i), Payload: make([]byte, size), QoS: 1, Retain: true}
		_, err := store.Await(func(done store.Completion) { s.Append(m, done, 0) })
		testutil.Must(t, err)
	}
	advance(2 * time.Hour)

	expired, _, err := s.expiredRetained("")
	held := 0
	for i := range expired {
		held += cap(expired[i].Payload)
	}
	if err != nil || len(expired) != messages || held >= size {
		t.Errorf("%d of %d messages have expired, and hold %d bytes; error: %v", len(expired), messages, held, err)
	}
}

// Finding retained messages among 100,000 should cost in proportion to the number of matches.
func BenchmarkRetained(b *testing.B) {
	s, _ := openForSweep(b, Options{}, 100_000)
	for _, filter := range []string{
		"building/7/room/7/light0", "building/7/room/7/+", "building/+/room/7/light0", "building/7/#", "nothing/#", "building/+/nothing",
	} {
		b.Run(filter, func(b *testing.B) {
			found := 0
			for b.Loop() {
				found = 0
				for after := ""; ; {
					recs, next, err := s.FindRetained(filter, after, nil, 1<<20)
					if err != nil {
						b.Fatal(err)
					}
					found += len(recs)
					if next == "" {
						break
					}
					after = next
				}
			}
			b.ReportMetric(float64(found), "found")
		})
	}
}
