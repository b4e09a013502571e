//go:build bulk || ((slow || long) && !race)

package local_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Cameras publish retained pictures that add up to six times the disk size, and all are accepted,
// at every QoS. A session that is offline throughout keeps its pending messages in order, both the
// unread and the unacknowledged ones. The last picture of each camera stays retained.
func TestUnneededMessagesAreDeletedToFreeSpace(t *testing.T) {
	opts := smallDisk(crashfs.WithoutCrashes())
	s, err := local.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { s.Close() }()
	sent, err := publish(s, &store.Message{Topic: "pump", QoS: 1, Payload: []byte("sent")})
	if err != nil {
		t.Fatal(err)
	}
	from := subscribeOffline(t, s, "away", "alarm")
	detach := store.Change{
		Kind: store.Detach, Client: "away", Expiry: 1 << 20, Cursor: []store.Position{from},
		Inflight: []store.Inflight{{PacketID: 1, QoS: 1, At: sent}},
	}
	if err := change(s, &detach); err != nil {
		t.Fatal(err)
	}
	var alarms []string
	last := [3]string{}
	picture := strings.Repeat("x", 100<<10)
	for i := range 1500 {
		camera := i % 3
		last[camera] = fmt.Sprint(i, picture)
		m := store.Message{Topic: fmt.Sprint("camera/", camera), QoS: byte(camera), Retain: true, Payload: []byte(last[camera])}
		if err := s.RoomToRetain(&m); err != nil {
			t.Fatalf("no room to retain picture %d: %v", i, err)
		}
		if _, err := publish(s, &m); err != nil {
			t.Fatalf("picture %d: %v", i, err)
		}
		if i%50 == 0 {
			alarms = append(alarms, fmt.Sprint("alarm ", i))
			if _, err := publish(s, &store.Message{Topic: "alarm", QoS: 1, Payload: []byte(alarms[len(alarms)-1])}); err != nil {
				t.Fatalf("alarm %d: %v", i, err)
			}
		}
	}
	check := func() {
		t.Helper()
		if got := readAll(t, s, from, "alarm"); !slices.Equal(got, alarms) {
			t.Errorf("the session reads %q, want %q", got, alarms)
		}
		if rec, err := s.Get(sent); err != nil || string(rec.Payload) != "sent" {
			t.Errorf("the in-flight message is %.20q, error %v", rec.Payload, err)
		}
		for camera, want := range last {
			recs, _, err := s.FindRetained(fmt.Sprint("camera/", camera), "", nil, 1)
			if err != nil || len(recs) != 1 || string(recs[0].Payload) != want {
				t.Errorf("camera %d: %d messages, %v", camera, len(recs), err)
			}
		}
	}
	check()
	if st := s.Stats(); st.Freed == 0 || st.Kept == 0 || st.Kept > int64(len(alarms)+1) || st.Full {
		t.Errorf("%+v", st)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s, err = local.Open(opts)
	if err != nil {
		t.Fatal(err)
	}
	check()

	// Once the session no longer needs them, the kept messages are deleted.
	if err := change(s, &store.Change{Kind: store.Remove, Client: "away"}); err != nil {
		t.Fatal(err)
	}
	for i := 0; s.Stats().Kept > 0; i++ {
		if i == 1000 {
			t.Fatalf("%+v", s.Stats())
		}
		if _, err := publish(s, &store.Message{Topic: "camera/1", QoS: 1, Retain: true, Payload: []byte(picture)}); err != nil {
			t.Fatal(err)
		}
	}
}

// The disk space of kept messages is reclaimed once the session has read them, without a restart.
func TestSpaceOfKeptMessagesIsReclaimed(t *testing.T) {
	s, err := local.Open(smallDisk(crashfs.WithoutCrashes()))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	from := subscribeOffline(t, s, "away", "full")
	random := rand.New(rand.NewPCG(1, 2))
	payload := make([]byte, 50<<10)
	taken := 0
	for i := 0; ; i++ {
		for j := range payload { // make the payload incompressible
			payload[j] = byte(random.Uint32())
		}
		name := "noise"
		if i%3 == 0 {
			name = "full"
		}
		_, err = publish(s, &store.Message{Topic: name, QoS: 1, Payload: payload})
		if err != nil {
			break
		}
		if name == "full" {
			taken++
		}
	}
	if st := s.Stats(); !errors.Is(err, store.ErrFull) || !st.Full || st.KeptBytes < 1<<20 {
		t.Fatalf("%v, %+v", err, st)
	}
	if got := len(readAll(t, s, from, "full")); got != taken {
		t.Errorf("%d messages were accepted, but %d were read", taken, got)
	}
	done := store.Change{Kind: store.Detach, Client: "away", Expiry: 1 << 20, Cursor: []store.Position{{Offset: s.Next(0)}}}
	if err := change(s, &done); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "messages are accepted", func() bool {
		_, err := publish(s, message(1))
		return err == nil && s.Stats().Kept == 0
	})
}

// Unneeded messages are deleted even if they follow a backlog that takes up most of the store.
func TestUnneededMessagesGoFirst(t *testing.T) {
	for name, c := range map[string]struct {
		disk int64
		opts local.Options
	}{
		"disk":           {16 << 20, local.Options{}},
		"overdue":        {16 << 20, local.Options{RetentionTime: time.Minute}},
		"retentionBytes": {1 << 30, local.Options{RetentionBytes: 13 << 20, DiskReserve: 2 << 20}},
	} {
		t.Run(name, func(t *testing.T) {
			onDevice(t, c.disk, c.opts, func(d *device) {
				from := subscribeOffline(d.T, d.Store, "away", "alarm")
				d.send("alarm", 115)
				d.pass(2 * time.Minute)
				d.send("noise", 200)
				d.pass(5 * time.Second)
				if st := d.Stats(); st.Lost > 0 || st.LogBytes+st.KeptBytes > 14<<20 {
					d.Errorf("%+v", st)
				}
				d.crash()
				if got := len(readAll(d.T, d.Store, from, "alarm")); got != 115 {
					d.Errorf("%d of 115 messages are left", got)
				}
				// The space of the copies returns as the session reads them.
				d.acknowledge("away", from.Offset+60)
				d.send("alarm", 50)
				d.pass(5 * time.Second)
				if st := d.Stats(); st.Lost > 0 {
					d.Errorf("%+v", st)
				}
			})
		})
	}
}

// The view counts too. Whatever has filled it, the store keeps running, starts again, and accepts
// messages once that data has been deleted.
func TestViewDoesNotFillTheDisk(t *testing.T) {
	retain := func(d *device, i int, payload []byte) error {
		_, err := publish(d.Store, &store.Message{Topic: fmt.Sprint("t/", i*7919%1000), QoS: 1, Retain: true, Payload: payload})
		return err
	}
	for name, c := range map[string]struct{ add, remove func(d *device, i int) error }{
		"retained": {
			func(d *device, i int) error { return retain(d, i, noise()) },
			func(d *device, i int) error { return retain(d, i, nil) },
		},
		"delayed": {
			func(d *device, i int) error {
				done := store.NewWaiter()
				d.Delay(&store.Delayed{Message: store.Message{Topic: "t", QoS: 1, Payload: noise()}, Due: int64(i * 7919 % 1000)}, done, 0)
				return done.Wait()
			},
			func(d *device, _ int) error {
				var first *store.Delayed
				testutil.Must(d.T, d.EachDelayed(store.DelayedQuery{}, func(m *store.Delayed) bool { first = m; return false }))
				if _, err := publish(d.Store, first.Publication()); err != nil {
					return err
				}
				return change(d.Store, &store.Change{Kind: store.Remove, Client: first.Key})
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onDevice(t, 16<<20, local.Options{}, func(d *device) {
				n := d.untilFull(func(i int) error { return c.add(d, i) })
				if p := health.Of(c.add(d, n), health.Problem{}); !strings.Contains(p.Text, name+" messages take") {
					d.Errorf("the problem is %+v", p)
				}
				d.pass(2 * time.Second) // a running compaction borrows from the reserve
				if st := d.Stats(); n < 60 || st.DiskFree < st.DiskReserve {
					d.Errorf("%d messages were accepted; %+v", n, st)
				}
				d.crash()
				for i := range n {
					testutil.Must(d.T, c.remove(d, i))
				}
				d.pass(2 * time.Second)
				subscribeOffline(d.T, d.Store, "away", "full")
				d.send("full", 120)
			})
		})
	}
}
