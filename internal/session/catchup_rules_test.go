package session

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// An expired message does not use up the queue limit, and an exceeded limit is logged once.
func TestExpiredMessageDoesNotCountAsQueued(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log testutil.LogBuffer
		b := newBroker(t, logTo(&log), func(b *broker) { b.limits.QueuedMessages = 1 })
		b.sleep("sub", "t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "expires", 1, expiresInAMinute)
		for _, payload := range []string{"kept", "excess", "excess"} {
			pub.send("t", payload, 1)
		}
		b.clock.move(2 * time.Minute)

		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.drain("kept")
		b.wantDropped(drop.Expired, 1)
		b.wantDropped(drop.QueueLimit, 2)
		wantLine(t, &log, "key=maxQueuedMessages")
	})
}

// A message that one subscription may not read goes to another one that may. If that one has QoS 0,
// the message is either sent live or counted as denied.
func TestBacklogOfDeniedAndAllowedSubscriptions(t *testing.T) {
	for name, tt := range map[string]struct {
		allowedQoS byte
		offline    bool
		denied     int64
	}{
		"QoS 1 offline":   {allowedQoS: 1, offline: true},
		"QoS 0 offline":   {offline: true, denied: 1},
		"QoS 0 connected": {},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			useOneQueue(t)
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t/+", 1)
			sub.subscribe("t/a", tt.allowedQoS)
			sub.subscribe("behind", 1)
			sub.gone()
			b.m.opts.Auth = withOwnRules{{Actions: acl.Read, Filter: "t/+", Exact: true}, {Allow: true, Actions: acl.Read, All: true}}
			if tt.offline {
				pub.send("t/a", "x", 1)
			}

			sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
			if tt.denied == 0 && tt.offline {
				sub.accept(sub.wantPublish("t/a", "x", tt.allowedQoS))
			}
			if !tt.offline {
				b.clock.move(time.Second)
				sub.edit(pub, "behind behind t/a") // catch-up passes the last one after it was sent
				first := sub.wantPublish("behind", "behind", 1)
				sub.wantPublish("t/a", "t/a", 0)
				sub.accept(first)
				sub.drain("behind")
			}
			sub.nothing()
			b.wantDropped(drop.Denied, tt.denied)
		})
	}
}

// withSlash returns the addresses of a message that names only the LMQ of a topic.
func withSlash(name string) *store.Addresses {
	as := new(store.Addresses)
	as.Add([]byte(name+"/"), store.Slashed)
	return as
}

// bothSpellings is a store whose messages are also meant for the filters that end in a slash.
type bothSpellings struct{ store.Store }

// Read implements store.Store.
func (s bothSpellings) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	recs, next, missed, err := s.Store.Read(from, q, limit)
	recs = slices.Clone(recs)
	for i := range recs {
		recs[i].Addresses = withSlash(recs[i].Topic)
	}
	return recs, next, missed, err
}

// Like live delivery, catch-up sends one spelling of a message, namely the one with the higher QoS.
func TestCatchUpChoosesSpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, wrapping(func(s store.Store) store.Store { return bothSpellings{s} }))
		b.sleep("sub", "t", 1)
		b.sleep("sub", "t/", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 2)

		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("t/", "x", 2))
		sub.nothing()
	})
}

// The store indexes a backlog for as long as its query is not canceled, and no longer.
func TestQueriesEndWithCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		queries := map[*store.Query]bool{}
		b := newBroker(t, interceptReads(func(q *store.Query) error {
			mu.Lock()
			defer mu.Unlock()
			queries[q] = true
			if q.IsCanceled() {
				return errors.New("the query was canceled")
			}
			return nil
		}))
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", oneAtATime)
		sub.subscribe("t", 1)

		sub.edit(pub, "t t t")
		sub.payloads(1)
		second := sub.wantPublish("t", "t", 1)
		sub.subscribe("replaces/the/query", 1)
		sub.accept(second)
		sub.drain("t")
		sub.edit(pub, "t t")
		sub.drain("t", "t")

		mu.Lock()
		defer mu.Unlock()
		for q := range queries {
			if !q.IsCanceled() {
				t.Errorf("the query for %v outlives catch-up", q.Filters)
			}
		}
	})
}

// A device that has caught up no longer waits behind the devices that are returning.
func TestCaughtUpDeviceLeavesBacklogQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const workers = 4
		never := make(chan struct{})
		b := newBroker(t, func(b *broker) { b.limits.Readers = workers }, interceptReads(func(q *store.Query) error {
			if slices.Contains(q.Filters, "cmd") {
				testutil.Hold(t, never)
			}
			return nil
		}))
		b.sleep("sub", "t", 1)
		sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime)
		for i := range workers {
			id := fmt.Sprint("device", i)
			b.sleep(id, "cmd", 1)
			b.connect(mqtt.V5, id, keep)
		}

		pub, _ := b.connect(mqtt.V5, "pub")
		sub.edit(pub, "t t")
		sub.drain("t", "t")
	})
}

// A message can arrive from a queue that the store does not list yet. Catch-up then begins at the
// oldest of all subscriptions, wherever that one is in the stored session.
func TestUnlistedQueueAfterResume(t *testing.T) {
	for _, filters := range [][2]string{{"a", "b"}, {"b", "a"}} {
		older, newer := filters[0], filters[1]
		testutil.Simulate(t, older, func(t *testing.T) {
			useSeveralQueues(t)
			_, late := withLateQueue(older)
			b := newBroker(t, late)
			pub, _ := b.connect(mqtt.V5, "pub")
			b.sleep("sub", older, 1)
			pub.send(older, "missed", 1)
			b.clock.move(10 * time.Minute)
			pub.send("other", "advances the log", 1)
			b.sleep("sub", newer, 1)

			sub, _ := b.connect(mqtt.V5, "sub", keep)
			pub.send(older, "live", 1)
			sub.wantPublish(older, "missed", 1)
			sub.wantPublish(older, "live", 1)
		})
	}
}

// A request for history that begins after the session's backlog does not skip that backlog.
func TestHistoryDoesNotSkipBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useOneQueue(t)
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.full.Store(true)
		sub.edit(pub, "+backlog backlog")
		b.clock.move(time.Hour)
		sub.edit(pub, "past")
		sub.subscribeFrom("10m", "past", 1)
		sub.drain("backlog", "past")
	})
}
