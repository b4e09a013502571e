package local_test

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// systemClock is a fake system clock that the test can set.
type systemClock struct{ by atomic.Int64 }

func (m *systemClock) set(to time.Time)    { m.by.Store(int64(time.Until(to))) }
func (m *systemClock) now() time.Time      { return time.Now().Round(0).Add(time.Duration(m.by.Load())) }
func (m *systemClock) add(d time.Duration) { m.by.Add(int64(d)) }

// Changing the system clock does not affect when stored data expires, whether the broker is
// running, stopped or crashed at the time. This also holds if the clock starts in 1970 or years in
// the future. Real downtime does count toward expiry.
func TestSystemClockJumps(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, first := range map[string]time.Time{"right": time.Now(), "1970": time.Unix(60, 0), "ahead": time.Now().Add(2 * year)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			clock, log, disk := new(systemClock), new(testutil.LogBuffer), crashfs.New(1)
			clock.set(first)
			opts := local.Options{
				Dir: "data", FS: disk, Wall: clock.now, SegmentSize: 8 << 10, RecentBytes: -1, DiskReserve: -1,
				CheckInterval: time.Millisecond, RetainFor: 24 * time.Hour, Logger: slog.New(slog.NewTextHandler(log, nil)),
			}
			s, err := local.Open(opts)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { s.Close() }()
			for i := range 100 {
				if _, err := publish(s, message(i)); err != nil {
					t.Fatal(err)
				}
			}
			began := s.Now()
			picture := store.Message{Topic: "camera", QoS: 1, Retain: true, Payload: []byte("x"), Expires: began.Add(time.Hour).UnixMilli()}
			if _, err := publish(s, &picture); err != nil {
				t.Fatal(err)
			}
			for _, c := range []store.Change{
				{Kind: store.Connect, Client: "c", Expiry: 3600, Will: &store.Will{Topic: "gone", Delay: 3600}},
				{
					Kind: store.Detach, Client: "c", Expiry: 3600, ExpiresAt: began.Add(time.Hour).UnixMilli(),
					WillAt: began.Add(time.Hour).UnixMilli(),
				},
			} {
				if err := change(s, &c); err != nil {
					t.Fatal(err)
				}
			}
			// check tolerates a millisecond, which is the resolution of record times.
			check := func(what string, passed time.Duration) {
				t.Helper()
				if d := s.Now().Sub(began) - passed; d < -time.Millisecond || d > 30*time.Minute {
					t.Fatalf("%s: the store time advanced by %v, want %v", what, d+passed, passed)
				}
				wantExpired := 0
				if passed >= time.Hour {
					wantExpired = 1
				}
				expired, err := s.Expired(s.Now(), 10)
				wills, _, err2 := s.PendingWills(s.Now(), "", 10)
				if err != nil || err2 != nil || len(expired) != wantExpired || len(wills) != wantExpired {
					t.Errorf("%s: expired sessions %v, due wills %v, errors %v, %v", what, expired, wills, err, err2)
				}
				if recs, _, err := s.FindRetained("camera", "", nil, 1); err != nil || len(recs) != 1-wantExpired {
					t.Errorf("%s: %d retained messages, error %v", what, len(recs), err)
				}
				if n := count(t, s); n != 101 {
					t.Errorf("%s: %d messages are left", what, n)
				}
			}
			jump := func(what string, by time.Duration) {
				t.Helper()
				logged := log.Count("clock jumped")
				clock.add(by)
				testutil.Eventually(t, what+" is logged", func() bool { return log.Count("clock jumped") == logged+1 })
				check(what, 0)
			}
			restart := func(crash bool, downtime, by time.Duration) {
				t.Helper()
				if crash {
					disk.Crash()
				}
				if err := s.Close(); err != nil && !crash {
					t.Fatal(err)
				}
				if crash {
					disk = disk.Restart()
					opts.FS = disk
				}
				clock.add(downtime + by)
				s, err = local.Open(opts)
				if err != nil {
					t.Fatal(err)
				}
			}
			check("initially", 0)
			jump("two years ahead", 2*year)
			jump("two years back", -2*year)
			jump("four years back", -4*year)
			restart(true, 0, 0)
			check("after a crash", 0)
			restart(false, 0, 4*year)
			check("set forward while the broker was stopped", 0)
			restart(false, 0, -4*year)
			check("set back while the broker was stopped", 0)
			jump("corrected", 4*year)
			restart(false, 2*time.Hour, 0)
			check("after two hours of downtime", 2*time.Hour)
		})
	}
}

// The time since the last record has passed, whatever the system clock shows at the next startup.
func TestIdleTimeSurvivesRestart(t *testing.T) {
	for name, crash := range map[string]bool{"shutdown": false, "crash": true} {
		testutil.Simulate(t, name, func(t *testing.T) {
			clock, disk := new(systemClock), crashfs.New(1)
			opts := local.Options{Dir: "data", FS: disk, Wall: clock.now, DiskReserve: -1, RetentionTime: -1, CheckInterval: time.Hour}
			s, err := local.Open(opts)
			testutil.Must(t, err)
			want := s.Now().Add(time.Minute)
			time.Sleep(time.Minute)
			if crash {
				time.Sleep(24 * time.Hour)
				want = s.Now().Add(-time.Minute)
				disk.Crash()
			}
			_ = s.Close()
			if crash {
				opts.FS = disk.Restart()
			}
			clock.set(time.Unix(5, 0))
			s, err = local.Open(opts)
			testutil.Must(t, err)
			defer s.Close()
			if got := s.Now(); !got.Equal(want) {
				t.Errorf("the store time is %v, want %v", got, want)
			}
		})
	}
}
