package session

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// rulesOf are those of a file. The user all may do everything.
func rulesOf(t testing.TB, lines ...string) *acl.Rules {
	t.Helper()
	r, err := acl.Parse("acl", []byte(strings.Join(lines, "\n")+"\nuser all\ntopic #\n"))
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func ruled(r *acl.Rules) func(*broker) { return func(b *broker) { b.rules = r } }

// gets fails the test unless messages of these topics come, each once, and no others. It acknowledges them.
func (cl *client) gets(want ...string) {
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

// way is one on which messages come to a client. send has the messages of two topics come, and calls change before they do, but after all that the client does for them.
type way struct {
	name   string
	topics [2]string
	send   func(b *broker, topics [2]string, change func()) *client
}

func ways() []way {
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
	all := []way{
		{"read on after the connection was full", plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "+/1", 1)
			cl.full.Store(true)
			change()
			publish(b, topics, 1)
			cl.full.Store(false)
			cl.c.Drained()
			return cl
		}},
		{"missed while away", plain, func(b *broker, topics [2]string, change func()) *client {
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
		{"retained, and known late", plain, func(b *broker, topics [2]string, change func()) *client {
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
		{"p2p, missed while away", [2]string{"x/p2p/me", "ok/p2p/me/1"}, func(b *broker, topics [2]string, change func()) *client {
			again(b).gone()
			publish(b, topics, 1)
			change()
			return again(b)
		}},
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
		all = append(all, way{fmt.Sprintf("live, QoS %d", qos), plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V311, "+/1", qos)
			change()
			publish(b, topics, qos)
			return cl
		}}, way{fmt.Sprintf("shared subscription, QoS %d", qos), plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "$share/g/+/1", qos)
			change()
			publish(b, topics, qos)
			return cl
		}})
	}
	for qos := byte(1); qos < 3; qos++ {
		all = append(all, way{fmt.Sprintf("sent over the connection before, QoS %d", qos), plain, func(b *broker, topics [2]string, change func()) *client {
			cl := subscriber(b, mqtt.V5, "+/1", qos)
			publish(b, topics, qos)
			for range topics {
				cl.packetOf(mqtt.PUBLISH)
			}
			change()
			return again(b)
		}})
	}
	return all
}

// Whatever way a message comes, a client gets it if it may read the topic, and does not if it may not, or may not any more: also while it is connected.
func TestDeliveriesNeedTheRight(t *testing.T) {
	both := []string{"user me", "topic read ok/#", "topic read $SYS/ok/#"}
	denied := rulesOf(t, both...)
	allowed := rulesOf(t, append(both, "topic read x/#", "topic read $SYS/x/#")...)
	for _, w := range ways() {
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
			if c.before == denied && strings.HasPrefix(w.name, "sent over") {
				continue // nothing was sent
			}
			t.Run(w.name+", "+c.name, func(t *testing.T) {
				t.Parallel()
				b := newBroker(t, meta, withP2P, ruled(c.before))
				cl := w.send(b, w.topics, func() { b.m.SetRules(c.after) })
				if c.want {
					cl.gets(w.topics[:]...)
				} else {
					cl.gets(w.topics[1])
				}
			})
		}
	}
}

// What waits for a client that is slow to complete its QoS 2 messages does not come any more once it may not read it; the rest does.
func TestWithdrawnWhileHeldBack(t *testing.T) {
	ok := []string{"user me", "topic read ok/#"}
	b := newBroker(t, ruled(rulesOf(t, append(ok, "topic read x/#")...)))
	cl, _ := b.connect(mqtt.V311, "me", as("me"), keep)
	cl.subscribe("+/1", 2)
	pub, _ := b.connect(mqtt.V5, "pub", as("all"))
	var first []*mqtt.Publish
	for range oldWindow {
		pub.send("ok/1", "first", 2)
		first = append(first, cl.wantPublish("ok/1", "first", 2))
	}
	pub.send("x/1", "held", 2)
	pub.send("ok/1", "held", 2)
	testutil.Eventually(t, "two messages are held back", func() bool {
		cl.c.mu.Lock()
		defer cl.c.mu.Unlock()
		return len(cl.c.out.oldQoS2.held) == 2
	})
	b.m.SetRules(rulesOf(t, ok...))
	for _, p := range first {
		cl.ack(mqtt.PUBREC, p.PacketID)
	}
	cl.gets("ok/1")
}

// Each message of a shared subscription goes to a member that may read it. What none may holds up nothing.
func TestSharedAmongRights(t *testing.T) {
	b := newBroker(t, ruled(rulesOf(t, "user one", "topic read a/#", "user two", "topic read b/#")))
	one, _ := b.connect(mqtt.V5, "one", as("one"))
	two, _ := b.connect(mqtt.V5, "two", as("two"))
	one.subscribe("$share/g/+/+", 1)
	two.subscribe("$share/g/+/+", 1)
	pub, _ := b.connect(mqtt.V5, "pub", as("all"))
	for _, name := range []string{"a/1", "a/2", "c/1", "b/1", "a/3", "b/2"} {
		pub.send(name, "m", 1)
	}
	one.gets("a/1", "a/2", "a/3")
	two.gets("b/1", "b/2")

	one.full.Store(true) // what only it may read waits for it until it leaves, and what comes after that may too
	pub.send("a/4", "m", 1)
	pub.send("b/3", "m", 1)
	one.gone()
	two.gets("b/3")
}

// A publish without the right is dropped. An MQTT 5 client is told; an older one believes it was taken, or loses its connection where that is asked for.
func TestPublishNeedsTheRight(t *testing.T) {
	rules := rulesOf(t, "user me", "topic write ok")
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for _, kept := range []func(*mqtt.Connect){keep, func(*mqtt.Connect) {}} {
			log := &lines{}
			b := newBroker(t, ruled(rules), logTo(log))
			watch, _ := b.connect(mqtt.V5, "watch", as("all"))
			watch.subscribe("#", 2)
			me, _ := b.connect(v, "me", as("me"), kept)
			log.take()
			me.publish("no", "0", 0, 0)
			log.wantLine(t, `msg="publish refused" reason="the client may not publish to this topic" client=me user=me`, "topic=no", `rule="none matches"`)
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
			if n := b.m.stats.Rejected[RejectedRight].Load(); n < 4 {
				t.Errorf("%d refused publishes are counted, want 4 at least", n)
			}
		}
	}
	b := newBroker(t, ruled(rules), func(b *broker) { b.close = true })
	me, _ := b.connect(mqtt.V311, "me", as("me"))
	me.publish("no", "x", 1, 1)
	me.wantClosed()
}

// A QoS 2 message that was stored is one, though its publisher loses the right before it has heard so.
func TestPublishedBeforeTheRightWasWithdrawn(t *testing.T) {
	b := newBroker(t, ruled(rulesOf(t, "user me", "topic a")))
	me, _ := b.connect(mqtt.V5, "me", as("me"))
	me.publish("a", "x", 2, 1)
	me.wantAck(mqtt.PUBREC, 1, mqtt.Success)
	b.m.SetRules(rulesOf(t))
	me.publish("a", "x", 2, 1, func(p *mqtt.Publish) { p.Dup = true })
	me.wantAck(mqtt.PUBREC, 1, mqtt.Success)
	me.ack(mqtt.PUBREL, 1)
	me.wantAck(mqtt.PUBCOMP, 1, mqtt.Success)
}

// SUBSCRIBE is refused when no topic of the filter may be read. A subscription whose topics may all be read costs nothing for each message.
func TestSubscribeNeedsTheRight(t *testing.T) {
	log := &lines{}
	b := newBroker(t, logTo(log), ruled(rulesOf(t, "user me", "topic read a/#", "topic deny a/secret/#", "topic write w")))
	for v, refused := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V311: mqtt.UnspecifiedError, mqtt.V5: mqtt.NotAuthorized} {
		me, _ := b.connect(v, fmt.Sprint("me", v), as("me"))
		log.take()
		for filter, want := range map[string]mqtt.ReasonCode{"a/b/#": 1, "#": 1, "w": refused, "b/#": refused, "a/secret/+": refused, "$share/g/b": refused, "$share/g/a/b": 1} {
			if code := me.subscribe(filter, 1); code != want {
				t.Errorf("%v, %s: %v, want %v", v, filter, code, want)
			}
		}
		log.wantLine(t, `msg="subscription refused" reason="the client may read no topic of this filter"`, "user=me", "filter=a/secret/+", "rule=acl:3")
		for filter, whole := range map[string]bool{"a/b/#": true, "#": false, "$share/g/a/b": true} {
			if s := me.c.subscription(filter); (s.Only == nil) != whole {
				t.Errorf("%s: each message is checked: %v", filter, s.Only != nil)
			}
		}
		me.gone()
	}
}

// A will needs the right at CONNECT, and again when it is due, whether or not its client is connected then.
func TestWillNeedsTheRight(t *testing.T) {
	allowed, denied := rulesOf(t, "user me", "topic write w/#"), rulesOf(t, "user me", "topic read w/#")
	for v, code := range map[mqtt.Version]mqtt.ReasonCode{mqtt.V311: mqtt.NotAuthorized, mqtt.V5: mqtt.NotAuthorized} {
		b := newBroker(t, meta, ruled(denied))
		old, _ := b.connect(v, "me", as("me"))
		if _, ack := b.tryConnect(v, "me", as("me"), withWill(0)); ack.Code != code {
			t.Errorf("%v: CONNACK %v", v, ack.Code)
		}
		old.bytes([]byte{0xC0, 0}) // who is refused ends nobody's connection
		old.next(mqtt.PINGRESP, &pingreq{})
	}
	for _, delay := range []uint32{0, 10} {
		for qos := range byte(2) {
			for _, after := range []*acl.Rules{allowed, denied, nil} {
				t.Run(fmt.Sprintf("delay %d, QoS %d, denied %v", delay, qos, after == denied), func(t *testing.T) {
					t.Parallel()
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
						watch.gets("w/me")
						return
					}
					testutil.Eventually(t, "the will is over", func() bool {
						s, err := b.store.Load("me")
						return err == nil && s != nil && (s.Will == nil || s.WillAt == 0)
					})
					watch.nothing()
				})
			}
		}
	}
}

// bringing lets everybody in, with rules of the login itself.
type bringing []acl.Entry

func (e bringing) Authenticate(r *auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Principal: r.Username, Rules: e}, auth.Allowed
}

// The rules that a login brings hold with a file and without, stay when the file changes, and let the will be published that they allowed.
func TestRulesOfALogin(t *testing.T) {
	for name, rules := range map[string]*acl.Rules{"no file": nil, "file": rulesOf(t, "user me", "topic deny w/#")} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(t, meta, ruled(rules))
			watch, _ := b.connect(mqtt.V5, "watch", as("all"))
			watch.subscribe("#", 1)
			b.m.opts.Auth = bringing{{Allow: true, Actions: acl.Publish, Filter: "w/%c", Where: "token"}}
			me, _ := b.connect(mqtt.V5, "me", as("me"), keep, withWill(10))
			b.m.SetRules(rulesOf(t, "user me", "topic deny w/#"))
			me.send("w/me", "m", 1)
			me.publish("w/you", "m", 1, 1)
			me.wantAck(mqtt.PUBACK, 1, mqtt.NotAuthorized)
			watch.gets("w/me")
			me.gone()
			b.clock.move(11 * time.Second)
			watch.gets("w/me")
		})
	}
}

// Where several processes share the store, a will needs the right at whichever publishes it.
func TestWillNeedsTheRightInACluster(t *testing.T) {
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
				watch.gets("w/first")
			}
		}
		testutil.Eventually(t, "no will is owed", func() bool {
			list, _, err := all.nodes[1].PendingWills(time.Now().Add(time.Hour), "", 10)
			return err == nil && len(list) == 0
		})
		watch.nothing()
	}
}

// Rules that change while a client connects hold for it.
func TestRulesChangeDuringConnect(t *testing.T) {
	b := newBroker(t, ruled(rulesOf(t, "user me", "topic a")))
	b.m.opts.Auth = granting{early: func() { go b.m.SetRules(rulesOf(t)) }}
	me, _ := b.connect(mqtt.V5, "me", as("me"))
	testutil.Eventually(t, "the client is denied", func() bool { return !me.c.authz.may.Load().MayPublish("a").Allowed })
}

var _ store.Store = (*process)(nil)
