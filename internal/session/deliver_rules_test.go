package session

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message that waits in memory is sent as if it had not waited: in order, without DUP, and with
// its own subscription identifiers. A QoS 2 delivery that has started ignores the expiry.
func TestWaitingMessageIsUnchanged(t *testing.T) {
	for qos := range byte(3) {
		testutil.Simulate(t, fmt.Sprint("QoS ", qos), func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, ruled(rulesOf(t, "topic #")))
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribeAs(1, "a/b", 2)
			sub.subscribeAs(2, "other", 1)
			pub, _ := b.connect(mqtt.V5, "pub")
			finish := s.keepSend2(2)
			pub.send("a/b", "older", 2, expiresInAMinute)
			pub.send("a/b", "held", qos)
			pub.send("other", "passes", 1)
			sub.wantPublish("other", "passes", 1)

			b.clock.move(2 * time.Minute)
			b.m.SetRules(rulesOf(t, "topic a/#", "topic other"))
			for range max(qos, 1) {
				finish(nil)
			}
			if sub.wantCopy("older", 2, 1).Dup || sub.wantCopy("held", qos, 1).Dup {
				t.Error("a first delivery has DUP")
			}
		})
	}
}

// Messages that wait in memory for an older one are bounded. The rest wait in the log.
func TestMessagesBehindUnsentOneAreBounded(t *testing.T) {
	for name, tt := range map[string]struct {
		version mqtt.Version
		qos     byte
		limit   int
	}{
		"QoS 1 behind an unrecorded delivery": {mqtt.V5, 1, maxUnsentBytes},
		"QoS 2 for an MQTT 3 client":          {mqtt.V311, 2, maxHeldBytes},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, func(b *broker) { b.limits.OldSendWindow = 1 })
			sub, _ := b.connect(tt.version, "sub", func(p *mqtt.Connect) {
				if tt.version == mqtt.V5 { // only a persistent session records its deliveries
					keep(p)
				}
			})
			sub.subscribe("t", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			finish := s.keepSend2(1)
			pub.send("t", "first", 2)
			large := strings.Repeat("x", tt.limit/2+1)
			pub.send("t", large, tt.qos)
			pub.send("t", large, tt.qos)
			pub.send("t", "last", tt.qos)
			if state, _ := sub.c.State(); !state.Behind || state.Unacknowledged != 3 {
				t.Errorf("%d messages are in memory, want 3", state.Unacknowledged)
			}

			if tt.version == mqtt.V5 {
				finish(nil)
			}
			sub.wantTopics("t", "t", "t", "t")
		})
	}
}

// After an UNSUBSCRIBE, the permission for the topic decides whether a message is resent.
func TestResendWithoutSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "topic #")))
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, name := range []string{"t/allowed", "t/revoked"} {
			pub.send(name, "x", 1)
			sub.wantPublish(name, "x", 1)
		}
		sub.edit(pub, "-t/+")
		sub.gone()

		b.m.SetRules(rulesOf(t, "topic t/allowed"))
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantTopics("t/allowed")
		b.wantDropped(drop.Denied, 1)
	})
}

// A session that matches both spellings of a live message gets the one with the higher QoS.
func TestLiveMessageWithTwoSpellings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t/r1", 0)
		sub.subscribe("t/r1/", 1)
		route := s.lag()
		b.appendToLog(&store.Message{Topic: "t/r1", Payload: []byte("x"), QoS: 1})
		s.mu.Lock()
		s.unrouted[0].Addresses = withSlash("t/r1")
		s.mu.Unlock()
		route()
		sub.wantPublish("t/r1/", "x", 1)
		sub.nothing()
	})
}

// A message can expire on its way to the subscriber, and a request then knows that it was not sent.
func TestMessageExpiresBeforeLiveDelivery(t *testing.T) {
	for qos := range byte(2) {
		for expired, delay := range []time.Duration{0, time.Hour} {
			testutil.Simulate(t, fmt.Sprint("QoS ", qos, " after ", delay), func(t *testing.T) {
				s, stalling := withStalls(t)
				b := newBroker(t, stalling)
				sub, _ := b.connect(mqtt.V5, "sub")
				sub.subscribe("cmd", qos)
				origin := receipt.NewOrigin(false)
				mayHaveSent, stop := b.m.WatchSends(origin, "sub")
				defer stop()

				route := s.lag()
				b.appendToLog(&store.Message{Topic: "cmd", QoS: 1, Origin: origin, Expires: b.clock.now().Add(time.Minute).UnixMilli()})
				b.clock.move(delay)
				route()
				sub.wantTopics([]string{"cmd"}[expired:]...)
				b.wantDropped(drop.Expired, int64(expired))
				if mayHaveSent() != (expired == 0) {
					t.Errorf("the request believes that the message may have been sent: %t", mayHaveSent())
				}
			})
		}
	}
}

// A subscription without an identifier gets a copy of its own too.
func TestCopyForSubscriptionWithoutIdentifier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sub, _ := newBroker(t).connect(mqtt.V5, "sub")
		sub.subscribe("a/#", 0)
		sub.subscribeAs(1, "a/+", 0)
		sub.send("a/b", "x", 0)
		sub.wantCopy("x", 0)
		sub.wantCopy("x", 0, 1)
	})
}

// Retain As Published also applies to a shared subscription [MQTT-3.3.1-12] [MQTT-3.3.1-13].
func TestSharedRetainAsPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		pub, _ := b.connect(mqtt.V5, "pub")
		for _, asPublished := range []bool{false, true} {
			name := fmt.Sprint(asPublished)
			sub, _ := b.connect(mqtt.V5, name)
			sub.subscribe("$share/g/"+name, 1, func(f *mqtt.SubscribeFilter) { f.RetainAsPublished = asPublished })
			for _, retained := range []bool{false, true} {
				pub.send(name, "x", 1, func(p *mqtt.Publish) { p.Retain = retained })
				if got := sub.wantPublish(name, "x", 1).Retain; got != (asPublished && retained) {
					t.Errorf("RETAIN is %t, was published as %t, and Retain As Published is %t", got, retained, asPublished)
				}
			}
		}
	})
}

// A new subscription's $SYS value that cannot be sent is counted. A group asks for none.
func TestStatusThatIsNotSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const version = "$SYS/broker/version"
		b := newBroker(t, meta, ruled(rulesOf(t, "topic read "+version)))
		b.m.SetStatus(map[string]string{"$SYS/broker/uptime": "1 seconds", version: "v"})
		cl, _ := b.connect(mqtt.V5, "monitor")
		if code := cl.subscribe("$share/g/"+version, 0); code != mqtt.Success {
			t.Fatal(code)
		}
		cl.nothing()

		cl.full.Store(true)
		cl.subscribe("$SYS/#", 0)
		cl.nothing()
		b.wantDropped(drop.Full, 1)
		b.wantDropped(drop.Denied, 1)
	})
}

// After a crash, any message may have been sent before, but not for a new subscription.
func TestRetainedMessageHasNoDupAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		b.appendToLog(&store.Message{Topic: "state", Payload: []byte("x"), QoS: 1, Retain: true})
		b.crash()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("state", 1)
		if sub.wantRetained("state", "x", 1).Dup {
			t.Error("the retained message has DUP")
		}
	})
}

// lateRetainedPage is a store whose FindRetained returns its result only once gate is closed.
type lateRetainedPage struct {
	store.Store
	t    *testing.T
	gate chan struct{}
}

// FindRetained implements store.Store.
func (s lateRetainedPage) FindRetained(filter, after string, at []store.Position, limit int) ([]store.Record, string, error) {
	defer testutil.Hold(s.t, s.gate)
	return s.Store.FindRetained(filter, after, at, limit)
}

// A retained message that has been read does not follow the live message that replaces it. If the
// session cannot remember one more such topic, the live message waits for the replay instead.
func TestLiveQoS1DuringReplay(t *testing.T) {
	for overtaken, want := range map[int][]string{0: {"new"}, maxOvertaken: {"old", "new"}} {
		testutil.Simulate(t, fmt.Sprint(overtaken, " other topics"), func(t *testing.T) {
			gate := make(chan struct{})
			b := newBroker(t, meta, wrapping(func(s store.Store) store.Store { return lateRetainedPage{s, t, gate} }))
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t/state", "old", 1, retain)
			sub, _ := b.connect(mqtt.V5, "sub")
			sub.subscribe("t/+", 1)
			for i := range overtaken {
				b.m.opts.Router.Deliver([]store.Record{{Position: noPosition, Topic: fmt.Sprint("t/", i), Retain: true}})
				testutil.Receive(t, sub.got)
			}

			pub.send("t/state", "new", 1, retain)
			close(gate)
			for _, payload := range want {
				sub.wantPublish("t/state", payload, 1)
			}
			sub.nothing()
		})
	}
}
