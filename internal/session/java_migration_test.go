package session

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// javaProxy is a fake source of the consumer offsets that clients left on a Java proxy.
type javaProxy struct {
	mu    sync.Mutex
	at    map[string][]store.Position // by client and filter
	asked []string

	unacked []store.Position
}

func (e *javaProxy) unacknowledged(string) []store.Position {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unacked
}

func (e *javaProxy) missed(client, filter string) []store.Position {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.asked = append(e.asked, client+" "+filter)
	return slices.Clone(e.at[client+" "+filter])
}

// end returns the end of the topic's queue.
func (b *broker) end(topic string) store.Position {
	b.t.Helper()
	v, err := b.m.opts.Store.Watch(topic)
	if err != nil {
		b.t.Fatal(err)
	}
	b.m.opts.Store.Unwatch(topic)
	for _, p := range v {
		if p.Queue == queueOf(topic) || queues == 1 {
			return p
		}
	}
	b.t.Fatal("no queue for " + topic)
	return store.Position{}
}

// publishAndLocate publishes a message and returns its position.
func (b *broker) publishAndLocate(pub *client, topic, payload string) store.Position {
	b.t.Helper()
	at := b.end(topic)
	pub.send(topic, payload, 2)
	recs, _, _, err := b.m.opts.Store.Read(at, &store.Query{Filters: []string{topic}, Match: func(string) bool { return true }}, 1)
	if err != nil || len(recs) != 1 {
		b.t.Fatal(recs, err)
	}
	return recs[0].Position
}

// setOffset sets the client's offset for filter to the current end of the topic's queue.
func (e *javaProxy) setOffset(b *broker, client, filter, topic string) {
	at := b.end(topic)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.at[client+" "+filter] = append(e.at[client+" "+filter], at)
}

func newJavaProxy(t *testing.T, change ...func(*broker)) (*javaProxy, *broker) {
	e := &javaProxy{at: map[string][]store.Position{}}
	return e, newBroker(t, append(change, func(b *broker) { b.missed, b.unacked = e.missed, e.unacknowledged })...)
}

// inOneQueue returns n topics that have the given first level and are stored in the same queue.
func inOneQueue(first string, n int) (topics []string) {
	for i := 0; len(topics) < n; i++ {
		if topic := fmt.Sprint(first, "/", i); len(topics) == 0 || queueOf(topic) == queueOf(topics[0]) || queues == 1 {
			topics = append(topics, topic)
		}
	}
	return topics
}

// publishRange publishes numbered messages, alternating between QoS 1 and 2.
func (b *broker) publishRange(topic string, from, to int) {
	b.t.Helper()
	pub, _ := b.connect(mqtt.V5, "pub")
	for i := from; i < to; i++ {
		pub.send(topic, fmt.Sprint(topic, " ", i), byte(1+i%2))
	}
	pub.gone()
}

// wantRange expects exactly the messages from publishRange, in order within each QoS.
func (cl *client) wantRange(topic string, from, to int) {
	cl.t.Helper()
	next := map[byte]int{1: from + from%2, 2: from + 1 - from%2}
	for range to - from {
		p := cl.receiveOne()
		if want := fmt.Sprint(topic, " ", next[p.QoS]); string(p.Topic) != topic || string(p.Payload) != want {
			cl.t.Fatalf("%q at QoS %d, want %q", p.Payload, p.QoS, want)
		}
		next[p.QoS] += 2
	}
}

// subscribeMigrating subscribes, and keeps any messages that arrive before SUBACK for later reads.
func (cl *client) subscribeMigrating(filter string, qos byte) mqtt.ReasonCode {
	cl.t.Helper()
	cl.packet(&mqtt.Subscribe{PacketID: 77, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: qos}}})
	for deadline := time.After(testutil.Timeout); ; {
		select {
		case r := <-cl.got:
			if r.h.Type != mqtt.SUBACK {
				cl.ahead = append(cl.ahead, r)
				continue
			}
			ack := mqtt.Suback{Type: mqtt.SUBACK}
			if err := ack.Decode(cl.version, r.h.Flags, r.body); err != nil {
				cl.t.Fatal(err)
			}
			return ack.Codes[0]
		case <-deadline:
			cl.t.Fatal("no SUBACK")
		}
	}
}

// receiveOne receives and acknowledges one message.
func (cl *client) receiveOne() *mqtt.Publish {
	cl.t.Helper()
	p := &mqtt.Publish{}
	cl.next(mqtt.PUBLISH, p)
	cl.acceptAny(p)
	return p
}

// collectRange receives messages until it has seen every number in the range on the topic. It
// counts each payload, because messages that were in flight may be repeated.
func (cl *client) collectRange(count map[string]int, topic string, from, to int) {
	cl.t.Helper()
	left := to - from
	for i := from; i < to; i++ {
		if count[fmt.Sprint(topic, " ", i)] > 0 {
			left--
		}
	}
	for left > 0 {
		p := cl.receiveOne()
		count[string(p.Payload)]++
		if count[string(p.Payload)] == 1 && string(p.Topic) == topic {
			left--
		}
	}
}

// A migrating client's first subscription delivers the messages that it missed on the Java proxy,
// once and in order, followed by new messages. This survives a disconnect, restart or crash during
// catch-up.
func TestMigrate(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			const topic = "t/a"
			e, b := newJavaProxy(t)
			b.publishRange(topic, 0, 10)
			e.setOffset(b, "me", "t/+", topic)
			b.publishRange(topic, 10, 40)
			me, _ := b.connect(mqtt.V5, "me", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 4 })
			if code := me.subscribeMigrating("t/+", 2); code != 2 {
				t.Fatalf("SUBACK %v", code)
			}
			me.wantRange(topic, 10, 14)
			b.ticks(2) // let the progress be stored
			me.gone()
			end(b)
			b.publishRange(topic, 40, 50)
			me, ack := b.connect(mqtt.V5, "me", keep)
			if !ack.SessionPresent {
				t.Fatal("no session")
			}
			me.collectRange(map[string]int{}, topic, 14, 50)
			me.nothing()
			b.publishRange(topic, 50, 52)
			me.wantRange(topic, 50, 52)
		})
	}
}

// Offsets are looked up only for the first subscription to a filter, and only in a new persistent
// session.
func TestMigrateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topic = "t/a"
		e, b := newJavaProxy(t)
		for _, client := range []string{"clean", "me", "late"} {
			for _, filter := range []string{"t/a", "t/b"} {
				e.setOffset(b, client, filter, topic)
			}
		}
		b.publishRange(topic, 0, 2)
		clean, _ := b.connect(mqtt.V5, "clean")
		clean.subscribe("t/a", 2)
		clean.nothing()
		me, _ := b.connect(mqtt.V5, "me", keep)
		me.subscribe("$share/g/t/a", 2)
		me.nothing()
		me.gone()
		b.clock.move(migrateWithin)
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.subscribe("t/a", 2) // the session is too old to migrate
		me.nothing()

		late, _ := b.connect(mqtt.V5, "late", keep) // this client disconnects before it subscribes
		late.gone()
		late, _ = b.connect(mqtt.V5, "late", keep)
		late.subscribeMigrating("t/a", 2)
		late.wantRange(topic, 0, 2)
		late.subscribe("t/a", 2)
		late.packet(&mqtt.Unsubscribe{PacketID: 3, Filters: [][]byte{[]byte("t/a")}})
		late.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
		late.subscribe("t/a", 2)
		late.nothing()
		late.gone()
		late, _ = b.connect(mqtt.V5, "late", keep)
		late.subscribe("t/b", 2)
		late.nothing()
		if want := []string{"late t/a"}; !slices.Equal(e.asked, want) {
			t.Errorf("looked up %q, want %q", e.asked, want)
		}
	})
}

// Rewinding for a second filter neither repeats nor loses any of the first filter's messages, even
// after a restart. The second filter is granted only QoS 1, because QoS 2 deliveries have started
// at later positions.
func TestMigrateSecondFilter(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			topics := inOneQueue("t", 2)
			one, two := topics[0], topics[1]
			e, b := newJavaProxy(t)
			e.setOffset(b, "me", two, two)
			b.publishRange(two, 0, 20)
			e.setOffset(b, "me", one, one)
			b.publishRange(one, 0, 4)
			me, _ := b.connect(mqtt.V5, "me", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 4 })
			me.subscribeMigrating(one, 2)
			me.wantRange(one, 0, 4)
			testutil.Eventually(t, "the session follows the checkpoint", func() bool {
				b.ticks(1)
				s, err := b.m.opts.Store.Load("me")
				return err == nil && s != nil && s.Follows
			})
			if code := me.subscribeMigrating(two, 2); code != 1 {
				t.Errorf("SUBACK %v, want QoS 1 because later QoS 2 deliveries have started", code)
			}
			came := map[string]int{}
			me.collectRange(came, two, 0, 4)
			me.gone()
			end(b)
			b.publishRange(one, 4, 6)
			me, _ = b.connect(mqtt.V5, "me", keep)
			me.collectRange(came, two, 0, 20)
			me.collectRange(came, one, 4, 6)
			me.nothing()
			for i := range 4 {
				if n := came[fmt.Sprint(one, " ", i)]; n != 0 {
					t.Errorf("%s %d was delivered again", one, i)
				}
			}
		})
	}
}

// A rewind to a position before the checkpoint is durable before SUBACK is sent.
func TestMigrateBelowCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topics := inOneQueue("t", 2)
		one, two := topics[0], topics[1]
		e, b := newJavaProxy(t)
		e.setOffset(b, "me", two, two)
		b.publishRange(two, 0, 10)
		me, _ := b.connect(mqtt.V5, "me", keep)
		me.subscribe(one, 1)
		b.publishRange(one, 0, 1)
		me.accept(me.wantPublish(one, one+" 0", 1))
		testutil.Eventually(t, "the session follows the checkpoint", func() bool {
			b.ticks(1)
			s, err := b.m.opts.Store.Load("me")
			return err == nil && s != nil && s.Follows
		})
		me.full.Store(true) // block deliveries
		me.subscribeMigrating(two, 2)
		b.crash()
		me, _ = b.connect(mqtt.V5, "me", keep)
		me.wantRange(two, 0, 10)
		me.nothing()
	})
}

// Missed p2p messages are delivered right after CONNECT.
func TestMigrateP2P(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topic = "t/p2p/me"
		e, b := newJavaProxy(t, withP2P)
		b.publishRange(topic, 0, 3)
		e.setOffset(b, "me", store.P2P, topic)
		b.publishRange(topic, 3, 9)
		me, _ := b.connect(mqtt.V311, "me", keep)
		me.wantRange(topic, 3, 9)
		b.publishRange(topic, 9, 11)
		me.wantRange(topic, 9, 11)
		me.nothing()
	})
}

// When the connection of a persistent session ends, SavePositions receives its cursor and
// unacknowledged messages. It is not called for clean sessions.
func TestSavePositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		type saved struct {
			client       string
			filters      []string
			cursor, open []store.Position
		}
		left := make(chan saved, 10)
		b := newBroker(t, func(b *broker) {
			b.savePositions = func(client string, filters []string, cursor, open []store.Position) {
				left <- saved{client, slices.Sorted(slices.Values(filters)), cursor, open}
			}
		})
		clean, _ := b.connect(mqtt.V5, "clean")
		clean.subscribe("t/a", 1)
		clean.gone()
		me, _ := b.connect(mqtt.V5, "me", keep)
		me.subscribe("t/a", 2)
		me.subscribe("u/#", 2)
		me.subscribe("$share/g/v", 1)
		b.publishRange("t/a", 0, 4)
		var open []uint16
		for range 4 {
			p := &mqtt.Publish{}
			me.next(mqtt.PUBLISH, p)
			switch string(p.Payload) {
			case "t/a 0", "t/a 2":
				open = append(open, p.PacketID)
			case "t/a 1": // after PUBREC, the QoS 2 message counts as received
				me.ack(mqtt.PUBREC, p.PacketID)
				me.awaitPubrel(p.PacketID)
			case "t/a 3":
				open = append(open, p.PacketID)
			}
		}
		me.gone()
		got := <-left
		for _, p := range got.open {
			if !p.Below(got.cursor) {
				t.Errorf("the unacknowledged position %v is not below the cursor %v", p, got.cursor)
			}
		}
		if got.client != "me" || !slices.Equal(got.filters, []string{"t/a", "u/#"}) || len(got.open) != len(open) {
			t.Errorf("got %+v, want %d unacknowledged positions", got, len(open))
		}
		select {
		case more := <-left:
			t.Errorf("%+v", more)
		default:
		}
	})
}

// Messages that the client did not acknowledge on the Java proxy are sent first, at QoS 1 with DUP,
// and subject to the Receive Maximum. They stay pending across a disconnect, restart or crash.
func TestMigrateUnacknowledged(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			const topic = "t/a"
			e, b := newJavaProxy(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range 10 {
				e.unacked = append(e.unacked, b.publishAndLocate(pub, topic, fmt.Sprint(i)))
			}
			me, _ := b.connect(mqtt.V311, "me", keep)
			want := func(me *client, from int) {
				t.Helper()
				for i := from; i < 10; i++ {
					p := me.wantPublish(topic, fmt.Sprint(i), 1)
					if !p.Dup {
						t.Errorf("message %d lacks DUP", i)
					}
					if i < 2 || from > 0 {
						me.accept(p)
					}
				}
			}
			want(me, 0)
			me.gone()
			end(b)
			me, _ = b.connect(mqtt.V5, "me", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 3 })
			want(me, 2)
			me.subscribeMigrating(topic, 1)
			me.nothing()
			clean, _ := b.connect(mqtt.V5, "clean")
			clean.nothing()
		})
	}
}

// The migrated unacknowledged messages are durable before CONNACK.
func TestMigrateUnacknowledgedIsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, b := newJavaProxy(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		e.unacked = append(e.unacked, b.publishAndLocate(pub, "t/a", "x"))
		b.connect(mqtt.V5, "me", keep)
		b.crash()
		me, _ := b.connect(mqtt.V5, "me", keep)
		me.accept(me.wantPublish("t/a", "x", 1))
	})
}
