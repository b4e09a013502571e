package local_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fill publishes messages of the given size from concurrent publishers, until each of them is
// refused. It returns the number of accepted messages.
func fill(t *testing.T, s *local.Store, publishers, size int) int {
	t.Helper()
	var wg sync.WaitGroup
	taken := make([]int, publishers)
	for p := range publishers {
		wg.Go(func() {
			for {
				_, err := publish(s, &store.Message{Topic: "full", QoS: 1, Payload: bytes.Repeat([]byte{byte(p)}, size)})
				if errors.Is(err, store.ErrFull) {
					return
				}
				if err != nil {
					t.Error(err)
					return
				}
				taken[p]++
			}
		})
	}
	wg.Wait()
	sum := 0
	for _, n := range taken {
		sum += n
	}
	return sum
}

// subscribeOffline creates an offline session that subscribes to filter, so that matching messages
// become pending. It returns the position at which the subscription starts.
func subscribeOffline(t testing.TB, s *local.Store, client, filter string) (from store.Position) {
	t.Helper()
	at, err := s.Watch(filter)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []store.Change{
		{Kind: store.Connect, Client: client, Expiry: 1 << 20},
		{Kind: store.Subscribe, Client: client, Subscription: store.Subscription{Filter: filter, QoS: 1, Start: at}},
		{Kind: store.Detach, Client: client, Expiry: 1 << 20, Cursor: at},
	} {
		if err := change(s, &c); err != nil {
			t.Fatal(err)
		}
	}
	return at[0]
}

// count returns the number of messages in the store.
func count(t *testing.T, s *local.Store) int {
	t.Helper()
	return countFrom(t, s, store.Position{})
}

func countFrom(t *testing.T, s *local.Store, from store.Position) int {
	t.Helper()
	for n := 0; ; {
		recs, next, missed, err := s.Read(from, everything(), 1<<20)
		if err != nil || missed != 0 {
			t.Fatalf("read from %d: missed %d, error %v", from.Offset, missed, err)
		}
		n += len(recs)
		if next == from.Offset {
			return n
		}
		from.Offset = next
	}
}

// Publishes are refused before the disk is full, regardless of how many are in flight and how large
// they are, because running out of space would fail the store. Every acknowledged message is
// stored.
func TestRefusesBeforeDiskIsFull(t *testing.T) {
	for _, c := range []struct{ publishers, size int }{{1, 20 << 10}, {100, 2000}, {30, 300 << 10}, {8, 5 << 20}, {1, 11 << 20}} {
		t.Run(fmt.Sprintf("%d publishers of %d bytes", c.publishers, c.size), func(t *testing.T) {
			t.Parallel()
			disk := crashfs.New(1)
			disk.Limit(12 << 20)
			opts := local.Options{
				Dir: "data", FS: disk, DiskReserve: 4 << 20, CheckInterval: time.Hour, SegmentSize: 1 << 20, RecentBytes: -1,
			}
			s, err := local.Open(opts)
			if err != nil {
				t.Fatal(err)
			}
			start := subscribeOffline(t, s, "away", "full")
			taken := fill(t, s, c.publishers, c.size)
			if err := s.Err(); err != nil {
				t.Fatal(err)
			}
			if taken*c.size > 10<<20 || (taken+c.publishers)*c.size < 6<<20 {
				t.Errorf("%d messages were accepted", taken)
			}
			if got := countFrom(t, s, start); got != taken {
				t.Errorf("%d messages were accepted, but %d were read", taken, got)
			}
			if err := s.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}

// On a nearly full disk, the store still accepts changes that free space or let subscribers drain
// their backlog. It accepts everything again once there is space.
func TestChangesOnAFullDisk(t *testing.T) {
	disk := crashfs.New(1)
	disk.Limit(12 << 20)
	s, err := local.Open(local.Options{Dir: "data", FS: disk, DiskReserve: 4 << 20, CheckInterval: time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	subscription := store.Subscription{Filter: "a", QoS: 2}
	before := []store.Change{
		{Kind: store.Connect, Client: "c", Expiry: 100},
		{Kind: store.Subscribe, Client: "c", Subscription: subscription},
	}
	taken := []store.Change{
		{Kind: store.Connect, Client: "d", Expiry: 100},
		{Kind: store.Subscribe, Client: "c", Subscription: subscription}, // renews it
		{Kind: store.Subscribe, Client: "c", Subscription: store.Subscription{Filter: "$share/g/a", QoS: 1}},
		{Kind: store.Send2, Client: "c", Inflight: []store.Inflight{{PacketID: 1, QoS: 2}}},
		{Kind: store.Pubrec, Client: "c", Inflight: []store.Inflight{{PacketID: 1}}},
		{Kind: store.Done2, Client: "c", Inflight: []store.Inflight{{PacketID: 1}}},
		{Kind: store.Progress, Client: "c", Cursor: []store.Position{{Offset: 1}}},
		{Kind: store.Release, Client: "c", PacketID: 1},
		{Kind: store.Fulfilled, Client: "c", PacketID: 2},
		{Kind: store.Refused, Client: "c", PacketID: 3},
		{Kind: store.Bookmark, Cursor: []store.Position{{Queue: 7}}, Value: []byte("note")},
		{Kind: store.Checkpoint},
		{Kind: store.Unsubscribe, Client: "c", Subscription: subscription},
		{Kind: store.Detach, Client: "c", Expiry: 100},
		{Kind: store.Remove, Client: "c"},
	}
	refused := []store.Change{
		{Kind: store.Subscribe, Client: "d", Subscription: subscription},
		{Kind: store.Receive, Client: "d", Intent: store.Intent{PacketID: 1}},
	}
	all := func(list []store.Change, want error) {
		t.Helper()
		for _, c := range list {
			if err := change(s, &c); !errors.Is(err, want) {
				t.Errorf("change of kind %d: %v, want %v", c.Kind, err, want)
			}
		}
	}
	all(before, nil)
	subscribeOffline(t, s, "away", "full")
	fill(t, s, 4, 10<<10)
	all(taken, nil)
	all(refused, store.ErrFull)
	if err := publishLive(s); err != nil {
		t.Errorf("QoS 0 message, which needs no disk space: %v", err)
	}
	picture, none := &store.Message{Topic: "camera", Payload: []byte("x"), Retain: true},
		&store.Message{Topic: "camera", QoS: 1, Retain: true}
	if err := s.RoomToRetain(picture); !errors.Is(err, store.ErrFull) {
		t.Errorf("RoomToRetain for a QoS 0 message returned %v, want ErrFull", err)
	}
	will := *picture
	will.Will = true
	if s.RoomToRetain(&will) != nil {
		t.Error("a will or a delayed message loses its RETAIN flag, although it could be tried again")
	}
	if _, err := publish(s, none); err != nil || s.RoomToRetain(none) != nil {
		t.Errorf("failed to delete a retained message: %v", err)
	}

	disk.Limit(1 << 30)
	testutil.Eventually(t, "messages are accepted", func() bool { _, err := publish(s, message(1)); return err == nil })
	all(slices.Concat(taken, refused), nil)
	if err := s.Err(); err != nil {
		t.Error(err)
	}
}

// publishLive publishes a QoS 0 message and returns an error unless the sink received it.
func publishLive(s *local.Store) error {
	err := errors.New("the sink did not receive the message")
	s.Start(store.Events{Records: func(batch []store.Record) {
		if len(batch) == 1 && batch[0].Topic == "live" {
			err = nil
		}
	}})
	if _, refused := publish(s, &store.Message{Topic: "live"}); refused != nil {
		return refused
	}
	return err
}

// If other programs take even the space that the store's ballast frees, the store fails with an
// error that tells the operator what to do. The acknowledged messages are still there once space
// has been freed.
func TestDiskFilledByOthers(t *testing.T) {
	disk := crashfs.New(1)
	opts := local.Options{Dir: "data", FS: disk, DiskReserve: 4 << 20, CheckInterval: time.Hour}
	s, err := local.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	const n = 50
	for i := range n {
		if _, err := publish(s, message(i)); err != nil {
			t.Fatal(err)
		}
	}
	disk.Limit(1)
	_, err = publish(s, message(n))
	if !errors.Is(err, store.ErrFailed) || !bytes.Contains([]byte(err.Error()), []byte("free space on the disk")) {
		t.Errorf("publish: %v", err)
	}
	select {
	case <-s.Failed():
	default:
		t.Error("the store has not failed")
	}
	s.Close() //nolint:errcheck,gosec // the store has failed
	disk.Limit(1 << 30)
	s, err = local.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if got := count(t, s); got != n {
		t.Errorf("read %d messages, want the %d that were acknowledged", got, n)
	}
}
