package session

import (
	"fmt"
	"reflect"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A resend differs from the first PUBLISH only in its DUP flag, however the message came to the
// session.
func TestResendRepeatsThePacket(t *testing.T) {
	asPublished := func(f *mqtt.SubscribeFilter) { f.RetainAsPublished = true }
	publish := func(b *broker, qos byte) {
		b.appendToLog(&store.Message{Topic: "a/b", Payload: []byte("x"), QoS: qos, Retain: true})
	}
	for name, deliver := range map[string]func(b *broker, sub *client){
		"RETAIN cleared": func(b *broker, sub *client) {
			sub.subscribeAs(1, "a/b", 1)
			publish(b, 1)
		},
		"RETAIN as published": func(b *broker, sub *client) {
			sub.subscribeAs(1, "a/b", 1, asPublished)
			publish(b, 1)
		},
		"downgraded": func(b *broker, sub *client) {
			sub.subscribeAs(1, "a/b", 1)
			publish(b, 2)
		},
		"retained": func(b *broker, sub *client) {
			publish(b, 1)
			sub.subscribe("a/b", 1)
		},
		"QoS 2 for two subscriptions": func(b *broker, sub *client) {
			sub.subscribeAs(1, "a/b", 2)
			sub.subscribeAs(1, "a/+", 2)
			publish(b, 2)
		},
		"shared": func(b *broker, sub *client) {
			sub.subscribeAs(1, "$share/g/a/b", 2, asPublished)
			publish(b, 2)
		},
		"imported": func(b *broker, sub *client) {
			sub.subscribeAs(1, "a/b", 1)
			sub.gone()
			name := carrier.Topic("run", 1)
			from := b.end(name)
			b.appendToLog(carrier.Wrap(name, carrier.Delivery{QoS: 1, Retain: true}, &store.Message{Topic: "a/b"}))
			backlog := store.Imported{Topic: name, Queue: from.Queue, From: from.Offset, To: b.end(name).Offset}
			testutil.Must(b.t, AddImported(b.t.Context(), b.m.opts.Store, b.m.opts.Now, b.stored("sub"), backlog))
		},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			deliver(b, sub)
			if name == "imported" {
				sub, _ = b.connect(mqtt.V5, "sub", keep)
			}
			var first, again mqtt.Publish
			sub.next(mqtt.PUBLISH, &first)
			sub.gone()

			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.next(mqtt.PUBLISH, &again)
			first.Dup = true
			if !reflect.DeepEqual(first, again) {
				t.Errorf("the resend is %+v, want %+v", again, first)
			}
			sub.nothing()
			b.wantDropped(drop.DeniedByServer, 0)
		})
	}
}

// A retained message was sent for one subscription, so its resend is not split for the others.
func TestRetainedResendIsNotSplit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		sub, pub := b.overlapping(1, keep)
		pub.send("a/b", "x", 1, retain)
		for id := range uint32(3) {
			sub.accept(sub.wantCopy("x", 1, id+1))
		}
		sub.subscribeAs(4, "+/b", 1)
		sub.wantRetained("a/b", "x", 1)
		b.restart()

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("a/b", "x", 1)
		sub.nothing()
	})
}

// A bridge must not turn an ordinary message into a retained one. The resend of a retained change
// counts as unsent, or the remote broker's older value would replace it.
func TestResendsOfABridge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		c := b.attachBridge()
		c.SetWindow(2)
		b.appendToLog(&store.Message{Topic: "t/a", Payload: []byte("ordinary"), QoS: 1})
		takeDelivery(t, c, "ordinary")
		b.appendToLog(&store.Message{Topic: "t/a", Payload: []byte("change"), QoS: 1, Retain: true})
		takeDelivery(t, c, "change")
		b.detachBridge(c)

		c = b.attachBridge()
		if takeDelivery(t, c, "ordinary").DeliveryRetain {
			t.Error("an ordinary message was resent with RETAIN")
		}
		wantUnsentRetained(t, c, "t/a", true, nil)
	})
}

// resendSpellings is a store whose messages also belong to their topics with a trailing slash, when
// they are read for a resend.
type resendSpellings struct{ store.Store }

// Get implements store.Store.
func (s resendSpellings) Get(at store.Position) (store.Record, error) {
	rec, err := s.Store.Get(at)
	rec.Topic, rec.Addresses = "t", withSlash("t")
	return rec, err
}

// A client would not recognize a resend whose topic does not match its filter.
func TestResendIsSpelledForItsSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, wrapping(func(s store.Store) store.Store { return resendSpellings{s} }))
		b.sleep("sub", "t/", 1)
		b.appendToLog(&store.Message{Topic: "t/", Payload: []byte("x"), QoS: 1})
		for range 2 {
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.wantPublish("t/", "x", 1)
			sub.gone()
		}
	})
}

// The sender of a command gets its receipt even if only the resend is acknowledged.
func TestReceiptForResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("cmd", 1)
		origin := receipt.NewOrigin(true)
		b.appendToLog(&store.Message{Topic: "cmd", Payload: []byte("reboot"), QoS: 1, Origin: origin})
		sub.wantPublish("cmd", "reboot", 1)
		sub.gone()

		name := receipt.Topic(receipt.IDOf(origin), "sub")
		from := b.end(name)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("cmd", "reboot", 1))
		query := &store.Query{Filters: []string{name}, Match: func(topic string) bool { return topic == name }}
		got, _, _, err := b.m.opts.Store.Read(from, query, 1<<10)
		if err != nil || len(got) != 1 || receipt.KindOf(&got[0]) != receipt.Acknowledged {
			t.Errorf("got the receipts %+v (%v), want one acknowledgment", got, err)
		}
	})
}

// deletedBeforeResend is a store that has deleted the messages with the payload "lost" by the time
// they are read for a resend.
type deletedBeforeResend struct{ store.Store }

// Get implements store.Store.
func (s deletedBeforeResend) Get(at store.Position) (store.Record, error) {
	rec, err := s.Store.Get(at)
	if string(rec.Payload) == "lost" {
		return store.Record{}, store.ErrExpired
	}
	return rec, err
}

// A message that cannot be resent is counted once, and gives up its place in the window. A QoS 2
// exchange ends with PUBREL, because the client may have the message [MQTT-4.3.3-10].
func TestAbandonedResend(t *testing.T) {
	for _, why := range []drop.Reason{drop.Deleted, drop.TooLarge} {
		for qos := byte(1); qos <= 2; qos++ {
			testutil.Simulate(t, fmt.Sprint(why, " QoS ", qos), func(t *testing.T) {
				b := newBroker(t, wrapping(func(s store.Store) store.Store { return deletedBeforeResend{s} }))
				payload := map[drop.Reason]string{drop.Deleted: "lost", drop.TooLarge: string(make([]byte, 200))}[why]
				ids := b.leaveUnacknowledged(qos, payload, "next")

				sub, _ := b.connect(mqtt.V5, "sub", keep, oneAtATime, func(p *mqtt.Connect) { p.MaximumPacketSize = 100 })
				if qos == 2 {
					sub.wantAck(mqtt.PUBREL, ids[0], mqtt.Success)
					sub.ack(mqtt.PUBCOMP, ids[0])
				}
				sub.accept(sub.wantPublish("t", "next", qos))
				sub.gone()

				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.nothing()
				b.wantDropped(why, 1)
			})
		}
	}
}

// A connection ends while it reads a message that it could not have sent. By the time the read
// returns, the message belongs to the next connection, and must not be abandoned.
func TestEndedConnectionAbandonsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		large := string(make([]byte, 200))
		b.leaveUnacknowledged(2, large, large)
		resume := s.stall("Get")
		sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.MaximumPacketSize = 100 })
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		resume()
		sub.gone() // the resends have not reached the client

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", large, 2)
		sub.wantPublish("t", large, 2)
		b.wantDropped(drop.TooLarge, 0)
	})
}
