//go:build !race || bulk

package local_test

import (
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Pending messages outlive the retention time, even if there are more than the view may hold. They
// are deleted, and counted as lost, as soon as newer messages need their space.
func TestOverdueMessagesAreDeletedWhenDiskIsFull(t *testing.T) {
	const size = 20 << 10
	disk, clock := crashfs.New(1), storetest.NewClock()
	disk.Limit(24 << 20)
	s, err := local.Open(local.Options{
		Dir: "data", FS: disk, Clock: clock.Now, RetentionTime: time.Hour, DiskReserve: 8 << 20,
		CheckInterval: time.Millisecond, SegmentSize: 1 << 20, RecentBytes: -1,
	})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Close()) }()
	start := subscribeOffline(t, s, "asleep", "full")
	old := fill(t, s, 1, size)
	clock.Advance(time.Hour)
	testutil.Eventually(t, "the last segment is empty", func() bool { return lastSegmentIsEmpty(t, disk, s) })
	clock.Advance(2 * time.Hour)
	testutil.Eventually(t, "publishes are accepted again", func() bool { return !s.Stats().Full })
	if lost := s.Stats().Lost; lost > int64(old)/2 {
		t.Errorf("%d of %d messages were deleted before their space was needed", lost, old)
	}

	young := fill(t, s, 1, size)
	if young < old*9/10 {
		t.Errorf("%d messages fit on the empty disk, but only %d once it held overdue messages", old, young)
	}
	left := 0
	for from := start; from.Offset < s.Next(0); {
		recs, next, _, err := s.Read(from, everything(), 1<<20)
		testutil.Must(t, err)
		left, from.Offset = left+len(recs), next
	}
	if lost := int(s.Stats().Lost); left != young || lost != old {
		t.Errorf("%d messages are left and %d counted as lost, want %d and %d", left, lost, young, old)
	}
}

// While the disk has space, overdue messages are kept for as long as their session exists.
func TestOverdueMessagesStayWithTheirSession(t *testing.T) {
	const n = 100
	disk, clock := crashfs.New(1), storetest.NewClock()
	disk.Limit(64 << 20)
	s, err := local.Open(local.Options{
		Dir: "data", FS: disk, Clock: clock.Now, RetentionTime: time.Hour, DiskReserve: 1 << 20,
		CheckInterval: time.Millisecond, SegmentSize: 128 << 10, RecentBytes: -1,
	})
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Close()) }()
	start := subscribeOffline(t, s, "asleep", "t")
	for range n { // four times the view's limit
		_, err := publish(s, &store.Message{Topic: "t", QoS: 1, Payload: make([]byte, 20<<10)})
		testutil.Must(t, err)
	}
	clock.Advance(2 * time.Hour)
	testutil.Eventually(t, "the view reaches its limit", func() bool { return s.Stats().KeptBytes > 400<<10 })
	if got := countFrom(t, s, start); got != n {
		t.Errorf("%d of %d messages are left", got, n)
	}
	testutil.Must(t, change(s, &store.Change{Kind: store.Remove, Client: "asleep"}))
	testutil.Eventually(t, "the segments are deleted", func() bool { return s.Stats().Segments <= 2 })
	if lost := s.Stats().Lost; lost != 0 {
		t.Errorf("%d messages are counted as lost", lost)
	}
}
