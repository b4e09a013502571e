package session

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Between the end of a connection and its Detach, the router still passes messages to the client,
// which no longer sends them. Those messages stay pending for the session.
func TestMessagesWhileEnding(t *testing.T) {
	ways := map[string]func(*client){
		"DISCONNECT": func(sub *client) { sub.c.Packet(mqtt.Header{Type: mqtt.DISCONNECT}, nil) },
		"an error":   func(sub *client) { sub.c.Packet(mqtt.Header{Type: mqtt.PINGRESP}, nil) },
		"EOF":        func(*client) {},
	}
	for name, end := range ways {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 1)
			other, _ := b.connect(mqtt.V5, "other")
			other.subscribe("t", 0)
			pub, _ := b.connect(mqtt.V5, "pub")

			sub.driving.Lock() // keeps Closed from running
			end(sub)
			for _, payload := range []string{"one", "two"} {
				pub.send("t", payload, 1)
				// proves that the router has processed the message
				other.wantPublish("t", payload, 0)
			}
			sub.driving.Unlock()
			sub.gone()

			sub, _ = b.connect(mqtt.V5, "sub", keep)
			sub.wantPublish("t", "one", 1)
			sub.wantPublish("t", "two", 1)
		})
	}
}

// When a member unsubscribes from a shared subscription, its unacknowledged messages stay in flight
// until its connection ends [MQTT-3.10.4-3]. They then go to another member. If there is none, they
// stay with the original member's session.
func TestUnsubscribeSharedUnacknowledged(t *testing.T) {
	const shared = "$share/g/t"
	for _, others := range []bool{true, false} {
		testutil.Simulate(t, fmt.Sprintf("others %t", others), func(t *testing.T) {
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe(shared, 1)
			pub.send("t", "1", 1)
			sent := sub.wantPublish("t", "1", 1)
			other, _ := b.connect(mqtt.V5, "other")
			if others {
				other.subscribe(shared, 1)
			}
			sub.packet(&mqtt.Unsubscribe{PacketID: 5, Filters: [][]byte{[]byte(shared)}})
			sub.next(mqtt.UNSUBACK, &mqtt.Suback{Type: mqtt.UNSUBACK})
			sub.gone()
			if others {
				other.accept(other.wantPublish("t", "1", 1))
			}
			for range 2 {
				sub, _ = b.connect(mqtt.V5, "sub", keep)
				if others {
					sub.nothing()
				} else if p := sub.wantPublish("t", "1", 1); !p.Dup || p.PacketID != sent.PacketID {
					t.Fatalf("DUP %t, packet ID %d, want %d", p.Dup, p.PacketID, sent.PacketID)
				}
				sub.gone()
				b.restart()
			}
		})
	}
}

// A connection that ends before CONNACK leaves the session unchanged.
func TestEndBeforeConnack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		for i, qos := range []byte{1, 2, 1, 2} {
			pub.send("t", string('0'+rune(i)), qos)
		}
		sent := map[string]*mqtt.Publish{}
		for range 4 {
			p := &mqtt.Publish{}
			sub.next(mqtt.PUBLISH, p)
			sent[string(p.Payload)] = p
		}
		sub.accept(sent["0"])
		sub.accept(sent["1"])
		sub.gone()

		b.endBeforeConnack(h, &mqtt.Connect{Version: mqtt.V5, ClientID: []byte("sub"), SessionExpiry: 3600, ReceiveMaximum: 100})

		sub, _ = b.connect(mqtt.V5, "sub", keep)
		for _, payload := range []string{"2", "3"} {
			was := sent[payload]
			again := sub.wantPublish("t", payload, was.QoS)
			if !again.Dup || again.PacketID != was.PacketID {
				t.Errorf("%+v", again)
			}
		}
		sub.nothing()
	})
}

// endBeforeConnack sends p, and ends the connection while its Connect change is being stored.
func (b *broker) endBeforeConnack(h *hooks, p *mqtt.Connect) {
	b.t.Helper()
	came, release := h.hold(b.t, store.Connect, string(p.ClientID))
	cl := b.dial(p.Version)
	done := make(chan struct{})
	go func() {
		defer close(done)
		cl.packet(p)
	}()
	wait(b.t, "CONNECT reaches the store", came)
	cl.c.end(mqtt.SessionTakenOver, "")
	release()
	wait(b.t, "CONNECT has been handled", done)
	cl.gone()
}

// A Send2 change reaches the session log before the Detach that relies on it, so the next
// connection finds the delivery.
func TestSend2PrecedesDetach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, with)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		came, release := h.hold(t, store.Send2, "sub")
		pub.send("t", "once", 2)
		wait(t, "the Send2 change", came)
		sub.Close()
		synctest.Wait()
		select {
		case <-sub.c.whenGone():
			t.Error("Detach was stored before Send2")
		default:
		}
		release()
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.accept(sub.wantPublish("t", "once", 2))
		sub.nothing()
		h.mu.Lock()
		defer h.mu.Unlock()
		at := func(kind store.ChangeKind) int {
			return slices.IndexFunc(h.log, func(c store.Change) bool { return c.Kind == kind && c.Client == "sub" })
		}
		if begun, ended := at(store.Send2), at(store.Detach); begun > ended {
			t.Errorf("Send2 is change %d, Detach %d", begun, ended)
		}
	})
}
