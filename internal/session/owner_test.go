package session

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// When another node takes over a client, the client is disconnected and its exact progress is
// stored. The next connection receives the pending messages and nothing else [MQTT-3.1.4-3].
func TestTakenOver(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		testutil.Simulate(t, fmt.Sprint(v), func(t *testing.T) {
			s, b := shareStore(t)
			sub, _ := b.connect(v, "sub", keep)
			sub.subscribe("t", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			var sent []*mqtt.Publish
			for i := range 6 {
				qos := byte(1 + i%2)
				pub.send("t", fmt.Sprint(i), qos)
				sent = append(sent, sub.wantPublish("t", fmt.Sprint(i), qos))
			}
			sub.accept(sent[0])
			sub.accept(sent[1])
			sub.ack(mqtt.PUBREC, sent[3].PacketID)
			sub.wantAck(mqtt.PUBREL, sent[3].PacketID, mqtt.Success)

			s.takeOver("sub", true)
			if v == mqtt.V5 {
				sub.wantDisconnect(mqtt.SessionTakenOver)
			}
			sub.gone()
			pub.send("t", "later", 1)
			sub.nothing()
			ends := s.ended()
			if len(ends) != 1 || ends[0].Kind != store.Detach {
				t.Fatalf("got the final changes %+v, want one Detach", ends)
			}
			var ids []uint16
			for _, in := range ends[0].Inflight {
				ids = append(ids, in.PacketID)
			}
			if want := []uint16{sent[2].PacketID, sent[4].PacketID}; !slices.Equal(ids, want) {
				t.Errorf("QoS 1 in flight is %v, want %v", ids, want)
			}

			s.release("sub")
			sub, _ = b.connect(v, "sub", keep)
			sub.wantAck(mqtt.PUBREL, sent[3].PacketID, mqtt.Success)
			for _, i := range []int{2, 4, 5} {
				if p := sub.wantPublish("t", fmt.Sprint(i), sent[i].QoS); !p.Dup || p.PacketID != sent[i].PacketID {
					t.Errorf("message %d: DUP %v, packet ID %d, want %d", i, p.Dup, p.PacketID, sent[i].PacketID)
				}
			}
			sub.wantPublish("t", "later", 1)
			sub.nothing()
		})
	}
}

// If the store rejects a Send2 change because another node owns the session, the delivery counts as
// not started, and the next connection delivers the message.
func TestTakenOverDuringSend2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		held := make(chan func(error), 1)
		s.set(func() {
			s.hold = func(c *store.Change, answer func(error)) bool {
				if c.Kind != store.Send2 {
					return false
				}
				held <- answer
				return true
			}
		})
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "begins", 2)
		answer := <-held
		s.takeOver("sub", true)
		sub.wantDisconnect(mqtt.SessionTakenOver)
		sub.Close()
		select {
		case <-sub.c.whenGone():
			t.Error("Detach was stored before the result of Send2 was known")
		case <-time.After(quiet):
		}
		answer(fmt.Errorf("injected by the test: %w", store.ErrTakenOver))
		sub.gone()
		s.set(func() { s.hold = nil })
		s.release("sub")
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", "begins", 2)
		sub.nothing()
	})
}

// If the store rejects an operation because another node owns the session, the operation is not
// acknowledged, even if this node has not been notified of the takeover yet.
func TestTakenOverWithoutNotification(t *testing.T) {
	for name, step := range map[string]func(cl *client, sent *mqtt.Publish){
		"SUBSCRIBE": func(cl *client, _ *mqtt.Publish) {
			cl.packet(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte("u")}}})
		},
		"UNSUBSCRIBE": func(cl *client, _ *mqtt.Publish) {
			cl.packet(&mqtt.Unsubscribe{PacketID: 1, Filters: [][]byte{[]byte("t")}})
		},
		"PUBLISH": func(cl *client, _ *mqtt.Publish) { cl.publish("u", "x", 2, 1) },
		"PUBREC":  func(cl *client, sent *mqtt.Publish) { cl.ack(mqtt.PUBREC, sent.PacketID) },
		"PUBREL":  func(cl *client, _ *mqtt.Publish) { cl.ack(mqtt.PUBREL, 9) },
		"outgoing message": func(cl *client, _ *mqtt.Publish) {
			pub, _ := cl.b.connect(mqtt.V5, "pub")
			pub.send("t", "later", 2)
		},
	} {
		for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
			testutil.Simulate(t, fmt.Sprint(name, " ", v), func(t *testing.T) {
				s, b := shareStore(t)
				cl, _ := b.connect(v, "c", keep)
				cl.subscribe("t", 2)
				cl.publish("u", "x", 2, 9)
				cl.wantAck(mqtt.PUBREC, 9, mqtt.Success)
				pub, _ := b.connect(mqtt.V5, "pub")
				pub.send("t", "x", 2)
				sent := cl.wantPublish("t", "x", 2)
				s.takeOver("c", false)
				step(cl, sent)
				if v == mqtt.V5 {
					cl.wantDisconnect(mqtt.SessionTakenOver)
				}
				cl.wantClosed()
				cl.nothing()
				cl.gone()
				if ends := s.ended(); len(ends) != 1 || ends[0].Kind != store.Detach {
					t.Errorf("got the final changes %+v, want one Detach", ends)
				}
			})
		}
	}
}

// Ownership errors from the store are mapped to CONNACK reason codes.
func TestConnectRefusedByOwner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for err, want := range map[error]mqtt.ReasonCode{store.ErrPrincipal: mqtt.NotAuthorized, store.ErrTakenOver: mqtt.ServerBusy} {
			s, b := shareStore(t)
			s.set(func() { s.connect = func(*store.Change) error { return fmt.Errorf("injected by the test: %w", err) } })
			cl, ack := b.tryConnect(mqtt.V5, "c", keep)
			if ack.Code != want {
				t.Errorf("%v: CONNACK %v, want %v", err, ack.Code, want)
			}
			cl.wantClosed()
			cl.gone()
			s.set(func() { s.connect = nil })
			if _, ack := b.connect(mqtt.V5, "c", keep); ack.SessionPresent {
				t.Errorf("%v: the refused CONNECT created a session", err)
			}
		}
	})
}

// A client that is taken over before CONNACK is refused, and its session is unchanged.
func TestTakenOverBeforeConnack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "pending", 1)
		sent := sub.wantPublish("t", "pending", 1)
		sub.gone()

		s.set(func() { s.between = func() { s.takeOver("sub", true) } })
		sub, ack := b.tryConnect(mqtt.V5, "sub", keep)
		if ack.Code != mqtt.ServerBusy {
			t.Fatalf("CONNACK %v", ack.Code)
		}
		sub.wantClosed()
		sub.nothing()
		sub.gone()

		s.set(func() { s.between = nil })
		s.release("sub")
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		if p := sub.wantPublish("t", "pending", 1); !p.Dup || p.PacketID != sent.PacketID {
			t.Errorf("DUP %v, packet ID %d, want %d", p.Dup, p.PacketID, sent.PacketID)
		}
	})
}

// If Watch fails for a stored session, the client is refused. The session keeps its in-flight
// messages, received packet IDs, cursors, will and expiry.
func TestWatchFails(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			s := &sharedStore{elsewhere: map[string]bool{}}
			b := newBroker(t, meta, func(b *broker) {
				b.wrap = func(under store.Store) store.Store {
					s.Store = under
					return s
				}
			})
			watch := b.watch()
			watch.gone()
			sub, _ := b.connect(mqtt.V5, "sub", keep, withWill(600))
			for _, filter := range []string{"t", "u/+", "$share/g/v"} {
				sub.subscribe(filter, 2)
			}
			sub.publish("x", "x", 2, 7)
			sub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
			pub, _ := b.connect(mqtt.V5, "pub")
			var sent []*mqtt.Publish
			for i := range 4 {
				qos := byte(1 + i%2)
				pub.send("t", fmt.Sprint(i), qos)
				sent = append(sent, sub.wantPublish("t", fmt.Sprint(i), qos))
			}
			sub.ack(mqtt.PUBREC, sent[1].PacketID)
			sub.wantAck(mqtt.PUBREL, sent[1].PacketID, mqtt.Success)
			// disconnect first, so that the will is not treated as caused by the shutdown
			if name == "restart" {
				sub.gone()
			}
			end(b)
			was := b.stored("sub")

			s.set(func() {
				times := 0
				s.watch = func() error {
					times++
					if times == 2 {
						return fmt.Errorf("injected by the test: %w", store.ErrUnavailable)
					}
					return nil
				}
			})
			b.clock.move(time.Minute)
			sub, ack := b.tryConnect(mqtt.V5, "sub", withWill(0), func(p *mqtt.Connect) { p.CleanStart, p.SessionExpiry = false, 5 })
			if ack.Code != mqtt.ServerUnavailable {
				t.Fatalf("CONNACK %v", ack.Code)
			}
			sub.gone()
			is := b.stored("sub")
			was.Connected = false // the refused connection has stored a Detach
			if !reflect.DeepEqual(was, is) {
				t.Errorf("the session changed:\n before %+v\n after  %+v", was, is)
			}

			pub, _ = b.connect(mqtt.V5, "pub")
			pub.send("t", "later", 1)
			sub, ack = b.connect(mqtt.V5, "sub", keep)
			if !ack.SessionPresent {
				t.Fatal("the session is gone")
			}
			sub.wantAck(mqtt.PUBREL, sent[1].PacketID, mqtt.Success)
			got := map[string]bool{}
			for range 4 {
				p := &mqtt.Publish{}
				sub.next(mqtt.PUBLISH, p)
				got[string(p.Payload)] = true
			}
			if len(got) != 4 || !got["0"] || !got["2"] || !got["3"] || !got["later"] {
				t.Errorf("got %v", got)
			}
			watch, _ = b.connect(mqtt.V5, "watch", keep)
			b.ticks(2)
			watch.nothing()
		})
	}
}

// stored loads a client's session and normalizes it for comparison.
func (b *broker) stored(client string) *store.Session {
	b.t.Helper()
	s, err := newManyQueues(b.store).Load(client)
	if err != nil || s == nil {
		b.t.Fatalf("session %q: %v, %v", client, s, err)
	}
	s.Follows = false // only meaningful while the client is connected
	if len(s.SentUpTo) == 0 {
		s.SentUpTo = nil
	}
	return s
}

// For a clean session that has no will and replaces no stored session, only Store.Announce is
// called. Every other CONNECT calls Store.Connect. If the session is not stored, Store.Gone is
// called when the connection ends.
func TestAnnounce(t *testing.T) {
	noExpiry := func(p *mqtt.Connect) { p.CleanStart = false }
	meta := func(b *broker) { b.caps.Will = true }
	for _, c := range []struct {
		name                     string
		before, with             func(*mqtt.Connect)
		asked, announced, leaves bool
	}{
		{"clean", nil, func(*mqtt.Connect) {}, false, true, true},
		{"not clean, without expiry", nil, noExpiry, true, false, true},
		{"clean, replacing a stored session", keep, func(*mqtt.Connect) {}, true, false, true},
		{"resuming a stored session, without expiry", keep, noExpiry, true, false, false},
		{"with a will", nil, withWill(0), true, false, false},
		{"kept", nil, keep, true, false, false},
	} {
		testutil.Simulate(t, c.name, func(t *testing.T) {
			s, b := shareStore(t, meta)
			if c.before != nil {
				cl, _ := b.connect(mqtt.V5, "c", c.before)
				cl.gone()
			}
			asked := 0
			s.set(func() { s.connect = func(*store.Change) error { asked++; return nil } })
			cl, _ := b.connect(mqtt.V5, "c", c.with)
			announced, gone := s.calls()
			if len(announced) > 0 != c.announced || asked > 0 != c.asked || len(gone) > 0 {
				t.Errorf("announced %v, Connect called %d times, gone %v", announced, asked, gone)
			}
			cl.gone()
			if _, gone := s.calls(); len(gone) > 0 != c.leaves {
				t.Errorf("after the disconnect, gone is %v", gone)
			}
		})
	}
}

// A client for which only Store.Announce was called is also disconnected when another node takes it
// over.
func TestAnnouncedClientTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		cl, _ := b.connect(mqtt.V5, "c")
		s.takeOver("c", true)
		cl.wantDisconnect(mqtt.SessionTakenOver)
		cl.gone()
		if _, gone := s.calls(); !slices.Equal(gone, []string{"c"}) {
			t.Errorf("gone: %v", gone)
		}
		s.takeOver("c", true) // a late notification for a disconnected client is harmless
	})
}

// Session Present depends on the result of Store.Connect, not on the session that was loaded
// earlier.
func TestSessionPresentFollowsStoreConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 1)
		sub.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.send("t", "x", 1)
		s.set(func() { s.load = func(*store.Session) *store.Session { return nil } })
		sub, ack := b.connect(mqtt.V5, "sub", keep)
		if !ack.SessionPresent {
			t.Fatal("the session that the other node handed off is not present")
		}
		sub.accept(sub.wantPublish("t", "x", 1))
		sub.gone()

		old := b.stored("sub")
		w := store.NewWaiter()
		b.store.Change(&store.Change{Kind: store.Remove, Client: "sub"}, w, 0)
		if err := w.Wait(); err != nil {
			t.Fatal(err)
		}
		s.set(func() { s.load = func(*store.Session) *store.Session { return old } })
		if _, ack := b.connect(mqtt.V5, "sub", keep); ack.SessionPresent {
			t.Error("a session that the other node deleted is present")
		}
	})
}

// A session with an expiry interval of 0 is not removed as expired while its client is still
// connected to another node.
func TestConnectedElsewhereIsNotExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		s.set(func() {
			s.load = func(*store.Session) *store.Session {
				return &store.Session{Client: "c", Connected: true, Will: &store.Will{Topic: "w"}}
			}
		})
		s.takeOver("c", false)
		if _, ack := b.connect(mqtt.V5, "c", keep); ack.SessionPresent {
			t.Error("present")
		}
		if ends := s.ended(); len(ends) > 0 {
			t.Errorf("changes were written before this node owned the session: %+v", ends)
		}
		s.release("c")
	})
}

// The sweep logs no error for an expired session that another node has taken over.
func TestSweepAfterTakeover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t, meta)
		cl, _ := b.connect(mqtt.V5, "c", keep)
		cl.gone()
		s.takeOver("c", false)
		s.set(func() { s.ends = nil })
		b.clock.move(2 * time.Hour)
		b.ticks(2)
	})
}

// A will is not lost if its session expires while the client is reconnecting.
func TestWillWhenSessionExpiresDuringConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t, meta)
		watch := b.watch()
		cl, _ := b.connect(mqtt.V5, "c", keep, withWill(3600))
		cl.gone()
		s.set(func() {
			s.connect = func(*store.Change) error {
				b.clock.move(time.Hour)
				return nil
			}
		})
		if _, ack := b.connect(mqtt.V5, "c", keep); ack.SessionPresent {
			t.Error("the expired session was resumed")
		}
		watch.accept(watch.wantPublish("w/c", "gone", 1))
		b.ticks(2)
		watch.nothing()
	})
}
