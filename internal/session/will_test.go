package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// withWill adds a QoS 1 will for the topic w/<client ID>, with a delay in seconds.
func withWill(delay uint32, change ...func(*mqtt.Will)) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) {
		p.HasWill = true
		p.Will = mqtt.Will{Topic: append([]byte("w/"), p.ClientID...), Payload: []byte("gone"), QoS: 1, Delay: delay}
		for _, f := range change {
			f(&p.Will)
		}
	}
}

// watch connects a client that subscribes to all wills.
func (b *broker) watch() *client {
	b.t.Helper()
	w, _ := b.connect(mqtt.V5, "watch", keep)
	w.subscribe("w/#", 2)
	return w
}

// A will is published unless the connection ends with a DISCONNECT with reason code 0
// [MQTT-3.1.2-8] [MQTT-3.1.2-10] [MQTT-3.14.4-3].
func TestWill(t *testing.T) {
	for _, c := range []struct {
		name string
		v    mqtt.Version
		end  func(*client)
		want bool
	}{
		{"the connection is lost", mqtt.V5, (*client).gone, true},
		{"the connection is lost, 3.1.1", mqtt.V311, (*client).gone, true},
		{"the connection is lost, 3.1", mqtt.V31, (*client).gone, true},
		{"DISCONNECT", mqtt.V5, func(cl *client) { cl.packet(&mqtt.Disconnect{}) }, false},
		{"DISCONNECT, 3.1.1", mqtt.V311, func(cl *client) { cl.packet(&mqtt.Disconnect{}) }, false},
		{"DISCONNECT with will", mqtt.V5, func(cl *client) { cl.packet(&mqtt.Disconnect{Code: mqtt.DisconnectWithWill}) }, true},
		{
			"a protocol error", mqtt.V5, func(cl *client) {
				cl.packet(&mqtt.Suback{Type: mqtt.SUBACK, PacketID: 1, Codes: []mqtt.ReasonCode{0}})
			}, true,
		},
		{"keep-alive", mqtt.V311, func(cl *client) { cl.c.KeepAliveExpired() }, true},
	} {
		for qos := range byte(3) {
			for _, kept := range []bool{false, true} {
				testutil.Simulate(t, fmt.Sprintf("%s, QoS %d, persistent %v", c.name, qos, kept), func(t *testing.T) {
					b := newBroker(t, meta)
					watch := b.watch()
					cl, _ := b.connect(c.v, "c", withWill(0, func(w *mqtt.Will) { w.QoS = qos }), func(p *mqtt.Connect) {
						if kept {
							keep(p)
						}
					})
					c.end(cl)
					cl.gone()
					if c.want {
						watch.accept(watch.wantPublish("w/c", "gone", qos))
					}
					watch.nothing()
					if n := b.store.CountSessions(); n != int64(1+map[bool]int{true: 1}[kept]) {
						t.Errorf("%d sessions are stored", n)
					}
				})
			}
		}
	}
}

// A delayed will gives the client time to reconnect, but is published at the latest when the
// session ends [MQTT-3.1.3-9].
func TestWillDelay(t *testing.T) {
	for _, c := range []struct {
		name   string
		expiry uint32
		away   time.Duration
		back   func(*mqtt.Connect) // nil if the client stays offline
		want   bool
	}{
		{"delay not over", 3600, 9 * time.Second, nil, false},
		{"over", 3600, 11 * time.Second, nil, true},
		{"the session expires first", 5, 6 * time.Second, nil, true},
		{"the session ends with the connection", 0, 0, nil, true},
		{"reconnects in time", 3600, 9 * time.Second, keep, false},
		{"reconnects too late", 3600, 11 * time.Second, keep, true},
		{"reconnects with a clean start", 3600, 9 * time.Second, func(*mqtt.Connect) {}, true},
	} {
		for name, end := range map[string]func(*broker){
			"": func(*broker) {}, ", restart": (*broker).restart, ", power loss": (*broker).crash,
		} {
			testutil.Simulate(t, c.name+name, func(t *testing.T) {
				b := newBroker(t, meta)
				watch := b.watch()
				watch.gone()
				cl, _ := b.connect(mqtt.V5, "c", keep, withWill(10), func(p *mqtt.Connect) { p.SessionExpiry = c.expiry })
				cl.gone()
				end(b)
				b.clock.move(c.away)
				if c.back != nil {
					b.connect(mqtt.V5, "c", c.back)
				}
				watch, _ = b.connect(mqtt.V5, "watch", keep)
				if c.want {
					watch.accept(watch.wantPublish("w/c", "gone", 1))
				}
				b.ticks(2)
				watch.nothing()
				b.clock.move(time.Minute)
				b.ticks(2)
				if !c.want && c.back == nil {
					watch.accept(watch.wantPublish("w/c", "gone", 1))
				}
				watch.nothing()
			})
		}
	}
}

// ticks waits for n complete runs of the housekeeping.
func (b *broker) ticks(n int64) {
	b.t.Helper()
	from := b.m.ticked.Load()
	testutil.Eventually(b.t, "housekeeping", func() bool { return b.m.ticked.Load() > from+n })
}

// After a shutdown or a crash, the will of every client that was connected is published once.
func TestWillAfterRestart(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta)
			watch := b.watch()
			watch.gone()
			b.connect(mqtt.V5, "clean", withWill(0))
			b.connect(mqtt.V311, "old", withWill(0))
			b.connect(mqtt.V5, "kept", keep, withWill(0, func(w *mqtt.Will) { w.QoS = 2 }))
			b.connect(mqtt.V5, "delayed", keep, withWill(10))
			b.connect(mqtt.V5, "none", keep)
			end(b)
			watch, _ = b.connect(mqtt.V5, "watch", keep)
			got := map[string]int{}
			take := func(n int) { b.takeWills(watch, n, got) }
			take(3)
			end(b)
			watch, _ = b.connect(mqtt.V5, "watch", keep)
			take(0)
			b.clock.move(11 * time.Second)
			take(1)
			if fmt.Sprint(got) != "map[w/clean:1 w/delayed:1 w/kept:1 w/old:1]" {
				t.Errorf("wills: %v", got)
			}
			// the clients "kept", "delayed", "none" and "watch"
			if n := b.store.CountSessions(); n != 4 {
				t.Errorf("%d sessions are stored", n)
			}
		})
	}
}

// slowWills is a store that delays appending wills until the test releases them.
type slowWills struct {
	store.Store
	got     chan uint64   // receives the WillID of each appended will
	answers chan struct{} // closing it releases the wills
}

// Append implements store.Store.
func (s *slowWills) Append(m *store.Message, done store.Completion, token uint64) {
	if !m.Will {
		s.Store.Append(m, done, token)
		return
	}
	s.got <- m.WillID
	msg := *m
	go func() { <-s.answers; s.Store.Append(&msg, done, token) }()
}

// A shutdown does not wait for a store that is slow to append a will. The will is appended only
// once, even if a sweep lists it too.
func TestWillOfASlowStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := &slowWills{got: make(chan uint64, 9), answers: make(chan struct{})}
		b := newBroker(t, meta, func(b *broker) { b.wrap = func(s store.Store) store.Store { slow.Store = s; return slow } })
		b.connect(mqtt.V5, "c", withWill(0))
		b.m.Disconnect(t.Context(), 0)
		b.open.Wait()
		if err := b.m.Close(t.Context()); err != nil {
			t.Error(err)
		}
		b.m.wills.PublishDue("", nil)
		b.m.stopped.Wait()
		if n := len(slow.got); n != 1 {
			t.Errorf("the store received %d wills, want 1", n)
		}
		close(slow.answers)
		testutil.Eventually(t, "the will is published", func() bool {
			left, _, err := b.store.PendingWills(b.clock.now(), "", 1)
			return err == nil && len(left) == 0
		})
		if err := b.store.Close(); err != nil {
			t.Error(err)
		}
		b.m = nil
	})
}

// takeWills expects exactly n wills, and counts them by topic in the given map.
func (b *broker) takeWills(watch *client, n int, got map[string]int) {
	b.t.Helper()
	for range n {
		p := &mqtt.Publish{}
		watch.next(mqtt.PUBLISH, p)
		got[string(p.Topic)]++
		watch.acceptAny(p)
	}
	b.ticks(2)
	watch.nothing()
}

// A client that reconnects within Options.WillGrace after a restart has its will canceled, with or
// without a clean start. The other wills are published once both the grace period and their delay
// have passed.
func TestWillGrace(t *testing.T) {
	for name, end := range ends {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta, func(b *broker) { b.grace = 10 * time.Second })
			watch := b.watch()
			watch.gone()
			clean := func(p *mqtt.Connect) { p.CleanStart = true }
			b.connect(mqtt.V5, "clean", withWill(0))
			b.connect(mqtt.V311, "old", withWill(0))
			b.connect(mqtt.V5, "kept", keep, withWill(5, func(w *mqtt.Will) { w.QoS = 2 }))
			b.connect(mqtt.V5, "delayed", keep, withWill(60))
			cl, _ := b.connect(mqtt.V5, "left", keep, withWill(0))
			cl.packet(&mqtt.Disconnect{})
			cl.gone()
			b.connect(mqtt.V5, "back", keep, withWill(0))
			b.connect(mqtt.V5, "back-fresh", keep, withWill(60))
			b.connect(mqtt.V311, "back-clean", withWill(0))
			end(b)
			b.clock.move(9 * time.Second)
			watch, _ = b.connect(mqtt.V5, "watch", keep)
			got := map[string]int{}
			b.takeWills(watch, 0, got)
			if _, ack := b.connect(mqtt.V5, "back", keep); !ack.SessionPresent {
				t.Error("the session did not survive the restart")
			}
			b.connect(mqtt.V5, "back-fresh", keep, clean)
			b.connect(mqtt.V311, "back-clean")
			b.takeWills(watch, 0, got)
			b.clock.move(2 * time.Second)
			b.takeWills(watch, 3, got)
			b.clock.move(50 * time.Second)
			b.takeWills(watch, 1, got)
			b.clock.move(time.Hour)
			b.takeWills(watch, 0, got)
			if fmt.Sprint(got) != "map[w/clean:1 w/delayed:1 w/kept:1 w/old:1]" {
				t.Errorf("wills: %v", got)
			}
		})
	}
}

// The grace period starts at startup, no matter how long the broker was down.
func TestWillGraceAfterALongStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, func(b *broker) { b.grace = 10 * time.Second })
		watch := b.watch()
		watch.gone()
		for _, id := range []string{"back", "away"} {
			b.connect(mqtt.V5, id, withWill(0))
		}
		b.stop()
		b.clock.move(time.Hour / 2)
		b.start()
		watch, _ = b.connect(mqtt.V5, "watch", keep)
		b.connect(mqtt.V5, "back")
		got := map[string]int{}
		b.takeWills(watch, 0, got)
		b.clock.move(11 * time.Second)
		b.takeWills(watch, 1, got)
		if got["w/away"] != 1 {
			t.Errorf("wills: %v", got)
		}
	})
}

// While wills are disabled (enableMetaModule=false), a stored will is discarded when its client
// reconnects or its session expires. The remaining wills are published once the feature is enabled
// again.
func TestWillsAreTurnedOffAndOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		watch := b.watch()
		watch.gone()
		for _, id := range []string{"resumes", "starts clean", "ends", "stays offline"} {
			cl, _ := b.connect(mqtt.V5, id, keep, withWill(10), func(p *mqtt.Connect) {
				if id == "ends" {
					p.SessionExpiry = 60
				}
			})
			cl.gone()
		}
		b.caps = Capabilities{}
		b.restart()
		b.clock.move(2 * time.Minute)
		b.connect(mqtt.V5, "resumes", keep)
		b.connect(mqtt.V5, "starts clean")
		testutil.Eventually(t, "the session ends", func() bool { s, err := b.store.Load("ends"); return err == nil && s == nil })
		b.caps = Capabilities{Will: true}
		b.restart()
		watch, _ = b.connect(mqtt.V5, "watch", keep)
		got := map[string]int{}
		b.takeWills(watch, 1, got)
		if got["w/stays offline"] != 1 {
			t.Errorf("wills: %v", got)
		}
	})
}

// A takeover that resumes the session cancels a delayed will. The will is published if it has no
// delay or the new connection starts clean.
func TestWillTakeover(t *testing.T) {
	for _, c := range []struct {
		delay uint32
		clean bool
		want  bool
	}{{10, false, false}, {10, true, true}, {0, false, true}, {0, true, true}} {
		testutil.Simulate(t, fmt.Sprint(c), func(t *testing.T) {
			b := newBroker(t, meta)
			watch := b.watch()
			cl, _ := b.connect(mqtt.V5, "c", keep, withWill(c.delay))
			b.connect(mqtt.V5, "c", keep, func(p *mqtt.Connect) { p.CleanStart = c.clean })
			cl.wantDisconnect(mqtt.SessionTakenOver)
			if c.want {
				watch.accept(watch.wantPublish("w/c", "gone", 1))
			}
			watch.nothing()
			b.clock.move(time.Minute)
			b.ticks(2)
			watch.nothing()
		})
	}
}

// A discarded will is not published by a later connection without a will, or by a refused CONNECT.
func TestDiscardedWillIsNotPublished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		watch := b.watch()
		cl, _ := b.connect(mqtt.V5, "c", keep, withWill(0))
		cl.packet(&mqtt.Disconnect{})
		cl.gone()
		cl, _ = b.connect(mqtt.V5, "c", keep)
		cl.gone()
		cl, _ = b.connect(mqtt.V5, "c", keep, withWill(100))
		cl.gone()
		if _, ack := b.tryConnect(mqtt.V5, "c", func(p *mqtt.Connect) { p.HasAuthMethod = true }); ack.Code != mqtt.BadAuthMethod {
			t.Fatalf("CONNACK %v", ack.Code)
		}
		cl, _ = b.connect(mqtt.V5, "c", keep)
		cl.gone()
		b.clock.move(time.Hour)
		b.ticks(2)
		watch.nothing()
	})
}

// A will can be retained and have properties. Its expiry interval starts when it is published.
func TestWillMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		watch := b.watch()
		props := mqtt.Properties{ContentType: []byte("text/x"), User: []mqtt.UserProperty{{Key: []byte("k"), Value: []byte("v")}}}
		cl, _ := b.connect(mqtt.V5, "c", withWill(0, func(w *mqtt.Will) {
			w.Retain = true
			w.HasMessageExpiry, w.MessageExpiry = true, 100
			w.Forward = props.Append(nil)
		}))
		b.clock.move(time.Hour)
		cl.gone()
		watch.accept(watch.wantPublish("w/c", "gone", 1))
		b.clock.move(40 * time.Second)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("w/c", 1)
		p := sub.wantRetained("w/c", "gone", 1)
		if p.MessageExpiry != 60 || string(p.ContentType) != "text/x" || fmt.Sprint(p.User) != fmt.Sprint(props.User) {
			t.Errorf("%+v", p)
		}
	})
}

// A will cannot use a reserved topic.
func TestWillReserved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		for v, want := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V5: mqtt.TopicNameInvalid, mqtt.V311: mqtt.NotAuthorized} {
			for _, name := range []string{"$SYS/x", "$share/g/x"} {
				if _, ack := b.tryConnect(v, "c", withWill(0, func(w *mqtt.Will) { w.Topic = []byte(name) })); ack.Code != want {
					t.Errorf("%s: %v", name, ack.Code)
				}
			}
		}
	})
}

// The will of a CONNECT is never published if the store rejects the CONNECT or the connection ends
// before CONNACK.
func TestWillOfRefusedConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, with := hooked()
		b := newBroker(t, meta, with)
		watch := b.watch()
		h.set(func(c *store.Change) error {
			if c.Client == "c" && c.Kind == store.Connect {
				return store.ErrFull
			}
			return nil
		})
		cl, ack := b.tryConnect(mqtt.V5, "c", withWill(0))
		if ack.Code != mqtt.QuotaExceeded {
			t.Fatalf("CONNACK %v", ack.Code)
		}
		cl.gone()
		h.set(nil)

		p := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte("c"), ReceiveMaximum: 100}
		withWill(0)(p)
		b.endBeforeConnack(h, p)
		watch.nothing()
		b.crash()
		watch, _ = b.connect(mqtt.V5, "watch", keep)
		b.ticks(2)
		watch.nothing()
	})
}
