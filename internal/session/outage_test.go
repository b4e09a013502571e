package session

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// outages is a store that fails reads from the queues that are marked as unavailable.
type outages struct {
	store.Store
	mu          sync.Mutex
	unavailable map[store.Queue]bool // guarded by mu
	once        bool                 // a queue recovers after one failed read; guarded by mu
	failures    int                  // the number of failed reads; guarded by mu
}

func (o *outages) set(q store.Queue, away bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.unavailable == nil {
		o.unavailable = map[store.Queue]bool{}
	}
	o.unavailable[q] = away
}

// failOnce makes the next read of q fail.
func (o *outages) failOnce(q store.Queue) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.unavailable, o.once = map[store.Queue]bool{q: true}, true
}

func (o *outages) check(q store.Queue) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.unavailable[q] {
		return nil
	}
	o.failures++
	o.unavailable[q] = !o.once
	return fmt.Errorf("%w: injected by the test", store.ErrUnavailable)
}

// hasFailed reports whether any read has failed.
func (o *outages) hasFailed() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.failures > 0
}

// Read implements store.Store.
func (o *outages) Read(from store.Position, q *store.Query, limit int) ([]store.Record, int64, int64, error) {
	if err := o.check(from.Queue); err != nil {
		return nil, from.Offset, 0, err
	}
	return o.Store.Read(from, q, limit)
}

// Get implements store.Store.
func (o *outages) Get(at store.Position) (store.Record, error) {
	if err := o.check(at.Queue); err != nil {
		return store.Record{}, err
	}
	return o.Store.Get(at)
}

func withOutages() (*outages, func(*broker)) {
	o := &outages{}
	return o, func(b *broker) {
		b.wrap = func(s store.Store) store.Store {
			o.Store = s
			return o
		}
	}
}

// twoTopics returns one topic in queue 0 and one in queue 1.
func twoTopics(b *broker) [2]string {
	var m manyQueues
	var topics [2]string
	for i := 0; topics[0] == "" || topics[1] == ""; i++ {
		name := fmt.Sprint("t/", i)
		if q := m.queue(name); q < 2 {
			topics[q] = name
		}
	}
	return topics
}

// While one queue is unavailable, a resumed session stays connected and receives the messages of
// the other queues. It receives the rest when the queue recovers, with DUP on those that were
// already sent.
func TestUnavailableQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		o, with := withOutages()
		b := newBroker(t, with)
		topics := twoTopics(b)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send(topics[0], "unacknowledged", 1)
		sub.wantPublish(topics[0], "unacknowledged", 1)
		sub.gone()
		for i := range 3 {
			pub.send(topics[0], fmt.Sprint("away ", i), 1)
			pub.send(topics[1], fmt.Sprint("there ", i), 1)
		}
		o.set(0, true)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for i := range 3 {
			sub.accept(sub.wantPublish(topics[1], fmt.Sprint("there ", i), 1))
		}
		testutil.WhenIdle(t, "a read from the unavailable queue fails", o.hasFailed)
		pub.send(topics[1], "live", 1)
		sub.accept(sub.wantPublish(topics[1], "live", 1))
		sub.nothing()
		o.set(0, false)
		if p := sub.wantPublish(topics[0], "unacknowledged", 1); !p.Dup {
			t.Error("a resent message lacks DUP")
		} else {
			sub.accept(p)
		}
		for i := range 3 {
			sub.accept(sub.wantPublish(topics[0], fmt.Sprint("away ", i), 1))
		}
		sub.nothing()
	})
}

// If a queue recovers right after the first resend has failed, later messages do not overtake the
// message whose resend failed [MQTT-4.6.0-1].
func TestOrderWhenQueueRecoversDuringResend(t *testing.T) {
	for _, c := range []struct {
		filter string
		qos    byte
	}{{"t/+", 1}, {"t/+", 2}, {"$share/g/t/+", 2}} {
		testutil.Simulate(t, fmt.Sprint(c.filter, " QoS ", c.qos), func(t *testing.T) {
			o, with := withOutages()
			b := newBroker(t, with)
			const topic = "t/0"
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe(c.filter, c.qos)
			pub, _ := b.connect(mqtt.V5, "pub")
			for _, payload := range []string{"first", "second"} {
				pub.send(topic, payload, c.qos)
				sub.wantPublish(topic, payload, c.qos)
			}
			sub.gone()
			pub.send(topic, "missed", c.qos)
			o.failOnce(queueOf(topic))
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			for _, payload := range []string{"first", "second", "missed"} {
				sub.wantPublish(topic, payload, c.qos)
			}
		})
	}
}

// Messages from two queues are resent in their original order, regardless of their offsets
// [MQTT-4.6.0-1].
func TestResendKeepsTheOrderAcrossQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		for qos := byte(1); qos <= 2; qos++ {
			o, with := withOutages()
			b := newBroker(t, with)
			topics := twoTopics(b)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t/+", qos)
			sub.gone()
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send(topics[0], "lower offset", qos)
			pub.send(topics[1], "higher offset", qos)
			o.set(0, true)
			for range 2 {
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.wantPublish(topics[1], "higher offset", qos)
				o.set(0, false)
				sub.wantPublish(topics[0], "lower offset", qos)
				sub.gone()
			}
		}
	})
}

// An unavailable queue does not block the other queues of a shared subscription either.
func TestUnavailableQueueShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		o, with := withOutages()
		b := newBroker(t, with)
		topics := twoTopics(b)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/t/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send(topics[0], "returned", 1)
		sub.wantPublish(topics[0], "returned", 1)
		sub.gone()
		pub.send(topics[0], "away", 1)
		pub.send(topics[1], "there", 1)
		o.set(0, true)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish(topics[1], "there", 1))
		testutil.WhenIdle(t, "a read from the unavailable queue fails", o.hasFailed)
		o.set(0, false)
		sub.accept(sub.wantPublish(topics[0], "returned", 1))
		sub.accept(sub.wantPublish(topics[0], "away", 1))
		sub.nothing()
	})
}

// UNSUBSCRIBE drops the cursors of queues that no other subscription covers, so a resumed session
// does not read them.
func TestUnsubscribedQueuesAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/+", 1)
		sub.subscribe("u", 1)
		unsubscribe := func(id uint16, filter string) {
			sub.packet(&mqtt.Unsubscribe{PacketID: id, Filters: [][]byte{[]byte(filter)}})
			sub.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
		}
		earlier := func() int {
			sub.c.mu.Lock()
			defer sub.c.mu.Unlock()
			return len(sub.c.out.cursors.List)
		}
		unsubscribe(10, "t/+")
		if n := earlier(); n != int(queues) { // the filter "u" covers every queue
			t.Errorf("%d cursors with one subscription left, want %d", n, queues)
		}
		unsubscribe(11, "u")
		if n := earlier(); n != 0 {
			t.Errorf("%d cursors without a subscription, want 0", n)
		}
		sub.gone()
		s, err := b.store.Load("sub")
		if err != nil || len(s.Cursor) != 0 {
			t.Errorf("stored cursor %v, error %v; want an empty cursor", s.Cursor, err)
		}
	})
}
