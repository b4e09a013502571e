//go:build !race || bulk

package local_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The index finds the same messages as a scan, even after retention and after power losses that
// truncate the log. Retention, which uses the index itself, keeps every message of an offline
// session.
func TestIndexEqualsScan(t *testing.T) {
	for _, seed := range testutil.Sample(1, testutil.Seeds(t, 4, 100)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rng, clock, fs := rand.New(rand.NewPCG(seed, 0)), storetest.NewClock(), vfs.NewCrashableMem()
			open := func() *local.Store {
				s, err := local.Open(local.Options{
					Dir: "data", FS: fs, Clock: clock.Now, DiskReserve: -1, SegmentSize: 32 << 10,
					RecentBytes: int64(rng.IntN(2)*100_000 - 1),
					NoSync:      true, FlushInterval: time.Hour, CheckInterval: time.Millisecond, RetentionTime: time.Hour,
					IndexRunRecords: 100,
				})
				testutil.Must(t, err)
				return s
			}
			s := open()
			defer func() { testutil.Must(t, s.Close()) }()
			w := make(store.Waiter, 1000)
			const sleeper = "+/3/cmd"
			for _, c := range []store.Change{
				{Kind: store.Connect, Expiry: 1 << 30},
				{Kind: store.Subscribe, Subscription: store.Subscription{Filter: sleeper, QoS: 1}},
				{Kind: store.Detach, Expiry: 1 << 30},
			} {
				c.Client = "sleeper"
				s.Change(&c, w, 0)
				testutil.Must(t, w.Wait())
			}
			testutil.Must(t, s.Close())
			s = open()

			for range 30 {
				switch rng.IntN(6) {
				case 0:
					image := fs.CrashClone(vfs.CrashCloneCfg{})
					testutil.Must(t, s.Close())
					if rng.IntN(2) == 0 { // the index reached the disk, but the log did not
						testutil.Must(t, image.RemoveAll("data/index"))
						_, err := vfs.Clone(fs, image, "data/index", "data/index")
						testutil.Must(t, err)
					}
					fs = image
					s = open()
				case 1:
					pending := readMatching(t, s, 0, "#", sleeper)
					testutil.Eventually(t, "all but the last segment is deleted", func() bool {
						clock.Advance(time.Hour)
						st := s.Stats()
						return st.First == st.Next
					})
					if !slices.Equal(readMatching(t, s, 0, "#", sleeper), pending) {
						t.Fatal("retention has changed the pending messages")
					}
				}
				n := 1 + rng.IntN(700)
				for range n {
					name := fmt.Sprintf("%c/%d/%s", 'a'+rng.IntN(2), rng.IntN(8), []string{"cmd", "data"}[rng.IntN(2)])
					s.Append(&store.Message{Topic: name, QoS: 1, Payload: make([]byte, rng.IntN(40))}, w, 0)
				}
				for range n {
					testutil.Must(t, w.Wait())
				}
				filter := fmt.Sprintf([]string{"a/%d/cmd", "+/%d/cmd", "b/%d/#", "+/%d/+"}[rng.IntN(4)], 2+rng.IntN(3))
				from := rng.Int64N(s.Next(0)) * rng.Int64N(2)
				var got, want []int64
				testutil.Eventually(t, "retention is idle", func() bool {
					before := s.Stats().Dropped
					got, want = readMatching(t, s, from, filter, filter), readMatching(t, s, from, "#", filter)
					return s.Stats().Dropped == before && slices.Equal(want, readMatching(t, s, from, "#", filter))
				})
				if !slices.Equal(got, want) {
					t.Fatalf("%s from offset %d:\n got %v\nwant %v", filter, from, got, want)
				}
			}
		})
	}
}
