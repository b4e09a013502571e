package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func withLateQueue(topic string) (*lateQueue, func(*broker)) {
	l := &lateQueue{queue: queueOf(topic)}
	return l, wrapping(func(s store.Store) store.Store {
		l.Store = s
		return l
	})
}

// A node discovers a queue after a session was resumed. The first live message must not overtake
// those that the queue has received since the oldest subscription was made.
func TestQueueDiscoveredAfterResume(t *testing.T) {
	for _, tt := range []struct{ topic, older, newer string }{
		{"a/x", "a/+", "b/+"}, {"b/x", "b/+", "a/+"}, {"a/p2p/sub", "b/+", "c/+"},
	} {
		testutil.Simulate(t, tt.topic, func(t *testing.T) {
			useSeveralQueues(t)
			l, late := withLateQueue(tt.topic)
			b := newBroker(t, late, func(b *broker) { b.p2p = strings.Contains(tt.topic, "p2p") })
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send(tt.topic, "before the session", 1)
			b.clock.move(10 * time.Minute)
			b.sleep("sub", tt.older, 1)
			pub.send(tt.topic, "missed", 1)
			b.clock.move(10 * time.Minute)
			pub.send("other", "advances the log", 1)
			b.sleep("sub", tt.newer, 1)

			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.nothing()
			l.there.Store(true)
			pub.send(tt.topic, "live", 1)
			sub.wantPublish(tt.topic, "missed", 1)
			sub.wantPublish(tt.topic, "live", 1)
		})
	}
}

// The search for older messages in a new queue does not reorder the messages of a subscriber that
// keeps up. Once that subscriber has a real backlog, QoS 0 messages no longer wait.
func TestQoS0WaitsForTheFirstReadOfANewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		l, late := withLateQueue("a")
		s, stalling := withStalls(t)
		b := newBroker(t, late, stalling)
		pub, _ := b.connect(mqtt.V5, "pub")
		b.sleep("sub", "a", 1)
		sub, _ := b.connect(mqtt.V5, "sub", keep)

		l.there.Store(true)
		resume := s.stall("Read")
		pub.send("a", "first", 1)
		pub.send("a", "second", 0)
		resume()
		sub.accept(sub.wantPublish("a", "first", 1))
		sub.wantPublish("a", "second", 0)

		resume = s.stall("Read")
		sub.full.Store(true)
		pub.send("a", "backlog", 1)
		sub.makeRoom()
		pub.send("a", "overtakes", 0)
		sub.wantPublish("a", "overtakes", 0)
		resume()
		sub.wantPublish("a", "backlog", 1)
	})
}

// A resumed session gets new QoS 0 deliveries from any queue, but none that an earlier connection
// was already past.
func TestQoS0AfterResume(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		known, discovered := topicIn(0), topicIn(1)
		l, late := withLateQueue(discovered)
		b := newBroker(t, late)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("fair/+", 0)
		pub, _ := b.connect(mqtt.V5, "pub")
		old, err := l.Get(b.publishAndLocate(pub, known, "old"))
		testutil.Must(t, err)
		sub.wantPublish(known, "old", 0)
		sub.gone()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		b.m.opts.Router.Deliver([]store.Record{old})
		l.there.Store(true)
		for _, name := range []string{known, discovered} {
			for qos := range byte(2) {
				pub.send(name, "new", qos)
				sub.wantPublish(name, "new", 0)
			}
		}
	})
}

// An heir gets a message that is still on its way to the router, even from a queue in which the
// session has no cursor yet.
func TestHeirGetsFirstMessageOfNewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		l, late := withLateQueue("a")
		s, stalling := withStalls(t)
		b := newBroker(t, late, stalling)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.edit(pub, "+a")
		l.there.Store(true)
		catchUp := s.lag()
		sub.edit(pub, "a +# -a")
		catchUp()
		sub.drain("a")
	})
}

// spreadEverywhere is a store in which all queues share their topics.
type spreadEverywhere struct{ store.Store }

// Spread implements store.Store.
func (s spreadEverywhere) Spread(store.Queue) []store.Queue { return s.Queues("#") }

// Read implements store.Store.
func (s spreadEverywhere) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	recs, next, missed, err := s.Store.Read(from, q, limit)
	for i := range recs {
		recs[i].Order.LogOffset = recs[i].Offset
	}
	return recs, next, missed, err
}

// When the window fills up in the middle of a page from several queues, each cursor stays just
// after the last message that was sent from its own queue.
func TestCatchUpMergesQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		b := newBroker(t, wrapping(func(s store.Store) store.Store { return spreadEverywhere{s} }))
		b.sleep("sub", "fair/#", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		order := []store.Queue{2, 0, 1, 1, 0, 2, 2, 1, 0}
		for i, q := range order {
			pub.send(topicIn(q), fmt.Sprint(i), 1)
		}
		sub, _ := b.connect(mqtt.V5, "sub", keep, receiveMaximum(2))
		for i, q := range order {
			sub.accept(sub.wantPublish(topicIn(q), fmt.Sprint(i), 1))
		}
		sub.nothing()
	})
}

// A subscription with past messages is downgraded to QoS 1 if it reaches back before a QoS 2
// delivery. After a reconnect, they would otherwise count as delivered.
func TestHistoryBeforeQoS2Delivery(t *testing.T) {
	for _, reconnects := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("reconnects=", reconnects), func(t *testing.T) {
			b := newBroker(t)
			past := inQueueOf("t")
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 2)
			deliver := func() {
				pub.send("t", "x", 2)
				sub.accept(sub.wantPublish("t", "x", 2))
			}
			deliver()
			b.clock.move(time.Hour)
			pub.send(past, "past", 2)
			deliver()
			if reconnects {
				sub.gone()
				sub, _ = b.connect(mqtt.V5, "sub", keep)
			}

			sub.full.Store(true)
			if code := sub.subscribeFrom("10m", past, 2).Codes[0]; code != mqtt.GrantedQoS1 {
				t.Errorf("SUBACK %v", code)
			}
			sub.gone()
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.drain("past")
		})
	}
}

// Without a stored cursor, the backlog of an offline session begins where its subscription does.
func TestMissedWithoutStoredCursor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, noTicks)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.full.Store(true)
		sub.edit(pub, "t +t t t")
		b.crash()

		missed, err := b.m.Missed(b.stored("sub"))
		testutil.Must(t, err)
		defer missed.Close()
		if n, err := missed.count(t.Context(), func(*store.Record) bool { return true }); n != 2 || err != nil {
			t.Errorf("%d messages are pending (%v), want 2", n, err)
		}
	})
}
