package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// rulesOf parses lines as an ACL file, and adds the user "all" with full access.
func rulesOf(t testing.TB, lines ...string) *acl.Rules {
	t.Helper()
	r, err := acl.Parse("acl", []byte(strings.Join(lines, "\n")+"\nuser all\ntopic #\n"))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func ruled(r *acl.Rules) func(*broker) { return func(b *broker) { b.rules = r } }

// wantTopics expects exactly one message for each of the given topics, in any order, and
// acknowledges them.
func (cl *client) wantTopics(want ...string) {
	cl.t.Helper()
	want = slices.Clone(want)
	var got []string
	for wait := testutil.Timeout; ; {
		if len(got) >= len(want) {
			wait = quiet
		}
		select {
		case r := <-cl.got:
			switch r.h.Type {
			case mqtt.PUBLISH:
				p := &mqtt.Publish{}
				if err := p.Decode(cl.version, r.h.Flags, r.body); err != nil {
					cl.t.Fatal(err)
				}
				got = append(got, string(p.Topic))
				if p.QoS > 0 {
					cl.ack([]mqtt.Type{mqtt.PUBACK, mqtt.PUBREC}[p.QoS-1], p.PacketID)
				}
			case mqtt.PUBREL:
				a := &mqtt.Ack{Type: mqtt.PUBREL}
				if err := a.Decode(cl.version, r.h.Flags, r.body); err != nil {
					cl.t.Fatal(err)
				}
				cl.ack(mqtt.PUBCOMP, a.PacketID)
			default:
				cl.t.Fatalf("%v came", r.h.Type)
			}
		case <-time.After(wait):
			slices.Sort(got)
			slices.Sort(want)
			if !slices.Equal(got, want) {
				cl.t.Fatalf("got %q, want %q", got, want)
			}
			return
		}
	}
}

// deliveryPath is one way in which messages reach a client. Its send function causes messages on
// two topics to be delivered. That function runs the change callback after the setup and before the
// delivery.
type deliveryPath struct {
	name   string
	topics [2]string
	send   func(b *broker, topics [2]string, change func()) *client
}

func deliveryPaths() []deliveryPath {
	plain := [2]string{"x/1", "ok/1"}
	publish := func(b *broker, topics [2]string, qos byte, change ...func(*mqtt.Publish)) {
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		for _, name := range topics {
			pub.send(name, "m", qos, change...)
		}
	}
	subscriber := func(b *broker, v mqtt.Version, filter string, qos byte) *client {
		cl, _ := b.connect(v, "me", as("me"), keep)
		cl.subscribe(filter, qos)
		return cl
	}
	again := func(b *broker) *client {
		cl, _ := b.connect(mqtt.V5, "me", as("me"), keep)
		return cl
	}
	all := []deliveryPath{
		{"catch-up after the connection was full", plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "+/1", 1)
			cl.full.Store(true)
			change()
			publish(b, topics, 1)
			cl.full.Store(false)
			cl.c.Drained()
			return cl
		}},
		{"catch-up after being offline", plain, func(b *broker, topics [2]string, change func()) *client {
			subscriber(b, mqtt.V5, "+/1", 1).gone()
			publish(b, topics, 1)
			change()
			return again(b)
		}},
		{"retained", plain, func(b *broker, topics [2]string, change func()) *client {
			publish(b, topics, 1, retain)
			change()
			return subscriber(b, mqtt.V5, "+/1", 1)
		}},
		{"late retained", plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "+/1", 1)
			at := cl.c.subscription("+/1").Start[0]
			at.Offset--
			change()
			for _, name := range topics {
				b.m.sendLateRetained(&store.Record{Position: at, Topic: name, Payload: []byte("m"), Retain: true})
			}
			return cl
		}},
		{"wills", plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "+/1", 1)
			change()
			for _, name := range topics {
				dying, _ := b.connect(mqtt.V5, "dying", as("all"), withWill(0, func(w *mqtt.Will) { w.Topic = []byte(name) }))
				dying.gone()
			}
			return cl
		}},
		{"p2p", [2]string{"x/p2p/me", "ok/p2p/me/1"}, func(b *broker, topics [2]string, change func()) *client {
			cl := again(b)
			change()
			publish(b, topics, 1)
			return cl
		}},
		{
			"p2p, catch-up after being offline",
			[2]string{"x/p2p/me", "ok/p2p/me/1"},
			func(b *broker, topics [2]string, change func()) *client {
				again(b).gone()
				publish(b, topics, 1)
				change()
				return again(b)
			},
		},
		{"status", [2]string{"$SYS/x/1", "$SYS/ok/1"}, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "$SYS/+/1", 0)
			change()
			b.m.SetStatus(map[string]string{topics[0]: "1", topics[1]: "1"})
			return cl
		}},
		{"status, retained", [2]string{"$SYS/x/1", "$SYS/ok/1"}, func(b *broker, topics [2]string, change func()) *client {
			b.m.SetStatus(map[string]string{topics[0]: "1", topics[1]: "1"})
			change()
			return subscriber(b, mqtt.V5, "$SYS/+/1", 0)
		}},
	}
	for qos := range byte(3) {
		all = append(all, deliveryPath{fmt.Sprintf("live, QoS %d", qos), plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V311, "+/1", qos)
			change()
			publish(b, topics, qos)
			return cl
		}}, deliveryPath{fmt.Sprintf("shared subscription, QoS %d", qos), plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "$share/g/+/1", qos)
			change()
			publish(b, topics, qos)
			return cl
		}})
	}
	for qos := byte(1); qos < 3; qos++ {
		all = append(all, deliveryPath{
			fmt.Sprintf("resent after a reconnect, QoS %d", qos), plain,
			func(b *broker, topics [2]string, change func()) *client {
				cl := subscriber(b, mqtt.V5, "+/1", qos)
				publish(b, topics, qos)
				for range topics {
					cl.packetOf(mqtt.PUBLISH)
				}
				change()
				return again(b)
			},
		})
	}
	return all
}

// On every delivery path, a client receives a message only if it may read the topic. A revocation
// also applies to a connected client.
func TestDeliveriesNeedPermission(t *testing.T) {
	both := []string{"user me", "topic read ok/#", "topic read $SYS/ok/#"}
	denied := rulesOf(t, both...)
	allowed := rulesOf(t, append(both, "topic read x/#", "topic read $SYS/x/#")...)
	for _, w := range deliveryPaths() {
		for _, c := range []struct {
			name          string
			before, after *acl.Rules
			want          bool
		}{
			{"allowed", allowed, allowed, true},
			{"denied", denied, denied, false},
			{"withdrawn", allowed, denied, false},
			{"no rules", nil, nil, true},
		} {
			if c.before == denied && strings.HasPrefix(w.name, "resent") {
				continue // there would be no first delivery to repeat
			}
			testutil.Simulate(t, w.name+", "+c.name, func(t *testing.T) {
				b := newBroker(t, meta, withP2P, ruled(c.before))
				cl := w.send(b, w.topics, func() { b.m.SetRules(c.after) })
				if c.want {
					cl.wantTopics(w.topics[:]...)
				} else {
					cl.wantTopics(w.topics[1])
				}
			})
		}
	}
}

// A held QoS 2 message is dropped if the client loses permission to read it. The other held
// messages are still delivered.
func TestPermissionRevokedWhileHeld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ok := []string{"user me", "topic read ok/#"}
		b := newBroker(t, ruled(rulesOf(t, append(ok, "topic read x/#")...)))
		cl, _ := b.connect(mqtt.V311, "me", as("me"), keep)
		cl.subscribe("+/1", 2)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		var first []*mqtt.Publish
		for range mqtt3Window {
			pub.send("ok/1", "first", 2)
			first = append(first, cl.wantPublish("ok/1", "first", 2))
		}
		pub.send("x/1", "held", 2)
		pub.send("ok/1", "held", 2)
		testutil.WhenIdle(t, "two messages are held", func() bool {
			cl.c.mu.Lock()
			defer cl.c.mu.Unlock()
			return len(cl.c.out.qos2.state.get().mqtt3.held) == 2
		})
		b.m.SetRules(rulesOf(t, ok...))
		for _, p := range first {
			cl.ack(mqtt.PUBREC, p.PacketID)
		}
		cl.wantTopics("ok/1")
	})
}

// A shared subscription dispatches each message to a member that may read it. A message that no
// member may read does not block the others.
func TestSharedRespectsPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "user one", "topic read a/#", "user two", "topic read b/#")))
		one, _ := b.connect(mqtt.V5, "one", as("one"))
		two, _ := b.connect(mqtt.V5, "two", as("two"))
		one.subscribe("$share/g/+/+", 1)
		two.subscribe("$share/g/+/+", 1)
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		for _, name := range []string{"a/1", "a/2", "c/1", "b/1", "a/3", "b/2"} {
			pub.send(name, "m", 1)
		}
		one.wantTopics("a/1", "a/2", "a/3")
		two.wantTopics("b/1", "b/2")

		// a message that only this member may read waits until the member leaves, and may block
		// later messages
		one.full.Store(true)
		pub.send("a/4", "m", 1)
		pub.send("b/3", "m", 1)
		one.gone()
		two.wantTopics("b/3")
	})
}

// A publish without permission is dropped. An MQTT 5 client gets an error code. An MQTT 3 client
// gets a normal acknowledgment, or is disconnected if CloseDenied is set.
func TestPublishNeedsPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules := rulesOf(t, "user me", "topic write ok")
		for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
			for _, kept := range []func(*mqtt.Connect){keep, func(*mqtt.Connect) {}} {
				log := &testutil.LogBuffer{}
				b := newBroker(t, ruled(rules), logTo(log))
				watch, _ := b.connect(mqtt.V5, "watch", as("all"))
				watch.subscribe("#", 2)
				me, _ := b.connect(v, "me", as("me"), kept)
				log.Take()
				me.publish("no", "0", 0, 0)
				wantLine(t, log, `msg="publish refused" reason="the client may not publish to this topic" client=me user=me`,
					"topic=no", `rule="no matching rule"`)
				code := mqtt.Success
				if v == mqtt.V5 {
					code = mqtt.NotAuthorized
				}
				me.publish("no", "1", 1, 1)
				me.wantAck(mqtt.PUBACK, 1, code)
				me.publish("no", "2", 2, 2)
				me.wantAck(mqtt.PUBREC, 2, code)
				if v == mqtt.V311 {
					me.publish("no", "2", 2, 2, func(p *mqtt.Publish) { p.Dup = true })
					me.wantAck(mqtt.PUBREC, 2, code)
					me.ack(mqtt.PUBREL, 2)
					me.wantAck(mqtt.PUBCOMP, 2, mqtt.Success)
				}
				for qos := range byte(3) {
					me.send("ok", fmt.Sprint(qos), qos)
					watch.accept(watch.wantPublish("ok", fmt.Sprint(qos), qos))
				}
				watch.nothing()
				b.m.SetRules(rulesOf(t, "user me", "topic deny ok", "topic no"))
				me.send("no", "now", 1)
				watch.accept(watch.wantPublish("no", "now", 1))
				me.publish("ok", "now", 1, 1)
				me.wantAck(mqtt.PUBACK, 1, code)
				watch.nothing()
				if n := b.m.stats.Rejected[RejectedDenied].Load(); n < 4 {
					t.Errorf("%d publishes were counted as denied, want at least 4", n)
				}
			}
		}
		b := newBroker(t, ruled(rules), func(b *broker) { b.closeDenied = true })
		me, _ := b.connect(mqtt.V311, "me", as("me"))
		me.publish("no", "x", 1, 1)
		me.wantClosed()
	})
}

// The duplicate of a stored QoS 2 message is acknowledged as successful, even if the publisher has
// lost permission in the meantime.
func TestDuplicatePublishAfterRevocation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "user me", "topic a")))
		me, _ := b.connect(mqtt.V5, "me", as("me"))
		me.publish("a", "x", 2, 1)
		me.wantAck(mqtt.PUBREC, 1, mqtt.Success)
		b.m.SetRules(rulesOf(t))
		me.publish("a", "x", 2, 1, func(p *mqtt.Publish) { p.Dup = true })
		me.wantAck(mqtt.PUBREC, 1, mqtt.Success)
		me.ack(mqtt.PUBREL, 1)
		me.wantAck(mqtt.PUBCOMP, 1, mqtt.Success)
	})
}

// A subscription is refused if the client may not read any matching topic. If it may read all of
// them, deliveries are not checked individually.
func TestSubscribeNeedsPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		b := newBroker(t, logTo(log), ruled(rulesOf(t, "user me", "topic read a/#", "topic deny a/secret/#", "topic write w")))
		for v, refused := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V311: mqtt.UnspecifiedError, mqtt.V5: mqtt.NotAuthorized} {
			me, _ := b.connect(v, fmt.Sprint("me", v), as("me"))
			log.Take()
			for filter, want := range map[string]mqtt.ReasonCode{
				"a/b/#": 1, "#": 1, "w": refused, "b/#": refused, "a/secret/+": refused, "$share/g/b": refused, "$share/g/a/b": 1,
			} {
				if code := me.subscribe(filter, 1); code != want {
					t.Errorf("%v, %s: %v, want %v", v, filter, code, want)
				}
			}
			wantLine(t, log, `msg="subscription refused" reason="the client may not read any topic that matches this filter"`,
				"user=me", "filter=a/secret/+", "rule=acl:3")
			for filter, complete := range map[string]bool{"a/b/#": true, "#": false, "$share/g/a/b": true} {
				if s := me.c.subscription(filter); (s.Only == nil) != complete {
					t.Errorf("%s: per-message check is %v", filter, s.Only != nil)
				}
			}
			me.gone()
		}
	})
}

// A will needs permission both at CONNECT and when it is due, whether the rules change before or
// after the disconnect.
func TestWillNeedsPermission(t *testing.T) {
	allowed, denied := rulesOf(t, "user me", "topic write w/#"), rulesOf(t, "user me", "topic read w/#")
	for v, code := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V311: mqtt.NotAuthorized, mqtt.V5: mqtt.NotAuthorized} {
		testutil.Simulate(t, fmt.Sprint("CONNECT, version ", v), func(t *testing.T) {
			b := newBroker(t, meta, ruled(denied))
			old, _ := b.connect(v, "me", as("me"))
			if _, ack := b.tryConnect(v, "me", as("me"), withWill(0)); ack.Code != code {
				t.Errorf("%v: CONNACK %v", v, ack.Code)
			}
			old.bytes([]byte{0xC0, 0}) // the refused CONNECT did not take over the connection
			old.next(mqtt.PINGRESP, &pingreq{})
		})
	}
	for _, delay := range []uint32{0, 10} {
		for qos := range byte(2) {
			for _, after := range []*acl.Rules{allowed, denied, nil} {
				testutil.Simulate(t, fmt.Sprintf("delay %d, QoS %d, denied %v", delay, qos, after == denied), func(t *testing.T) {
					b := newBroker(t, meta, ruled(allowed))
					watch, _ := b.connect(mqtt.V5, "watch", as("all"))
					watch.subscribe("w/#", 1)
					me, _ := b.connect(mqtt.V5, "me", as("me"), keep, withWill(delay, func(w *mqtt.Will) { w.QoS = qos }))
					if delay == 0 {
						b.m.SetRules(after)
						me.gone()
					} else {
						me.gone()
						b.m.SetRules(after)
						b.clock.move(time.Duration(delay+1) * time.Second)
					}
					if after != denied {
						watch.wantTopics("w/me")
						return
					}
					testutil.Eventually(t, "the will is discarded", func() bool {
						s, err := b.store.Load("me")
						return err == nil && s != nil && (s.Will == nil || s.WillAt == 0)
					})
					watch.nothing()
				})
			}
		}
	}
}

// withOwnRules accepts every client, and attaches these rules to its identity.
type withOwnRules []acl.Entry

func (e withOwnRules) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Principal: r.Username, Rules: e}, auth.Allowed
}

// Rules that come with the credentials apply with or without an ACL file, survive a change of the
// file, and still authorize the will when it is due.
func TestRulesFromCredentials(t *testing.T) {
	for name, rules := range map[string]*acl.Rules{"no file": nil, "file": rulesOf(t, "user me", "topic deny w/#")} {
		testutil.Simulate(t, name, func(t *testing.T) {
			b := newBroker(t, meta, ruled(rules))
			watch, _ := b.connect(mqtt.V5, "watch", as("all"))
			watch.subscribe("#", 1)
			b.m.opts.Auth = withOwnRules{{Allow: true, Actions: acl.Publish, Filter: "w/%c", Source: "token"}}
			me, _ := b.connect(mqtt.V5, "me", as("me"), keep, withWill(10))
			b.m.SetRules(rulesOf(t, "user me", "topic deny w/#"))
			me.send("w/me", "m", 1)
			me.publish("w/you", "m", 1, 1)
			me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
			watch.wantTopics("w/me")
			me.gone()
			b.clock.move(11 * time.Second)
			watch.wantTopics("w/me")
		})
	}
}

// In a cluster, the node that publishes a will checks its permission.
func TestWillNeedsPermissionInACluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, delay := range []uint32{0, 1} {
			all := newCluster(t, 2)
			setRules := func(lines ...string) {
				for _, p := range all.nodes {
					p.m.SetRules(rulesOf(t, lines...))
				}
			}
			setRules("user me", "topic write w/#")
			watch, _ := all.nodes[1].connect(mqtt.V5, "watch", as("all"))
			watch.subscribe("w/#", 1)
			for _, id := range []string{"first", "second"} {
				me, _ := all.nodes[0].connect(mqtt.V5, id, as("me"), keep, withWill(delay))
				if id == "second" {
					setRules("user me")
				}
				me.gone()
				if id == "first" {
					watch.wantTopics("w/first")
				}
			}
			testutil.Eventually(t, "no will is pending", func() bool {
				list, _, err := all.nodes[1].PendingWills(time.Now().Add(time.Hour), "", 10)
				return err == nil && len(list) == 0
			})
			watch.nothing()
		}
	})
}

// Rules that change while a client is connecting apply to that client.
func TestRulesChangeDuringConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "user me", "topic a")))
		b.m.opts.Auth = granting{early: func() { go b.m.SetRules(rulesOf(t)) }}
		me, _ := b.connect(mqtt.V5, "me", as("me"))
		testutil.Eventually(t, "the client is denied", func() bool { return !me.c.authz.perms.Load().MayPublish("a").Allowed })
	})
}

var _ store.Store = (*process)(nil)
