package session

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// budgetForOneImage makes a payload of minBudgetedPayload bytes fill both the payload budget and a
// connection. Without the housekeeping, only a release wakes the clients that wait.
func budgetForOneImage(b *broker) {
	b.limits.CatchUpBytes, b.fullAbove = minBudgetedPayload, minBudgetedPayload
	noTicks(b)
}

// returnForImage resumes a session that has missed a large message on the topic of its name.
func (b *broker) returnForImage(id string) *client {
	b.sleep(id, id, 1)
	b.appendToLog(&store.Message{Topic: id, Payload: make([]byte, minBudgetedPayload), QoS: 1})
	cl, _ := b.connect(mqtt.V5, id, keep)
	return cl
}

// The budget goes to the client that has waited longest. If its last holder has gone without
// reading, the oldest clients may be dead too, so the newest one gets a turn.
func TestNextHolderOfPayloadBudget(t *testing.T) {
	for name, tt := range map[string]struct {
		release func(holder *client)
		next    int
	}{
		"the holder reads":           {(*client).makeRoom, 0},
		"the holder reads, and goes": {func(cl *client) { cl.full.Store(false); cl.gone() }, 0},
		"the holder only goes":       {(*client).gone, 1},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, budgetForOneImage)
			holder := b.returnForImage("holder")
			waiters := []*client{b.returnForImage("oldest"), b.returnForImage("newest")}
			tt.release(holder)
			waiters[tt.next].next(mqtt.PUBLISH, &mqtt.Publish{})
			waiters[1-tt.next].nothing()
		})
	}
}

// A consumer has its own memory, so a slow client does not delay its large messages.
func TestConsumerIgnoresPayloadBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, budgetForOneImage)
		b.returnForImage("holder")
		c := b.attach(ConsumerOptions{Filters: map[string]byte{"t": 1}})
		c.SetWindow(1)
		image := strings.Repeat("x", minBudgetedPayload)
		for _, payload := range []string{"fills the window", image} {
			b.appendToLog(&store.Message{Topic: "t", Payload: []byte(payload), QoS: 1})
		}
		c.Ack(takeDelivery(t, c, "fills the window"))
		takeDelivery(t, c, image)
	})
}

// A payload counts for as long as a copy of its message waits in memory.
func TestWaitingCopiesKeepTheirPayloadCharged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, pub := b.overlapping(1, oneAtATime)
		image := strings.Repeat("x", minBudgetedPayload)
		sub.full.Store(true)
		pub.send("a/b", image, 1)
		sub.makeRoom()
		for i, want := range []int64{minBudgetedPayload, minBudgetedPayload, 0} {
			p := sub.wantCopy(image, 1, uint32(i+1))
			if used := b.m.CatchUpBytes(); used != want {
				t.Errorf("%d bytes are charged after %d of 3 copies, want %d", used, i+1, want)
			}
			sub.accept(p)
		}
	})
}

// uncachedReads is a store that returns a new copy of a payload for each Read, as RocketMQ does.
type uncachedReads struct{ store.Store }

// Read implements store.Store.
func (s uncachedReads) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	recs, next, missed, err := s.Store.Read(from, q, limit)
	var copies []store.Record
	for _, rec := range recs {
		rec.Payload = bytes.Clone(rec.Payload)
		copies = append(copies, rec)
	}
	return copies, next, missed, err
}

// unreadConn is a connection whose client does not read, so the payloads stay in its queue.
type unreadConn struct {
	*client
	queued chan<- []byte
}

// SendPublish implements Conn.
func (c unreadConn) SendPublish(_, payload []byte) {
	c.full.Store(true)
	c.queued <- payload
}

// A payload is charged once for all slow clients, so they must not each keep a copy of it.
func TestSlowClientsShareOnePayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, wrapping(func(s store.Store) store.Store { return uncachedReads{s} }))
		ids, queued := []string{"a", "b"}, make(chan []byte, 2)
		for _, id := range ids {
			b.sleep(id, "t", 1)
		}
		b.appendToLog(&store.Message{Topic: "t", Payload: make([]byte, minBudgetedPayload), QoS: 1})
		for _, id := range ids {
			cl := b.dial(mqtt.V5)
			cl.c = b.m.Accept(unreadConn{cl, queued}, Peer{})
			cl.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 1, SessionExpiry: 3600})
		}
		if first, second := testutil.Receive(t, queued), testutil.Receive(t, queued); &first[0] != &second[0] {
			t.Error("each connection has its own copy")
		}
	})
}

// Clients that do not read cannot each keep a large retained message in memory, even if the store
// has no offset for it. Those that get the same message share its part of the budget.
func TestLargeRetainedQoS0Waits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, budgetForOneImage)
		pub, _ := b.connect(mqtt.V5, "pub")
		imageOf := func(name string) string { return strings.Repeat(name, minBudgetedPayload) }
		for _, name := range []string{"a", "b", "c", "d"} {
			pub.send(name, imageOf(name), 0, retain)
		}

		// A page that has been read is always sent, so the budget can be exceeded for a while.
		var subs []*client
		for i, name := range []string{"a", "a", "a", "b", "c"} {
			sub, _ := b.connect(mqtt.V5, fmt.Sprint("slow", i))
			sub.subscribe(name, 0)
			sub.wantRetained(name, imageOf(name), 0)
			subs = append(subs, sub)
		}
		last, _ := b.connect(mqtt.V5, "last")
		last.subscribe("d", 0)
		last.nothing()

		for _, sub := range subs {
			sub.makeRoom()
		}
		last.wantRetained("d", imageOf("d"), 0)
	})
}
