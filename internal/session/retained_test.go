package session

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/router"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// meta enables retained messages and wills, as the enableMetaModule setting does.
func meta(b *broker) { b.caps = Capabilities{Retain: true, Will: true} }

func retain(p *mqtt.Publish) { p.Retain = true }

func handling(n byte) func(*mqtt.SubscribeFilter) {
	return func(f *mqtt.SubscribeFilter) { f.RetainHandling = n }
}

// wantRetained is like wantPublish, but expects a retained message for a new subscription.
func (cl *client) wantRetained(topic, payload string, qos byte) *mqtt.Publish {
	cl.t.Helper()
	p := cl.wantPublish(topic, payload, qos)
	if !p.Retain || p.Dup {
		cl.t.Fatalf("RETAIN %v, DUP %v", p.Retain, p.Dup)
	}
	return p
}

// A new subscription receives the last retained message of each matching topic, with RETAIN set and
// at the lower QoS. An empty payload deletes the retained message [MQTT-3.3.1-5] [MQTT-3.3.1-6]
// [MQTT-3.3.1-8].
func TestRetained(t *testing.T) {
	for name, end := range map[string]func(*broker){
		"no restart": func(*broker) {}, "restart": (*broker).restart, "power loss": (*broker).crash,
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("a/0", "old", 0, retain)
			for qos := range byte(3) {
				pub.send(fmt.Sprint("a/", qos), fmt.Sprint("new ", qos), qos, retain)
			}
			pub.send("a/gone", "x", 1, retain)
			pub.send("a/gone", "", 1, retain)
			pub.send("a/1", "not retained", 1)
			end(b)
			for qos := range byte(3) {
				sub, _ := b.connect(mqtt.V5, fmt.Sprint("sub", qos))
				sub.subscribe("a/+", qos)
				for i := range byte(3) {
					sub.accept(sub.wantRetained(fmt.Sprint("a/", i), fmt.Sprint("new ", i), min(i, qos)))
				}
				sub.nothing()
			}
		})
	}
}

// afterWatch is a store that runs a function right after Watch.
type afterWatch struct {
	store.Store
	then   func()       // if not nil, called after the next Watch
	waited atomic.Int64 // the highest offset that FindRetained was asked to wait for
	noWait bool         // as on RocketMQ, FindRetained does not wait for live delivery
}

// Watch implements store.Store.
func (s *afterWatch) Watch(filter string) ([]store.Position, error) {
	at, err := s.Store.Watch(filter)
	if then := s.then; then != nil {
		s.then = nil
		then()
	}
	return at, err
}

// FindRetained implements store.Store.
func (s *afterWatch) FindRetained(filter, after string, at []store.Position, limit int) ([]store.Record, string, error) {
	for _, p := range at {
		s.waited.Store(max(s.waited.Load(), p.Offset))
	}
	if s.noWait {
		at = nil
	}
	return s.Store.FindRetained(filter, after, at, limit)
}

// A message that is retained after a subscription's start position, but before the subscription is
// added to the router, misses live delivery. The replay therefore waits for it, even at QoS 0.
func TestRetainedWhileSubscribing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		var s *afterWatch
		b := newBroker(t, meta, func(b *broker) {
			b.wrap = func(under store.Store) store.Store {
				s = &afterWatch{Store: under}
				return s
			}
		})
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		var end int64
		s.then = func() {
			pub.send("t", "x", 0, retain)
			at, err := b.store.Watch("t")
			if err != nil {
				t.Error(err)
			}
			end = at[0].Offset
		}
		sub.subscribe("t", 0)
		sub.wantRetained("t", "x", 0)
		if waited := s.waited.Load(); waited < end {
			t.Errorf("the replay waited for offsets below %d, but the message may be at %d", waited, end-1)
		}
	})
}

// If a subscription starts during the live delivery of a retained message, it receives that message
// exactly once.
func TestRetainedDuringLiveDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s *afterWatch
		b := newBroker(t, meta, func(b *broker) {
			b.wrap = func(under store.Store) store.Store {
				s = &afterWatch{Store: under, noWait: true}
				return s
			}
		})
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		pub.send("other", "x", 1, retain) // without any retained message, no replay would start
		reached, goOn := make(chan struct{}), make(chan struct{})
		hold := meanwhile(func() { reached <- struct{}{}; testutil.Hold(t, goOn) })
		before := router.Subscription{Filter: "t", Target: &hold}
		b.m.opts.Router.Add(&before)
		s.then = func() {
			s.then = func() { // the subscription is routed by the second Watch
				pub.send("t", "x", 1, retain)
				wait(t, "live delivery", reached)
			}
		}
		sub.subscribe("t", 1)
		sub.accept(sub.wantRetained("t", "x", 1))
		close(goOn)
		hold = func() {}
		pub.send("t", "y", 1)
		sub.accept(sub.wantPublish("t", "y", 1))
		sub.nothing()
		b.m.opts.Router.Remove(&before)
	})
}

// Existing subscribers receive a retained message like any other. RETAIN is cleared unless they set
// Retain As Published [MQTT-3.3.1-12] [MQTT-3.3.1-13].
func TestRetainedLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		rap, _ := b.connect(mqtt.V5, "rap")
		rap.subscribe("t", 1, func(f *mqtt.SubscribeFilter) { f.RetainAsPublished = true })
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, payload := range []string{"x", ""} {
			pub.send("t", payload, 1, retain)
			if sub.wantPublish("t", payload, 1).Retain || !rap.wantPublish("t", payload, 1).Retain {
				t.Error("RETAIN is wrong")
			}
		}
	})
}

// Retain Handling selects whether retained messages are sent always, only for a new subscription,
// or never [MQTT-3.3.1-9] [MQTT-3.3.1-10] [MQTT-3.3.1-11]. Shared subscriptions never receive them.
func TestRetainHandling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 1, retain)
		for h, want := range [][2]bool{{true, true}, {true, false}, {false, false}} {
			sub, _ := b.connect(mqtt.V5, fmt.Sprint("sub", h))
			for again := range 2 {
				sub.subscribe("t", 1, handling(byte(h)))
				if want[again] {
					sub.accept(sub.wantRetained("t", "x", 1))
				}
				sub.packet(&pingreq{})
				sub.next(mqtt.PINGRESP, &pingreq{})
				sub.nothing()
			}
		}
		sub, _ := b.connect(mqtt.V5, "shared")
		sub.subscribe("$share/g/t", 1)
		sub.nothing()
	})
}

type pingreq struct{}

func (*pingreq) Append(dst []byte, _ mqtt.Version) []byte { return mqtt.AppendPingreq(dst) }
func (*pingreq) Decode(mqtt.Version, byte, []byte) error  { return nil }

// Subscription identifiers, No Local, properties and message expiry also apply to retained
// messages.
func TestRetainedOptions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		cl, _ := b.connect(mqtt.V5, "c")
		cl.send("t", "mine", 1, retain)
		other, _ := b.connect(mqtt.V5, "other")
		other.send("u", "x", 1, retain, func(p *mqtt.Publish) {
			p.HasMessageExpiry, p.MessageExpiry = true, 100
			p.ContentType = []byte("text/x")
		})
		b.clock.move(40 * time.Second)
		cl.packet(&mqtt.Subscribe{
			PacketID: 1, SubscriptionID: 9, Filters: []mqtt.SubscribeFilter{{Filter: []byte("#"), QoS: 1, NoLocal: true}},
		})
		cl.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
		p := cl.wantRetained("u", "x", 1)
		if p.MessageExpiry != 60 || string(p.ContentType) != "text/x" || fmt.Sprint(p.SubscriptionIDs) != "[9]" {
			t.Errorf("%+v", p)
		}
		cl.nothing()
		b.clock.move(61 * time.Second)
		late, _ := b.connect(mqtt.V5, "late")
		late.subscribe("u", 1)
		late.nothing()
	})
}

// A replay that exceeds the window delivers each message once, and never sends an old retained
// message after a newer one on the same topic.
func TestRetainedMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics = 500
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		for i := range topics {
			pub.send(fmt.Sprintf("t/%03d", i), "old", byte(i%3), retain)
		}
		sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 7 })
		sub.subscribe("t/#", 2)
		const updates = 50
		last := map[string]string{}
		for sent, updated := 0, 0; len(last) < topics || updated < updates; {
			if len(last)%10 == 0 && sent < updates {
				pub.send(fmt.Sprintf("t/%03d", topics-1-3*sent), "new", byte(sent%3), retain)
				sent++
			}
			p := &mqtt.Publish{}
			sub.next(mqtt.PUBLISH, p)
			name := string(p.Topic)
			switch string(p.Payload) {
			case "old":
				if last[name] != "" {
					t.Fatalf("%s: got the old message after %q", name, last[name])
				}
			case "new":
				updated++
			}
			last[name] = string(p.Payload)
			sub.acceptAny(p)
		}
	})
}

// acceptAny is like accept, but tolerates other packets before PUBREL.
func (cl *client) acceptAny(p *mqtt.Publish) {
	cl.t.Helper()
	switch p.QoS {
	case 1:
		cl.ack(mqtt.PUBACK, p.PacketID)
	case 2:
		cl.ack(mqtt.PUBREC, p.PacketID)
		cl.awaitPubrel(p.PacketID)
		cl.ack(mqtt.PUBCOMP, p.PacketID)
	}
}

// awaitPubrel waits for the PUBREL with the given packet ID, and keeps other packets for later
// reads.
func (cl *client) awaitPubrel(id uint16) {
	cl.t.Helper()
	deadline := time.After(testutil.Timeout)
	for {
		select {
		case r := <-cl.got:
			if r.h.Type == mqtt.PUBREL && r.body[0] == byte(id>>8) && r.body[1] == byte(id) {
				return
			}
			cl.ahead = append(cl.ahead, r)
		case <-deadline:
			cl.t.Fatal("timed out waiting for PUBREL")
		}
	}
}

// A persistent session's unfinished replay continues after a restart or a power loss.
func TestPendingReplaySurvivesRestart(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta)
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range 6 {
				pub.send(fmt.Sprint("t/", i), "x", byte(1+i%2), retain)
			}
			sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
			sub.subscribe("t/+", 2)
			first := map[string]bool{}
			for range 2 {
				p := &mqtt.Publish{}
				sub.next(mqtt.PUBLISH, p)
				first[string(p.Topic)] = true
			}
			end(b)
			sub, ack := b.connect(mqtt.V5, "sub", keep)
			if !ack.SessionPresent {
				t.Fatal("no session")
			}
			seen := map[string]bool{}
			for len(seen) < 6 {
				p := &mqtt.Publish{}
				sub.next(mqtt.PUBLISH, p)
				seen[string(p.Topic)] = true
				if !p.Retain {
					t.Errorf("%s arrived without RETAIN", p.Topic)
				}
				sub.acceptAny(p)
			}
		})
	}
}

// A finished replay is not repeated on later connections.
func TestFinishedReplayIsNotRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, meta, with)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 1, retain)
		settled := make(chan struct{})
		h.on(store.Subscribe, func(c *store.Change) {
			if !c.Subscription.Replay {
				close(settled)
			}
		})
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		p := sub.wantRetained("t", "x", 1)
		wait(t, "the change that clears Replay", settled)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		again := sub.wantPublish("t", "x", 1)
		if !again.Dup || !again.Retain || again.PacketID != p.PacketID {
			t.Errorf("%+v", again)
		}
		sub.accept(again)
		sub.gone()
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.nothing()
	})
}

// A subscription that immediately follows a retained QoS 0 publish receives that message, and not
// an older one.
func TestRetainedQoS0RacesSubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		for i := range 200 {
			pub.publish("t", fmt.Sprint(i), 0, 0, retain)
			sub, _ := b.connect(mqtt.V5, "sub")
			sub.subscribe("t", 0)
			sub.wantRetained("t", fmt.Sprint(i), 0)
			sub.gone()
		}
	})
}

// With enableMetaModule off, stored retained messages and wills are not delivered. The retained
// messages return when it is turned on again.
func TestMetaOffAndOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 1, retain)
		will, _ := b.connect(mqtt.V5, "dies", withWill(0))
		_ = will
		b.caps = Capabilities{}
		b.crash()
		sub, ack := b.connect(mqtt.V5, "sub")
		if ack.RetainAvailable == nil || *ack.RetainAvailable {
			t.Error("CONNACK does not set Retain Available to 0")
		}
		sub.subscribe("#", 1)
		sub.nothing()
		b.caps = Capabilities{Retain: true, Will: true}
		b.restart()
		sub, ack = b.connect(mqtt.V5, "sub")
		if ack.RetainAvailable != nil {
			t.Error("CONNACK has an unexpected Retain Available property")
		}
		sub.subscribe("t", 1)
		sub.accept(sub.wantRetained("t", "x", 1))
	})
}

// A client that subscribes repeatedly without reading does not accumulate replays.
func TestRetainedSubscribeFlood(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 0, retain)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.full.Store(true)
		for range 1000 {
			sub.subscribe("t", 0)
		}
		sub.c.mu.Lock()
		n := len(sub.c.retained.replays)
		sub.c.mu.Unlock()
		if n > 2 {
			t.Errorf("%d replays are pending", n)
		}
		sub.full.Store(false)
		sub.c.Drained()
		sub.wantRetained("t", "x", 0)
	})
}

// A retained message that is published during SUBSCRIBE is delivered, even if the router processes
// it before the subscription is added.
func TestRetainedRacesSubscribe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		for qos := range byte(3) {
			h, with := hooked()
			b := newBroker(t, meta, with)
			pub, _ := b.connect(mqtt.V5, "pub")
			other, _ := b.connect(mqtt.V5, "other")
			other.subscribe("t", 0)
			pub.send("t", "old", qos, retain)
			other.wantPublish("t", "old", 0)
			sub, _ := b.connect(mqtt.V5, "sub")
			h.mu.Lock()
			h.afterWatch = func() {
				pub.send("t", "new", qos, retain)
				other.wantPublish("t", "new", 0) // proves that the router has processed the message
			}
			h.mu.Unlock()
			sub.subscribe("t", 2)
			sub.accept(sub.wantRetained("t", "new", qos))
			sub.nothing()
		}
	})
}

// A new subscription receives a retained message even if another subscription has already delivered
// it live.
func TestRetainedForSecondSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("a/old", "x", 1, retain)
		sub, _ := b.connect(mqtt.V5, "sub", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		pub.send("a/other", "x", 1, retain)
		sub.subscribe("a/+", 1) // the replay exceeds the window, so it stays pending
		first := &mqtt.Publish{}
		sub.next(mqtt.PUBLISH, first)
		pub.send("a/new", "live", 0, retain)
		if p := sub.wantPublish("a/new", "live", 0); p.Retain {
			t.Error("a live message has RETAIN set")
		}
		sub.subscribe("a/new", 1)
		sub.accept(first)
		got := map[string]bool{}
		for range 2 {
			p := &mqtt.Publish{}
			sub.next(mqtt.PUBLISH, p)
			got[string(p.Topic)] = p.Retain
			sub.accept(p)
		}
		if !got["a/new"] {
			t.Errorf("got these RETAIN flags by topic: %v", got)
		}
		sub.nothing()
	})
}

// A resumed replay includes a QoS 0 message that was retained while the session was offline.
func TestPendingReplayIncludesQoS0(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t/1", "x", 1, retain)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.full.Store(true)
		sub.subscribe("t/+", 1)
		sub.gone()
		pub.send("t/0", "while offline", 0, retain)
		pub.send("t/2", "while offline", 1, retain)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantRetained("t/1", "x", 1))
		// a QoS 0 message waits for the backlog of its queue, so either order is possible
		got := map[string]string{}
		for range 2 {
			p := &mqtt.Publish{}
			sub.next(mqtt.PUBLISH, p)
			got[string(p.Topic)] = fmt.Sprintf("%s, QoS %d, RETAIN %v", p.Payload, p.QoS, p.Retain)
		}
		if got["t/0"] != "while offline, QoS 0, RETAIN true" || got["t/2"] != "while offline, QoS 1, RETAIN false" {
			t.Errorf("got %q", got)
		}
	})
}
