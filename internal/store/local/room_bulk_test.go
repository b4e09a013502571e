//go:build !race || bulk

package local_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Messages are also kept for readers without a stored session: a slow client whose session ends
// with its connection, and a shared subscription group of such clients.
func TestConnectedReadersKeepTheirMessages(t *testing.T) {
	s, err := local.Open(smallDisk(crashfs.WithoutCrashes()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var mu sync.Mutex
	var readers []store.Reader
	s.Start(store.Events{Readers: func() []store.Reader { mu.Lock(); defer mu.Unlock(); return readers }})
	pending, err := publish(s, &store.Message{Topic: "job", QoS: 1, Payload: []byte("dispatched")})
	if err != nil {
		t.Fatal(err)
	}
	from := store.Position{Offset: s.Next(0)}
	mu.Lock()
	readers = []store.Reader{
		{Client: "slow", Filters: []string{"news", store.P2P}, From: from}, {From: from, Pending: []store.Position{pending}},
	}
	mu.Unlock()
	for i := range 600 {
		name := "noise"
		switch i {
		case 10:
			name = "news"
		case 20:
			name = "first/p2p/slow"
		}
		if _, err := publish(s, &store.Message{
			Topic: name, QoS: 1, Payload: []byte(fmt.Sprint(i, strings.Repeat("x", 100<<10))),
		}); err != nil {
			t.Fatal(err)
		}
	}
	if s.Stats().Freed == 0 {
		t.Fatal("no segment was deleted, so the test proves nothing")
	}
	if got := readAll(t, s, from, "news"); len(got) != 1 || !strings.HasPrefix(got[0], "10x") {
		t.Errorf("read %d news messages, want only message 10", len(got))
	}
	if got := readAll(t, s, from, "first/p2p/slow"); len(got) != 1 || !strings.HasPrefix(got[0], "20x") {
		t.Errorf("read %d P2P messages, want only message 20", len(got))
	}
	if _, err := s.Get(pending); err != nil {
		t.Error(err)
	}
}

// Publishes are refused when the disk is full of pending messages, and accepted again once the
// session has received them.
func TestPendingMessagesAreNotDeleted(t *testing.T) {
	s, err := local.Open(smallDisk(crashfs.WithoutCrashes()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	from := subscribeOffline(t, s, "away", "full")
	taken := fill(t, s, 3, 50<<10)
	if taken*50<<10 < 12<<20 {
		t.Errorf("%d messages were accepted", taken)
	}
	if got := len(readAll(t, s, from, "full")); got != taken {
		t.Errorf("%d messages were accepted, but %d were read", taken, got)
	}
	if st := s.Stats(); !st.Full || st.Freed != 0 {
		t.Errorf("%+v", st)
	}
	done := store.Change{Kind: store.Detach, Client: "away", Expiry: 1 << 20, Cursor: []store.Position{{Offset: s.Next(0)}}}
	if err := change(s, &done); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "messages are accepted", func() bool {
		_, err := publish(s, message(1))
		if err != nil && !errors.Is(err, store.ErrFull) {
			t.Fatal(err)
		}
		return err == nil
	})
}

// The session loses no acknowledged message if the machine crashes while segments are being deleted
// and their pending messages copied, even if it crashes again during recovery.
func TestCrashWhileKeepingPendingMessages(t *testing.T) {
	noise := strings.Repeat("x", 1500)
	happened, freed := true, int64(0)
	for n := int64(30); happened; n += testutil.Short[int64](49, 7) {
		fs := crashfs.New(uint64(n))
		opts := local.Options{
			Dir: "data", FS: fs, DiskReserve: -1, SegmentSize: 4096, RetentionBytes: 12 << 10, RecentBytes: -1,
			CheckInterval: time.Millisecond,
		}
		s, err := local.Open(opts)
		if err != nil {
			t.Fatal(err)
		}
		from := subscribeOffline(t, s, "away", "alarm")
		fs.Set(crashfs.Fault{At: n})
		var acked []string
		run := func() {
			for i := range 25 {
				alarm := fmt.Sprint("alarm ", len(acked))
				_, err := publish(s, &store.Message{Topic: "alarm", QoS: 1, Payload: []byte(alarm)})
				if err == nil {
					acked = append(acked, alarm)
				}
				_, err = publish(s, &store.Message{Topic: "noise", QoS: 1, Payload: []byte(fmt.Sprint(i, noise))})
				if err != nil {
					return
				}
			}
		}
		run()
		testutil.Eventually(t, "a segment is deleted or the machine has crashed",
			func() bool { return s.Stats().Freed > 0 || fs.Crashed() })
		freed += s.Stats().Freed
		s.Close() //nolint:errcheck,gosec // the machine may have crashed
		happened = fs.Crashed()
		fs = fs.Restart()
		opts.FS = fs
		if n%2 == 0 {
			fs.Set(crashfs.Fault{At: 1 + n%40})
			if s, err := local.Open(opts); err == nil {
				s.Close() //nolint:errcheck,gosec // as above
			}
			fs = fs.Restart()
			opts.FS = fs
		}
		s, err = local.Open(opts)
		if err != nil {
			t.Fatalf("operation %d: %v", n, err)
		}
		check := func() {
			t.Helper()
			got := readAll(t, s, from, "alarm")
			if len(got) == len(acked)+1 { // the last message was stored but not acknowledged
				acked = append(acked, got[len(got)-1])
			}
			if !slices.Equal(got, acked) {
				t.Fatalf("operation %d: the session reads %q, want %q", n, got, acked)
			}
		}
		check()
		run()
		check()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if freed == 0 {
		t.Error("no segment was deleted, so the test proves nothing")
	}
}

// The messages that a session will never get keep no disk space.
func TestUnwantedMessagesAreNotPending(t *testing.T) {
	s, err := local.Open(smallDisk(crashfs.WithoutCrashes()))
	testutil.Must(t, err)
	defer s.Close()
	const own = 7
	s.Start(store.Events{Narrow: func(*store.Session, *store.Subscription) ([]string, func(*store.Record) bool) {
		return []string{"mine"}, func(rec *store.Record) bool { return rec.Origin != own }
	}})
	_, err = s.Connect(&store.Change{Kind: store.Connect, Client: "device", Expiry: 3600})
	testutil.Must(t, err)
	s.Change(&store.Change{Kind: store.Subscribe, Client: "device", Subscription: store.Subscription{Filter: "#", QoS: 1}}, nil, 0)
	wanted, err := publish(s, &store.Message{Topic: "mine", QoS: 1, Payload: []byte("wanted")})
	testutil.Must(t, err)
	for i := range 600 {
		m := []store.Message{{Topic: "other"}, {Topic: "mine", Origin: own}}[i%2]
		m.QoS, m.Payload = 1, make([]byte, 100<<10)
		_, err := publish(s, &m)
		testutil.Must(t, err)
	}
	if _, err := s.Get(wanted); err != nil || s.Stats().Freed == 0 {
		t.Errorf("%d segments were deleted, and the wanted message gives %v", s.Stats().Freed, err)
	}
}
