package session

import (
	"sync/atomic"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// What was sent before a crash has DUP when it is sent again, also when a connection in between ended in order before it got there [MQTT-3.3.1-1].
func TestDupAfterAnEndWhileCatchingUp(t *testing.T) {
	b := newBroker(t)
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.subscribe("t", 1)
	pub, _ := b.connect(mqtt.V5, "pub")
	for _, p := range []string{"0", "1", "2"} {
		pub.send("t", p, 1)
		sub.wantPublish("t", p, 1)
	}
	b.crash()
	narrow := func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }
	sub, _ = b.connect(mqtt.V5, "sub", keep, narrow)
	if p := sub.wantPublish("t", "0", 1); !p.Dup {
		t.Error("0 came again without DUP")
	}
	sub.gone()
	sub, _ = b.connect(mqtt.V5, "sub", keep)
	for _, want := range []string{"0", "1", "2"} {
		p := sub.wantPublish("t", want, 1)
		if !p.Dup {
			t.Errorf("%s came again without DUP", want)
		}
		sub.accept(p)
	}
}

// A QoS 2 delivery that waits for its record when the connection ends makes the session go back to it; what was sent after it has DUP then.
func TestDupAfterAnEndBeforeABeginning(t *testing.T) {
	h, with := hooked()
	b := newBroker(t, with)
	sub, _ := b.connect(mqtt.V5, "sub", keep)
	sub.subscribe("+", 2)
	pub, _ := b.connect(mqtt.V5, "pub")
	came, release := h.hold(t, store.Send2, "sub")
	pub.send("t", "begins", 2)
	wait(t, "the beginning", came)
	pub.send("t", "waits", 2)
	other := "other" // a topic in the same queue: a message does not overtake one of its own topic
	for queueOf(other) != queueOf("t") {
		other += "x"
	}
	pub.send(other, "overtakes", 1)
	sub.accept(sub.wantPublish(other, "overtakes", 1))
	sub.Close()
	testutil.Eventually(t, "end", func() bool { sub.c.mu.Lock(); defer sub.c.mu.Unlock(); return sub.c.hasEnded() })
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
			t.Error("came again without DUP, after it was acknowledged")
		}
	}
}

// tearing is a store that finds the next session torn, while its queue is out of reach.
type tearing struct {
	*outages
	queue store.Queue
	armed atomic.Bool
}

// Connect implements store.Store.
func (s *tearing) Connect(c *store.Change) (*store.Session, error) {
	old, err := s.outages.Connect(c)
	if old != nil && s.armed.Swap(false) {
		s.set(s.queue, true)
		old.Torn, old.SentUpTo = true, []store.Position{{Queue: s.queue, Offset: store.UnknownEnd}}
	}
	return old, err
}

// At implements store.Store, for times that are still to come.
func (s *tearing) At(q store.Queue, _ int64) (int64, error) { return s.Next(q), s.check(q) }

// The node before could not tell how far it came, and the queue is out of reach for the whole next connection. Over the one after it, the messages from before have DUP,
// and new ones have not [MQTT-3.3.1-1].
func TestDupOfATornSessionWhoseQueueWasAway(t *testing.T) {
	s := &tearing{outages: &outages{}, queue: queueOf("t")}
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
	testutil.Eventually(t, "the message is handed over", func() bool { return s.Next(s.queue) > 0 })
	s.armed.Store(true)
	sub, _ = b.connect(mqtt.V5, "sub", keep)
	testutil.Eventually(t, "a read out of reach", s.wasMet)
	sub.gone()
	s.set(s.queue, false)
	sub, _ = b.connect(mqtt.V5, "sub", keep)
	if p := sub.wantPublish("t", "before", 1); !p.Dup {
		t.Error("a message that the node before may have sent came without DUP")
	}
	pub.send("t", "later", 1)
	if p := sub.wantPublish("t", "later", 1); p.Dup {
		t.Error("a new message came with DUP")
	}
}
