package session

import (
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// lateQueue is a store in which one queue appears later, like the queue of a new first-level topic.
type lateQueue struct {
	store.Store
	queue store.Queue
	there atomic.Bool
}

// Watch implements store.Store.
func (l *lateQueue) Watch(filter string) ([]store.Position, error) {
	v, err := l.Store.Watch(filter)
	return slices.DeleteFunc(v, func(p store.Position) bool { return l.isHidden(p.Queue) }), err
}

// Queues implements store.Store.
func (l *lateQueue) Queues(filter string) []store.Queue {
	return slices.DeleteFunc(l.Store.Queues(filter), l.isHidden)
}

func (l *lateQueue) isHidden(q store.Queue) bool { return q == l.queue && !l.there.Load() }

// A session disconnects with a pending replay, and a retained message is then published to a new
// queue. The session receives the message once, through catch-up. If the queue has since
// disappeared, the message arrives through the replay instead.
func TestPendingReplayWithNewQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		useSeveralQueues(t)
		for _, gone := range []bool{false, true} {
			for qos := byte(1); qos <= 2; qos++ {
				retainedInNewQueue(t, qos, gone)
			}
		}
	})
}

func retainedInNewQueue(t *testing.T, qos byte, gone bool) {
	t.Helper()
	l := &lateQueue{queue: queueOf("new/x")}
	b := newBroker(t, meta, func(b *broker) {
		b.wrap = func(s store.Store) store.Store {
			l.Store = s
			return l
		}
	})
	pub, _ := b.connect(mqtt.V5, "pub")
	pub.send("old/x", "x", 1, retain)
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.full.Store(true)
	sub.subscribe("+/x", 2)
	sub.gone()
	l.there.Store(!gone)
	pub.send("new/x", "x", qos, retain)
	sub, _ = b.connect(mqtt.V5, "sub", keep)
	retained := map[string]bool{}
	for range 2 {
		p := &mqtt.Publish{}
		sub.next(mqtt.PUBLISH, p)
		retained[string(p.Topic)] = p.Retain
		sub.accept(p)
	}
	if !maps.Equal(retained, map[string]bool{"old/x": true, "new/x": gone}) {
		t.Errorf("QoS %d, queue gone %v: got these RETAIN flags by topic: %v", qos, gone, retained)
	}
	sub.nothing()
}

// inQueueOf returns a topic that is stored in the same queue as the given topic.
func inQueueOf(other string) string {
	for i := 0; ; i++ {
		if name := fmt.Sprint("t", i); queueOf(name) == queueOf(other) {
			return name
		}
	}
}

// A lagging session subscribes and immediately disconnects. It still receives a message that was
// retained before the SUBSCRIBE. That message lies ahead of the session's cursor, but catch-up does
// not deliver it for any subscription.
func TestPendingReplayOfLaggingSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("a", 1)
		sub.gone()
		name := inQueueOf("a")
		pub.send("a", "1", 1)
		pub.send("a", "2", 1)
		pub.send(name, "x", 1, retain)
		sub, _ = b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		sub.wantPublish("a", "1", 1)
		sub.subscribe(name, 1)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("a", "1", 1))
		sub.accept(sub.wantRetained(name, "x", 1))
		sub.accept(sub.wantPublish("a", "2", 1))
		sub.nothing()
	})
}

// A retained message that is published during the SUBSCRIBE of a lagging session is delivered once,
// through catch-up.
func TestRetainedDuringSubscribeOfLaggingSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, meta, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "old", 1, retain)
		sub, _ := b.connect(mqtt.V5, "sub", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		sub.subscribe("a", 1)
		pub.send("a", "1", 1)
		first := sub.wantPublish("a", "1", 1)
		for range 5 { // at least as many messages as there are queues
			pub.send("a", "2", 1)
		}
		h.mu.Lock()
		h.afterWatch = func() { pub.send("t", "new", 1, retain) }
		h.mu.Unlock()
		sub.subscribe("t", 1)
		sub.accept(first)
		got := map[string]int{}
		for range 6 {
			p := &mqtt.Publish{}
			sub.next(mqtt.PUBLISH, p)
			got[string(p.Topic)+string(p.Payload)]++
			sub.accept(p)
		}
		if got["tnew"] != 1 {
			t.Errorf("%v", got)
		}
		sub.nothing()
	})
}
