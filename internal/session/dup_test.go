package session

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message that was sent before a crash is resent with DUP, even if an intermediate connection
// ended before catch-up reached it [MQTT-3.3.1-1].
func TestDupAfterDisconnectDuringCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, p := range []string{"0", "1", "2"} {
			pub.send("t", p, 1)
			sub.wantPublish("t", p, 1)
		}
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep, oneAtATime)
		if p := sub.wantPublish("t", "0", 1); !p.Dup {
			t.Error("message 0 was resent without DUP")
		}
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for _, want := range []string{"0", "1", "2"} {
			p := sub.wantPublish("t", want, 1)
			if !p.Dup {
				t.Errorf("message %s was resent without DUP", want)
			}
			sub.accept(p)
		}
	})
}

// If a connection ends while a QoS 2 delivery is waiting to be recorded, the session resumes from
// that message. Later messages that had already been sent are resent with DUP.
func TestDupAfterDisconnectBeforeQoS2Record(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("+", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		came, release := h.hold(t, store.Send2, "sub")
		pub.send("t", "begins", 2)
		wait(t, "the Send2 change", came)
		pub.send("t", "waits", 2)
		// another topic in the same queue, because messages on one topic stay in order
		other := "other"
		for queueOf(other) != queueOf("t") {
			other += "x"
		}
		pub.send(other, "overtakes", 1)
		sub.accept(sub.wantPublish(other, "overtakes", 1))
		sub.Close()
		testutil.WhenIdle(t, "the connection ends", func() bool { sub.c.mu.Lock(); defer sub.c.mu.Unlock(); return sub.c.hasEnded() })
		release()
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for seen := 0; seen < 3; {
			r := sub.packetOf(mqtt.PUBLISH)
			if r.h.Type != mqtt.PUBLISH {
				continue
			}
			seen++
			p := &mqtt.Publish{}
			if err := p.Decode(sub.version, r.h.Flags, r.body); err != nil {
				t.Fatal(err)
			}
			if string(p.Payload) == "overtakes" && !p.Dup {
				t.Error("an acknowledged message was resent without DUP")
			}
		}
	})
}

// uncleanStore is a store that can be armed to report an unclean disconnect for the next session
// that connects. It also makes that session's queue unavailable.
type uncleanStore struct {
	*outages
	queue    store.Queue
	armed    atomic.Bool
	searches atomic.Int64 // calls to At
}

// Connect implements store.Store.
func (s *uncleanStore) Connect(c *store.Change) (*store.Session, error) {
	old, err := s.outages.Connect(c)
	if old != nil && s.armed.Swap(false) {
		s.set(s.queue, true)
		old.UncleanDisconnect, old.SentUpTo = true, []store.Position{{Queue: s.queue, Offset: store.UnknownEnd}}
	}
	return old, err
}

// At implements store.Store. It assumes that the requested time is in the future.
func (s *uncleanStore) At(q store.Queue, _ int64) (int64, error) {
	s.searches.Add(1)
	return s.Next(q), s.check(q)
}

// Sessions that connected before a queue's end was found share that result. A later one does not.
func TestSessionsShareTheEndOfAQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		s := &uncleanStore{outages: &outages{Store: b.store}}
		e := &env{opts: Options{Store: s, Now: func() time.Time { return time.UnixMilli(100) }}}
		for connectedAt := range int64(101) {
			_, err := e.endAfter(0, connectedAt)
			testutil.Must(t, err)
		}
		if n := s.searches.Load(); n != 2 {
			t.Errorf("%d searches, want 2", n)
		}
	})
}

// The previous node could not record its progress, and the queue is unavailable throughout the next
// connection. On the connection after that, old messages have DUP set and new ones do not
// [MQTT-3.3.1-1].
func TestDupAfterUncleanDisconnectAndOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &uncleanStore{outages: &outages{}, queue: queueOf("t")}
		b := newBroker(t, func(b *broker) {
			b.wrap = func(under store.Store) store.Store {
				s.Store = under
				return s
			}
		})
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "before", 1)
		testutil.WhenIdle(t, "the message has been routed", func() bool { return s.Next(s.queue) > 0 })
		s.armed.Store(true)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		testutil.Eventually(t, "a read from the unavailable queue fails", s.hasFailed)
		sub.gone()
		s.set(s.queue, false)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		if p := sub.wantPublish("t", "before", 1); !p.Dup {
			t.Error("a message that the previous node may have sent lacks DUP")
		}
		pub.send("t", "later", 1)
		if p := sub.wantPublish("t", "later", 1); p.Dup {
			t.Error("a new message has DUP set")
		}
	})
}
