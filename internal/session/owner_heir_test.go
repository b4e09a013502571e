package session

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// leaveBacklog leaves an offline session with one pending message for each topic.
func (b *broker) leaveBacklog(id, user string, topics ...string) {
	b.t.Helper()
	cl, _ := b.connect(mqtt.V5, id, as(user), keep)
	for _, name := range topics {
		cl.subscribe(name, 1)
	}
	cl.gone()
	app, _ := b.connect(mqtt.V5, "app", as("app"))
	for _, name := range topics {
		app.send(name, "waiting", 1)
	}
	app.gone()
}

func TestWhoInherits(t *testing.T) {
	rules := []string{
		"topic read #", "pattern read own/#", "user app", "topic readwrite #", "user fleet", "topic read #",
	}
	for _, tt := range []struct {
		name, id, former, user string
		binding                auth.Binding
		want                   mqtt.ReasonCode
		topics                 []string // what the client gets
	}{
		{name: "anybody from an anonymous client", id: "x", user: "pump", topics: []string{"own/1"}},
		{name: "a name", id: "all", former: "fleet", user: "all", topics: []string{"own/1", "secret"}},
		{name: "a binding", id: "all:1", former: "fleet", user: "all", binding: auth.BindPrefix, topics: []string{"own/1", "secret"}},
		{name: "a name that may not read everything", id: "pump", former: "fleet", user: "pump"},
		{name: "another ID", id: "x", former: "fleet", user: "all", want: mqtt.NotAuthorized},
		{name: "an anonymous client", id: "x", former: "fleet", want: mqtt.NotAuthorized},
	} {
		testutil.Simulate(t, tt.name, func(t *testing.T) {
			b := newBroker(t, ruled(rulesOf(t, rules...)))
			b.isolateIDs("app", "fleet", "all", "pump")
			b.leaveBacklog(tt.id, tt.former, "own/1", "secret")
			b.m.policies.of("tcp").Binding = tt.binding

			cl, ack := b.tryConnect(mqtt.V5, tt.id, as(tt.user), keep)
			if ack.Code != tt.want || ack.SessionPresent != (tt.topics != nil) {
				t.Fatalf("got %v, Session Present %t", ack.Code, ack.SessionPresent)
			}
			cl.wantTopics(tt.topics...)

			sessions := &b.store.Usage().Sessions
			if tt.want == mqtt.Success && (sessions.Held(tt.user) != 1 || sessions.Total() != 1) {
				t.Errorf("the user has %d of %d sessions", sessions.Held(tt.user), sessions.Total())
			}
		})
	}
}

func TestHeirAsksTheAuthorizationServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &fakeAuthorizer{}
		b := newBroker(t, authorizedBy(server))
		b.m.opts.IsolateUsers = true // all users have tokens
		b.leaveBacklog("pump", "fleet", "cmd")

		server.set(func() { server.unavailable = true })
		if _, ack := b.tryConnect(mqtt.V5, "pump", as("pump"), keep); ack.Code != mqtt.ServerUnavailable {
			t.Errorf("without the server: %v", ack.Code)
		}
		server.set(func() { server.unavailable, server.denied = false, []string{"cmd"} })
		b.visit("pump", "pump", mqtt.NotAuthorized, keep)

		server.set(func() { server.denied = nil })
		cl, _ := b.connect(mqtt.V5, "pump", as("pump"), keep)
		cl.wantPublish("cmd", "waiting", 1)
	})
}

// The former user's will is treated as at any reconnect, but under that user's permissions.
func TestHeirReplacesOpenConnection(t *testing.T) {
	clean := func(*mqtt.Connect) {}
	for name, tt := range map[string]struct {
		former, heir func(*mqtt.Connect)
		delay        uint32
		resumes      bool
	}{
		"persistent":          {keep, keep, 0, true},
		"with a delayed will": {keep, keep, 60, true},
		"clean former user":   {clean, keep, 0, false},
		"clean heir":          {keep, clean, 60, false},
	} {
		for _, nodes := range []int{1, 2} {
			testutil.Simulate(t, fmt.Sprint(name, " on ", nodes), func(t *testing.T) {
				c := newCluster(t, nodes)
				first, last := c.nodes[0], c.nodes[nodes-1]
				for _, n := range c.nodes {
					n.m.SetRules(rulesOf(t, "topic read #", "user fleet", "topic write w/#"))
				}
				watch := first.watch()
				former, _ := first.connect(mqtt.V5, "pump", as("fleet"), tt.former, withWill(tt.delay))

				if _, ack := last.tryConnect(mqtt.V5, "pump", as("stranger"), tt.heir); ack.Code != mqtt.NotAuthorized {
					t.Fatalf("a stranger got %v", ack.Code)
				}
				heir, ack := last.connect(mqtt.V5, "pump", as("pump"), tt.heir)
				former.wantDisconnect(mqtt.SessionTakenOver)
				if ack.SessionPresent != tt.resumes {
					t.Errorf("Session Present is %t", ack.SessionPresent)
				}
				if tt.delay == 0 || !tt.resumes {
					watch.accept(watch.wantPublish("w/pump", "gone", 1))
				}

				heir.gone()
				if s, err := last.Load("pump"); err != nil || (s != nil && (s.Will != nil || s.Principal != "pump")) {
					t.Errorf("the session is %+v, %v", s, err)
				}
				watch.nothing()
			})
		}
	}
}

func TestHeirCancelsHeldWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.caps.Will, b.grace = true, time.Minute })
		b.connect(mqtt.V5, "pump", as("fleet"), withWill(0))
		b.crash()
		b.m.opts.IsolateUsers = true // all users have tokens
		watch := b.watch()
		b.visit("pump", "stranger", mqtt.NotAuthorized)
		b.visit("pump", "pump", mqtt.Success)
		b.clock.move(2 * time.Minute)
		watch.nothing()
	})
}

// ConnectedAs implements store.Owners.
func (p *process) ConnectedAs(client string) (principal string, connected bool, err error) {
	return p.log.ConnectedAs(client)
}

func TestHeirReplacesConnectionWithoutSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		former, _ := c.nodes[0].connect(mqtt.V5, "pump", as("fleet"))
		heir, _ := c.nodes[1].connect(mqtt.V5, "pump", as("pump"))
		former.wantDisconnect(mqtt.SessionTakenOver)
		heir.nothing()
		heir.subscribe("t", 1)
	})
}

func TestOtherUserWaitsForDisconnect(t *testing.T) {
	for _, nodes := range []int{1, 2} {
		testutil.Simulate(t, fmt.Sprint(nodes), func(t *testing.T) {
			c := newCluster(t, nodes)
			last := c.nodes[nodes-1]
			last.m.opts.DisconnectLag = time.Second
			former, _ := c.nodes[0].connect(mqtt.V5, "d", as("factory"), keep)
			time.AfterFunc(time.Second/2, former.Close)
			last.connect(mqtt.V5, "d", as("device"))
		})
	}
}

func TestOtherUserWaitsUntilDisconnectIsStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, b := shareStore(t)
		former, _ := b.connect(mqtt.V5, "d", as("factory"), keep)
		s.set(func() {
			s.hold = func(c *store.Change, answer func(error)) bool {
				if c.Kind == store.Detach {
					time.AfterFunc(time.Second, func() { answer(nil) })
				}
				return c.Kind == store.Detach
			}
		})
		former.Close()
		b.connect(mqtt.V5, "d", as("device"))
	})
}

func TestHeirContinuesQoS2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		app, _ := b.connect(mqtt.V5, "app", keep)
		app.subscribe("up", 1)
		former, _ := b.connect(mqtt.V5, "pump", as("fleet"), keep)
		former.subscribe("$share/g/down", 2)
		for id := range uint16(3) {
			former.publish("up", "old", 2, id+1)
			former.wantAck(mqtt.PUBREC, id+1, mqtt.Success)
			app.accept(app.wantPublish("up", "old", 1))
		}
		app.send("down", "command", 2)
		sent := former.wantPublish("down", "command", 2)

		heir, _ := b.connect(mqtt.V5, "pump", as("pump"), keep)
		if p := heir.wantPublish("down", "command", 2); !p.Dup || p.PacketID != sent.PacketID {
			t.Errorf("DUP %t, packet ID %d, want %d", p.Dup, p.PacketID, sent.PacketID)
		}
		heir.accept(sent)

		// The packet IDs stay inherited until the heir has used each of them.
		b.crash()
		app, _ = b.connect(mqtt.V5, "app")
		app.subscribe("up", 1)
		heir, _ = b.connect(mqtt.V5, "pump", as("pump"), keep)
		heir.nothingBut(mqtt.PUBREL)
		heir.publish("up", "old", 2, 1, func(p *mqtt.Publish) { p.Dup = true })
		heir.wantAck(mqtt.PUBREC, 1, mqtt.Success)
		heir.ack(mqtt.PUBREL, 1)
		heir.wantAck(mqtt.PUBCOMP, 1, mqtt.Success)
		heir.publish("up", "new", 2, 2)
		heir.wantAck(mqtt.PUBREC, 2, mqtt.Success)
		app.accept(app.wantPublish("up", "new", 1))

		heir, _ = b.connect(mqtt.V5, "pump", as("pump"), keep)
		heir.nothingBut(mqtt.PUBREL)
		heir.publish("up", "new", 2, 2) // a library that resends without DUP
		heir.wantAck(mqtt.PUBREC, 2, mqtt.Success)
		app.nothing()
		if ids := b.stored("pump").InheritedIDs(); !slices.Equal(ids, []uint16{3}) {
			t.Errorf("the inherited packet IDs are %v", ids)
		}
	})
}

// nothingBut discards the packets of one type that have arrived, and fails the test for any other.
func (cl *client) nothingBut(t mqtt.Type) {
	cl.t.Helper()
	for len(cl.got) > 0 {
		if r := <-cl.got; r.h.Type != t {
			cl.t.Fatalf("got %v % x", r.h.Type, r.body)
		}
	}
}

// Whichever write fails, or is the last one before a power loss, the next CONNECT gets the backlog.
func TestInterruptedInheritance(t *testing.T) {
	for _, kind := range []store.ChangeKind{store.Subscribe, store.Connect, store.Detach} {
		for _, crashes := range []bool{false, true} {
			testutil.Simulate(t, fmt.Sprint(kind, crashes), func(t *testing.T) {
				s, b := shareStore(t)
				b.leaveBacklog("pump", "fleet", "cmd")
				former, _ := b.connect(mqtt.V5, "pump", as("fleet"), keep)
				former.wantPublish("cmd", "waiting", 1)
				former.publish("up", "old", 2, 1)

				disk, hasFailed := b.fs, false
				former.gone()
				s.set(func() {
					s.hold = func(c *store.Change, answer func(error)) bool {
						if c.Kind != kind || hasFailed {
							return false
						}
						hasFailed, disk = true, b.fs.CrashClone(vfs.CrashCloneCfg{})
						go answer(fmt.Errorf("injected by the test: %w", store.ErrUnavailable))
						return true
					}
				})
				heir, ack := b.tryConnect(mqtt.V5, "pump", as("pump"), keep)
				if ack.Code == mqtt.Success {
					t.Fatal("the CONNECT has succeeded")
				}
				heir.gone()
				if crashes {
					b.stop()
					b.fs = disk
					b.start()
				}

				heir, _ = b.connect(mqtt.V5, "pump", as("pump"), keep)
				heir.wantPublish("cmd", "waiting", 1)
				if ids := b.stored("pump").InheritedIDs(); len(ids) != 1 {
					t.Errorf("the inherited packet IDs are %v", ids)
				}
			})
		}
	}
}

func TestNewHolderOfAName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		list := b.isolateIDs("app", "fleet", "lock")
		b.leaveBacklog("old", "lock", "code")
		b.leaveBacklog("free", "lock", "code")
		b.leaveBacklog("lock", "fleet", "cmd")
		b.deleteUser(list, "lock")
		b.enroll(list, "lock")

		b.visit("free", "app", mqtt.Success)
		if b.visit("old", "lock", mqtt.Success, keep) {
			t.Error("the former holder's session was resumed")
		}
		// Neither session is newer than the enrollment, because the clock stands still.
		for _, id := range []string{"old", "lock", "lock"} {
			if !b.visit(id, "lock", mqtt.Success, keep) {
				t.Errorf("the session %q was not resumed", id)
			}
			b.visit(id, "app", mqtt.NotAuthorized)
		}
	})
}

// A fleet may move to certificates with the same names, and then delete its stored users.
func TestDeletedNameWithAnotherLogin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		list := b.isolateIDs("pump")
		b.m.opts.Chains["tls"] = auth.NewChain(auth.Method{Name: auth.LoginCertificate, Authenticator: &auth.Certificate{}})
		b.storeSession("used", "pump")
		b.storeSession("unused", "pump")
		b.visit("unused", "valve", mqtt.NotAuthorized)
		b.deleteUser(list, "pump")

		if !b.visit("used", "pump", mqtt.Success, keep) {
			t.Error("the session was not resumed")
		}
		b.visit("used", "valve", mqtt.NotAuthorized)
		b.visit("unused", "valve", mqtt.Success, keep)
		b.visit("unused", "meter", mqtt.NotAuthorized)
	})
}
