package local_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local/crashfs"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
)

// retainedFixture wraps a store with helpers for testing retained messages.
type retainedFixture struct {
	*testing.T
	*local.Store
	clock *storetest.Clock
}

func newRetainedFixture(t *testing.T, o local.Options) *retainedFixture {
	t.Helper()
	clock := storetest.NewClock()
	o.Dir, o.FS, o.Clock, o.DiskReserve = "data", crashfs.New(1), clock.Now, -1
	s, err := local.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return &retainedFixture{t, s, clock}
}

// retain publishes a retained message, or returns the error of RoomToRetain.
func (r *retainedFixture) retain(topic, payload string, qos byte) error {
	d := store.NewWaiter()
	m := &store.Message{Topic: topic, Payload: []byte(payload), QoS: qos, Retain: true}
	if err := r.RoomToRetain(m); err != nil {
		return err
	}
	r.Append(m, d, 0)
	return d.Wait()
}

func (r *retainedFixture) must(topic, payload string) {
	r.Helper()
	if err := r.retain(topic, payload, 1); err != nil {
		r.Fatal(err)
	}
}

func (r *retainedFixture) refused(topic, payload string) {
	r.Helper()
	for qos := range byte(3) {
		if err := r.retain(topic, payload, qos); !errors.Is(err, store.ErrQuota) {
			r.Fatalf("QoS %d: %v", qos, err)
		}
	}
}

// end returns the end of the log.
func (r *retainedFixture) end() []store.Position {
	r.Helper()
	at, err := r.Watch("#")
	if err != nil {
		r.Fatal(err)
	}
	return at
}

func (r *retainedFixture) count(filter string) int {
	r.Helper()
	recs, next, err := r.FindRetained(filter, "", r.end(), 1<<20)
	if err != nil || next != "" {
		r.Fatal(err, next)
	}
	return len(recs)
}

// The number of retained messages is limited per first-level topic. Replacing an existing one is
// always allowed, and deleting one makes room.
func TestRetainedTopicsAreLimited(t *testing.T) {
	r := newRetainedFixture(t, local.Options{MaxRetained: 3})
	for i := range 3 {
		r.must(fmt.Sprint("a/", i), "x")
	}
	r.refused("a/3", "x")
	r.refused("a", "x")
	r.must("a/1", "replaced")
	r.must("b/1", "another first-level topic")
	r.must("a/3", "") // deletes a message that does not exist
	r.must("a/0", "")
	r.must("a/3", "x")
	r.refused("a/0", "x")
	if n := r.count("#"); n != 4 {
		t.Errorf("%d messages are retained", n)
	}
}

// The total size of the retained messages is limited.
func TestRetainedBytesAreLimited(t *testing.T) {
	r := newRetainedFixture(t, local.Options{MaxRetainedBytes: 1000})
	large := string(make([]byte, 400))
	r.must("a", large)
	r.must("b", large)
	r.refused("c", large)
	r.must("a", large)
	r.must("a", "small")
	r.must("c", large)
	r.refused("a", large)
}

// Expired retained messages are no longer found, and soon stop counting toward the limit. If a
// message is replaced before it expires, the replacement has its own expiry time.
func TestRetainedExpire(t *testing.T) {
	r := newRetainedFixture(t, local.Options{RetainFor: time.Hour, MaxRetained: 100, CheckInterval: time.Millisecond})
	for i := range 100 {
		r.must(fmt.Sprint("a/", i), "x")
	}
	r.refused("a/more", "x")
	r.clock.Advance(59 * time.Minute)
	r.must("a/5", "newer")
	if n := r.count("a/+"); n != 100 {
		t.Fatalf("%d messages are retained", n)
	}
	r.clock.Advance(2 * time.Minute)
	if n := r.count("a/+"); n != 1 {
		t.Fatalf("%d messages are retained after the expiry", n)
	}
	deadline := time.Now().Add(20 * time.Second)
	for i := 0; i < 99; {
		if err := r.retain(fmt.Sprint("a/new", i), "x", 1); err == nil {
			i++
		} else if !errors.Is(err, store.ErrQuota) || time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
	if n := r.count("a/+"); n != 100 {
		t.Fatalf("%d messages are retained", n)
	}
	r.refused("a/more", "x")
}

// A retained message outlives its segment. It can still be fetched by offset, which a session needs
// until it has acknowledged the message.
func TestRetainedOutlivesItsSegment(t *testing.T) {
	r := newRetainedFixture(t, local.Options{SegmentSize: 4096, RetentionBytes: 8192, CheckInterval: time.Millisecond})
	r.must("t", "kept")
	recs, _, err := r.FindRetained("t", "", r.end(), 100)
	if err != nil || len(recs) != 1 {
		t.Fatal(recs, err)
	}
	at := recs[0].Position
	deadline := time.Now().Add(20 * time.Second)
	for dropped := false; !dropped; {
		d := store.NewWaiter()
		r.Append(&store.Message{Topic: "x", Payload: make([]byte, 500), QoS: 1}, d, 0)
		if err := d.Wait(); err != nil || time.Now().After(deadline) {
			t.Fatal(err)
		}
		_, _, missed, err := r.Read(store.Position{}, nil, 100)
		if err != nil {
			t.Fatal(err)
		}
		dropped = missed > at.Offset
	}
	if n := r.count("t"); n != 1 {
		t.Fatal("the retained message was deleted with its segment")
	}
	if rec, err := r.Get(at); err != nil || string(rec.Payload) != "kept" {
		t.Fatal(rec, err)
	}
	r.must("t", "replaced")
	if _, err := r.Get(at); !errors.Is(err, store.ErrExpired) {
		t.Fatal(err)
	}
}
