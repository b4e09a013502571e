package session

import (
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/session/limit"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func retainedBirth(p *mqtt.Publish) { p.Retain = true }

// After a takeover, a subscriber receives the old connection's will before the new connection's
// first message, for every combination of QoS. The new message is the one that stays retained.
func TestWillComesBeforeBirth(t *testing.T) {
	for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
		for i := range byte(18) {
			willQoS, birthQoS, session := i%3, i/3%3, []func(*mqtt.Connect){keep, func(*mqtt.Connect) {}}[i/9]
			name := fmt.Sprintf("version %d, will QoS %d, birth QoS %d, clean %v", v, willQoS, birthQoS, i >= 9)
			testutil.Simulate(t, name, func(t *testing.T) {
				b := newBroker(t, meta)
				watch := b.watch()
				will := withWill(0, func(w *mqtt.Will) { w.QoS, w.Retain = willQoS, true })
				b.connect(v, "c", session, will)
				for range 5 {
					cl, _ := b.connect(v, "c", session, will)
					cl.send("w/c", "here", birthQoS, retainedBirth)
					first, second := watch.wantPublish("w/c", "gone", willQoS), watch.wantPublish("w/c", "here", birthQoS)
					watch.accept(first)
					watch.accept(second)
				}
				late, _ := b.connect(mqtt.V5, "late")
				late.subscribe("w/c", 0)
				late.wantPublish("w/c", "here", 0)
			})
		}
	}
}

// A CONNECT publishes a will that is due, instead of leaving it to the sweep.
func TestWillThatIsDueComesBeforeBirth(t *testing.T) {
	for name, goOffline := range map[string]func(*broker, *client){
		"after the delay":                    func(b *broker, cl *client) { cl.gone(); b.clock.move(11 * time.Second) },
		"after a crash with no grace period": func(b *broker, _ *client) { b.crash(); b.clock.move(11 * time.Second) },
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta, func(b *broker) { b.noGrace, b.limits.ProgressInterval = true, time.Hour })
			b.watch().gone()
			cl, _ := b.connect(mqtt.V5, "c", keep, withWill(10))
			goOffline(b, cl)
			cl, _ = b.connect(mqtt.V5, "c", keep, withWill(10))
			cl.send("w/c", "here", 1)
			watch, _ := b.connect(mqtt.V5, "watch", keep)
			watch.wantPublish("w/c", "gone", 1)
			watch.wantPublish("w/c", "here", 1)
		})
	}
}

// willRefuser is a store that refuses wills while refusing is set.
type willRefuser struct {
	store.Store
	refusing  atomic.Bool
	withdraws bool // it still accepts the withdrawal of a will
}

func (s *willRefuser) Append(m *store.Message, done store.Completion, token uint64) {
	if m.Will && s.refusing.Load() && (!m.Withdrawn || !s.withdraws) {
		done.Appended(token, store.Position{}, store.ErrFull)
		return
	}
	s.Store.Append(m, done, token)
}

// If the previous connection's will cannot be stored, the new CONNECT is refused, and the will in
// that CONNECT is not published.
func TestConnectIsRefusedWhileTheWillCannotBeStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(willRefuser)
		b := newBroker(t, meta, func(b *broker) { b.wrap = func(inner store.Store) store.Store { s.Store = inner; return s } })
		watch := b.watch()
		b.connect(mqtt.V5, "c", keep, withWill(0))
		s.refusing.Store(true)
		refused, ack := b.tryConnect(mqtt.V5, "c", keep, withWill(0, func(w *mqtt.Will) { w.Payload = []byte("refused") }))
		if ack.Code != mqtt.ServerUnavailable {
			t.Fatalf("CONNACK has %v", ack.Code)
		}
		refused.gone()
		s.refusing.Store(false)
		watch.accept(watch.wantPublish("w/c", "gone", 1))
		b.ticks(2)
		watch.nothing()
	})
}

// slowConnects is a store whose Connect calls a function before it returns.
type slowConnects struct {
	store.Store
	during func()
}

func (s *slowConnects) Connect(c *store.Change) (*store.Session, error) {
	old, err := s.Store.Connect(c)
	if s.during != nil {
		s.during()
	}
	return old, err
}

// A CONNECT that times out is either refused and leaves no will, or ends like a lost connection.
// The latter happens if it has canceled a delayed will, so that the device is still reported as
// gone.
func TestWillOfAConnectThatTimesOut(t *testing.T) {
	for _, delay := range []uint32{0, 10} {
		testutil.Simulate(t, fmt.Sprint("delay ", delay), func(t *testing.T) {
			s := new(slowConnects)
			b := newBroker(t, meta, func(b *broker) { b.wrap = func(inner store.Store) store.Store { s.Store = inner; return s } })
			watch := b.watch()
			first, _ := b.connect(mqtt.V5, "c", keep, withWill(delay))
			first.gone()
			if delay == 0 {
				watch.accept(watch.wantPublish("w/c", "gone", 1))
			}
			cl, p := b.dial(mqtt.V5), &mqtt.Connect{Version: mqtt.V5, ClientID: []byte("c"), ReceiveMaximum: 65535}
			keep(p)
			withWill(0, func(w *mqtt.Will) { w.Payload = []byte("second") })(p)
			s.during = func() { cl.c.ConnectExpired() }
			cl.packet(p)
			cl.nothing()
			cl.wantClosed()
			cl.gone()
			if delay > 0 {
				watch.accept(watch.wantPublish("w/c", "second", 1))
			}
			b.clock.move(11 * time.Second)
			b.ticks(2)
			watch.nothing()
		})
	}
}

// A full disk does not lock a client out. Its previous will is dropped instead, and counted.
func TestWillGivesWayOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &willRefuser{withdraws: true}
		b := newBroker(t, meta, func(b *broker) { b.wrap = func(inner store.Store) store.Store { s.Store = inner; return s } })
		watch := b.watch()
		b.connect(mqtt.V5, "c", keep, withWill(0))
		s.refusing.Store(true)
		b.connect(mqtt.V5, "c", keep)
		b.awaitDropped(drop.NoSpace, 1)
		s.refusing.Store(false)
		b.ticks(2)
		watch.nothing()
	})
}

// A refused CONNECT does not affect the client's existing connection.
func TestRefusedConnectTakesNothingOver(t *testing.T) {
	for name, c := range map[string]struct {
		limits  Limits
		prepare func(*broker) *client
	}{
		"maxSessions": {Limits{Sessions: 1}, func(b *broker) *client {
			b.connect(mqtt.V5, "other", keep)
			return b.dial(mqtt.V5)
		}},
		"maxConnPerAddress": {Limits{Address: limit.Quota{Connections: 1}}, func(b *broker) *client {
			other, cl := b.dial(mqtt.V5), b.dial(mqtt.V5)
			other.c.peer.Addr = netip.MustParseAddrPort("10.0.0.1:1")
			cl.c.peer.Addr = other.c.peer.Addr
			other.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("other"), ReceiveMaximum: 1})
			return cl
		}},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, func(b *broker) { b.limits = c.limits })
			old, _ := b.connect(mqtt.V5, "c")
			cl := c.prepare(b)
			cl.packet(&mqtt.Connect{Version: mqtt.V5, ClientID: []byte("c"), SessionExpiry: 60, ReceiveMaximum: 1})
			if ack := cl.connack(); ack.Code != mqtt.QuotaExceeded {
				t.Fatalf("CONNACK has %v", ack.Code)
			}
			old.send("t", "still connected", 1)
		})
	}
}

// connectInBackground sends a CONNECT with a will. The connection's start time is backdated, so
// that closing the socket counts as the client giving up. See slowConnect.
func (b *broker) connectInBackground(id string) *client {
	cl := b.dial(mqtt.V5)
	cl.c.opened -= (2 * slowConnect).Milliseconds()
	p := &mqtt.Connect{Version: mqtt.V5, ClientID: []byte(id), ReceiveMaximum: 1}
	keep(p)
	withWill(0)(p)
	b.open.Go(func() { cl.packet(p) })
	return cl
}

func (cl *client) wantConnack(code mqtt.ReasonCode) {
	cl.t.Helper()
	var ack mqtt.Connack
	cl.next(mqtt.CONNACK, &ack)
	if ack.Code != code {
		cl.t.Fatalf("CONNACK has %v, want %v", ack.Code, code)
	}
}

func (cl *client) wantNoConnack() {
	cl.t.Helper()
	cl.wantClosed()
	cl.nothing()
}

// While the store is slow, CONNECTs wait in a bounded queue and the rest are closed. A client that
// disconnects while waiting gets neither a session nor a will. Clean sessions are not delayed.
func TestAdmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		h, with := hooked()
		b := newBroker(t, meta, with, func(b *broker) { b.limits.PendingConnects = 1 })
		watch := b.watch()
		came, release := h.hold(t, store.Connect, "slow")
		slow := b.connectInBackground("slow")
		wait(t, "the first CONNECT", came)
		var waiting []*client
		for i := range waitingPerSlot {
			waiting = append(waiting, b.connectInBackground(fmt.Sprint("waiting", i)))
		}
		testutil.WhenIdle(t, "the admission queue is full", func() bool { return b.m.admission.Full() })
		b.connectInBackground("too many").wantNoConnack()
		b.connect(mqtt.V5, "clean")

		slow.left.Store(true)
		waiting[0].left.Store(true)
		release()
		for _, cl := range []*client{slow, waiting[0]} {
			cl.wantNoConnack()
			cl.gone()
		}
		for _, cl := range waiting[1:] {
			cl.wantConnack(mqtt.Success)
		}
		if s, err := b.store.Load("waiting0"); s != nil || err != nil {
			t.Errorf("a client that gave up has the session %+v, %v", s, err)
		}
		b.ticks(2)
		watch.nothing()
	})
}
