package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// ends lists the ways to restart a broker.
var ends = map[string]func(*broker){
	"restart":    (*broker).restart,
	"power loss": (*broker).crash,
}

// A resumed session receives the QoS 1 and 2 messages that were published while it was offline, in
// order. It does not receive the QoS 0 messages.
func TestOfflineMessages(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t/+", 2)
			sub.gone()
			pub, _ := b.connect(mqtt.V5, "pub")
			for i := range 30 {
				pub.send("t/a", fmt.Sprint(i), byte(i%3))
			}
			end(b)
			sub, ack := b.connect(mqtt.V5, "sub", keep)
			if !ack.SessionPresent {
				t.Fatal("no session")
			}
			sub.wantInOrder("t/a", 30)
			sub.nothing()
			sub.gone()
			end(b)
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.nothing()
		})
	}
}

// Unacknowledged messages are resent first, with DUP. After a clean disconnect or restart, they
// keep their packet IDs [MQTT-4.4.0-1] [MQTT-3.3.1-1].
func TestResend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		var first [6]*mqtt.Publish
		for i := range first {
			pub.send("t", fmt.Sprint(i), byte(1+i%2))
			first[i] = sub.wantPublish("t", fmt.Sprint(i), byte(1+i%2))
		}
		sub.accept(first[2])                    // QoS 1, done
		sub.ack(mqtt.PUBREC, first[3].PacketID) // QoS 2, half done
		sub.wantAck(mqtt.PUBREL, first[3].PacketID, 0)
		sub.gone()
		pub.send("t", "later", 1)
		for _, how := range []string{"", "restart"} {
			if how == "restart" {
				b.restart()
			}
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.wantAck(mqtt.PUBREL, first[3].PacketID, 0)
			for i, was := range first {
				switch i {
				case 2, 3:
				default:
					p := sub.wantPublish("t", fmt.Sprint(i), was.QoS)
					if !p.Dup || p.PacketID != was.PacketID {
						t.Fatalf("message %d: DUP %v, packet ID %d, want %d", i, p.Dup, p.PacketID, was.PacketID)
					}
				}
			}
			p := sub.wantPublish("t", "later", 1)
			if p.Dup != (how == "restart") {
				t.Fatalf("DUP %v", p.Dup)
			}
			sub.gone()
		}
	})
}

// An outgoing QoS 2 message is delivered exactly once, even after a restart or power loss at any
// step.
func TestQoS2OutOnce(t *testing.T) {
	for name, end := range ends {
		for step := range 4 {
			testutil.Simulate(t, fmt.Sprint(name, " after step ", step), func(t *testing.T) {
				b := newBroker(t)
				sub, _ := b.connect(mqtt.V5, "sub", keep)
				sub.subscribe("t", 2)
				pub, _ := b.connect(mqtt.V5, "pub")
				pub.send("t", "x", 2)
				p := sub.wantPublish("t", "x", 2)
				id := p.PacketID
				switch step {
				case 1: // the client has the message, but has not sent PUBREC
				case 2:
					sub.ack(mqtt.PUBREC, id)
					sub.wantAck(mqtt.PUBREL, id, 0)
				case 3:
					sub.accept(p)
					other, _ := b.connect(mqtt.V5, "other", keep) // syncs all earlier changes
					other.gone()
				}
				end(b)
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				switch step {
				case 0, 1:
					again := sub.wantPublish("t", "x", 2)
					if !again.Dup || again.PacketID != id {
						t.Fatalf("DUP %v, packet ID %d, want %d", again.Dup, again.PacketID, id)
					}
					sub.accept(again)
				case 2:
					sub.wantAck(mqtt.PUBREL, id, 0)
					sub.ack(mqtt.PUBCOMP, id)
				}
				pub, _ = b.connect(mqtt.V5, "pub")
				pub.send("t", "y", 2)
				sub.accept(sub.wantPublish("t", "y", 2))
				sub.nothing()
			})
		}
	}
}

// After a power loss, an unacknowledged QoS 1 message is resent with DUP. A message whose
// acknowledgment was checkpointed is not resent.
func TestResendAfterCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "1", 1)
		sub.accept(sub.wantPublish("t", "1", 1))
		q := queueOf("t")
		acknowledged := b.m.opts.Router.Done(q)
		testutil.Eventually(t, "a checkpoint covers message 1", func() bool {
			s, err := b.store.Load("sub")
			return err == nil && s.Follows && len(s.Inflight) == 0 &&
				store.Position{Queue: q, Offset: acknowledged - 1}.Below(s.Cursor)
		})
		pub.send("t", "2", 1)
		sub.wantPublish("t", "2", 1)
		b.crash()
		sub, ack := b.connect(mqtt.V5, "sub", keep)
		if !ack.SessionPresent {
			t.Fatal("no session")
		}
		if p := sub.wantPublish("t", "2", 1); !p.Dup {
			t.Fatal("a resent message lacks DUP")
		}
		sub.nothing()
	})
}

// An incoming QoS 2 exchange continues after a restart or power loss at any step, and the message
// is stored once.
func TestQoS2InOnce(t *testing.T) {
	for name, end := range ends {
		for step := range 3 {
			testutil.Simulate(t, fmt.Sprint(name, " after step ", step), func(t *testing.T) {
				b := newBroker(t)
				sub, _ := b.connect(mqtt.V5, "sub", keep)
				sub.subscribe("t", 2)
				sub.gone()
				pub, _ := b.connect(mqtt.V5, "pub", keep)
				pub.publish("t", "x", 2, 7)
				pub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
				if step == 2 {
					pub.ack(mqtt.PUBREL, 7)
					pub.wantAck(mqtt.PUBCOMP, 7, mqtt.Success)
				}
				end(b)
				pub, _ = b.connect(mqtt.V5, "pub", keep)
				if step == 0 { // the client did not see PUBREC
					pub.publish("t", "x", 2, 7, func(p *mqtt.Publish) { p.Dup = true })
					pub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
				}
				pub.ack(mqtt.PUBREL, 7)
				pub.wantAck(mqtt.PUBCOMP, 7, mqtt.Success)
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				sub.accept(sub.wantPublish("t", "x", 2))
				sub.nothing()
			})
		}
	}
}

// An expired session and its group memberships are removed without any client connecting.
func TestExpirySweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		cl, _ := b.connect(mqtt.V5, "a", keep)
		cl.subscribe("$share/g/x", 1)
		cl.gone()
		if n := b.store.CountSessions(); n != 1 {
			t.Fatalf("%d sessions", n)
		}
		b.clock.move(2 * time.Hour)
		testutil.Eventually(t, "no session and no filter is left", func() bool {
			return b.store.CountSessions() == 0 && b.m.opts.Router.Filters() == 0
		})
	})
}

// A QoS 2 message no longer expires once it has been sent [MQTT-4.3.3-7]. All other messages can
// still expire [MQTT-3.3.2-5].
func TestResendExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep, func(p *mqtt.Connect) { p.ReceiveMaximum = 2 })
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		soon := func(p *mqtt.Publish) { p.HasMessageExpiry, p.MessageExpiry = true, 1 }
		for i := range 4 {
			pub.send("t", fmt.Sprint(i), byte(1+i%2), soon)
		}
		sub.wantPublish("t", "0", 1)
		was := sub.wantPublish("t", "1", 2)
		sub.gone()
		b.clock.move(time.Minute)
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		p := sub.wantPublish("t", "1", 2)
		if !p.Dup || p.PacketID != was.PacketID || !p.HasMessageExpiry || p.MessageExpiry != 0 {
			t.Fatalf("%+v", p)
		}
		sub.accept(p)
		testutil.Eventually(t, "the expired messages are counted", func() bool { return b.m.Stats().Dropped.Count(drop.Expired) >= 3 })
		sub.nothing()
		if n := b.m.Stats().Dropped.Count(drop.Expired); n != 3 {
			t.Errorf("%d messages expired, want 3", n)
		}
	})
}

// A SUBSCRIBE or UNSUBSCRIBE that the store rejects fails for the client and has no effect.
func TestSubscribeNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		full := func(c *store.Change) error {
			if c.Kind == store.Subscribe || c.Kind == store.Unsubscribe {
				return store.ErrQuota // unlike ErrFull, it makes no subscription wait
			}
			return nil
		}
		pub, _ := b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("old", 1)
		h.set(full)
		for _, filter := range []string{"t", "$share/g/t"} {
			if code := sub.subscribe(filter, 1); code != mqtt.QuotaExceeded {
				t.Fatalf("code %v", code)
			}
		}
		pub.send("t", "nobody wants this", 1)
		pub.send("old", "1", 1)
		sub.accept(sub.wantPublish("old", "1", 1))

		sub.packet(&mqtt.Subscribe{PacketID: 3, Filters: []mqtt.SubscribeFilter{{Filter: []byte("old"), QoS: 0}}})
		// the next connection restores the stored subscription
		sub.wantDisconnect(mqtt.QuotaExceeded)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		pub.send("old", "2", 1)
		sub.accept(sub.wantPublish("old", "2", 1))
		sub.packet(&mqtt.Unsubscribe{PacketID: 4, Filters: [][]byte{[]byte("old")}})
		sub.wantDisconnect(mqtt.QuotaExceeded)

		h.set(nil)
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		if code := sub.subscribe("t", 1); code != 1 {
			t.Fatalf("code %v", code)
		}
		pub.send("t", "3", 1)
		sub.accept(sub.wantPublish("t", "3", 1))
	})
}
