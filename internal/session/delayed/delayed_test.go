package delayed_test

import (
	"fmt"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/session/delayed"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestPublishedWhenDueAndInOrder(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		sub, pub := n.subscriber("t/#", 2), n.Connect("pub")
		pub.Publish("$delayed/2000/t/a", "late", 1)
		pub.Publish(fmt.Sprintf("$delayed/%d/t/a", n.now().Unix()+1500), "timestamp", 1)
		const count = 30
		for i := range count {
			pub.Publish("$delayed/1000/t/a", strconv.Itoa(i), byte(i/10))
		}
		pub.Publish("$delayed/-5/t/a", "now", 1)
		sub.ReceiveMessage("t/a", "now", 1)
		n.awaitPending(count + 2)
		n.expectNothing(sub, "t/a")

		clients, err := n.Cluster().Clients(t.Context(), &admin.ClientQuery{Limit: 100})
		testutil.Must(t, err)
		if sessions := n.opts.Store.CountSessions(); len(clients.Clients) != 3 || sessions != 2 {
			t.Errorf("there are %d sessions, and the clients are %+v", sessions, clients.Clients)
		}

		n.advance(1001 * time.Second)
		for i := range count {
			// The acknowledgments are left out, because a PUBREL could arrive between the messages.
			sub.ExpectMessage("t/a", strconv.Itoa(i), byte(i/10))
		}
		n.awaitPending(2)
		n.advance(1001 * time.Second)
		sub.ReceiveMessage("t/a", "timestamp", 1)
		sub.ReceiveMessage("t/a", "late", 1)
		n.awaitPending(0)
		if _, bytes := n.opts.Store.CountDelayed(); bytes != 0 || n.stats().Published.Load() != count+3 {
			t.Errorf("%d bytes are pending, and %d messages were published", bytes, n.stats().Published.Load())
		}
	})
}

func TestRetainPropertiesAndExpiry(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		pub := n.Connect("pub")
		pub.Subscribe("t/#", 1, func(p *mqtt.Subscribe) { p.Filters[0].NoLocal = true })
		for _, expiry := range []uint32{1500, 900} {
			p := pub.Message("$delayed/1000/t/a", strconv.Itoa(int(expiry)), 1)
			p.Retain, p.HasMessageExpiry, p.MessageExpiry = true, true, expiry
			p.ContentType = []byte("text/plain")
			pub.PublishPacket(p)
		}
		sub := n.subscriber("t/#", 1)
		n.expectNothing(sub, "t/a") // nothing is retained yet
		pub.ReceiveMessage("t/a", "marker", 1)

		n.advance(1001 * time.Second)
		got := sub.ReceiveMessage("t/a", "1500", 1)
		if string(got.ContentType) != "text/plain" || !got.HasMessageExpiry || got.MessageExpiry > 500 {
			t.Errorf("received %+v", got)
		}
		n.awaitPending(0)
		n.expectNothing(sub, "t/a")
		pub.ReceiveMessage("t/a", "marker", 1) // No Local applies to the publisher
		sub.Subscribe("t/a", 1)
		if !sub.ReceiveMessage("t/a", "1500", 1).Retain || n.stats().Expired.Load() != 1 {
			t.Errorf("the message is not retained, or %d have expired", n.stats().Expired.Load())
		}
	})
}

func TestRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, err := acl.Parse("acl", []byte("topic readwrite t/#\ntopic readwrite $delayed/#\n"))
		testutil.Must(t, err)
		n := start(t, nil, func(o *session.Options) { o.Rules, o.DelayedLimits = rules, delayed.Limits{Messages: 2, Bytes: 100} })
		pub := n.Connect("pub")
		for _, rest := range []string{
			"", "5", "5/", "/t", "x/t", "1.5/t", "5s/t", " 5/t", "42949670/t", "99999999999/t", "99999999999999999999/t",
			"1/$delayed/1/t", "1/$SYS/a", "1/$share/g/t",
		} {
			expectRefusal(pub, "$delayed/"+rest, "", mqtt.TopicNameInvalid)
		}
		expectRefusal(pub, "$delayed/1/secret", "", mqtt.NotAuthorized)
		expectRefusal(pub, "$delayed/1000/t", string(make([]byte, 100)), mqtt.QuotaExceeded)
		pub.Publish("$delayed/42949669/t", "", 1)
		pub.Publish("$delayed/1000/t", "", 2)
		expectRefusal(pub, "$delayed/1000/t", "", mqtt.QuotaExceeded)
		if got := n.Sessions().Stats().Rejected[session.RejectedDelayed].Load(); got != 2 {
			t.Errorf("%d refusals were counted", got)
		}
		for name, want := range map[string]mqtt.ReasonCode{
			"$delayed/x/t": mqtt.TopicNameInvalid, "$delayed/1/$SYS/a": mqtt.TopicNameInvalid, "$delayed/1/secret": mqtt.NotAuthorized,
		} {
			c := n.Dial()
			c.MustSend(mqtttest.Hello("device", withWill(name)))
			if got := mqtttest.Expect[mqtt.Connack](c).Code; got != want {
				t.Errorf("a will on %s is answered with %v", name, got)
			}
		}
		if codes := pub.TrySubscribe(1, "$queue/t/a", "$queue/secret"); !slices.Equal(codes, []mqtt.ReasonCode{1, mqtt.NotAuthorized}) {
			t.Errorf("SUBSCRIBE is answered with %v", codes)
		}
	})
}

func withWill(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) {
		p.HasWill, p.Will = true, mqtt.Will{Topic: []byte(name), Payload: []byte("gone"), QoS: 1}
	}
}

func TestWill(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		sub := n.subscriber("t/#", 1)
		_ = n.Connect("device", withWill("$delayed/1000/t/a")).Close()
		n.awaitPending(1)
		// A reconnect does not cancel the first will. The second one exceeds the limit.
		_ = n.Connect("device", withWill("$delayed/1000/t/a")).Close()
		n.Connect("device")
		n.expectNothing(sub, "t/a")
		n.advance(1001 * time.Second)
		sub.ReceiveMessage("t/a", "gone", 1)
		n.awaitPending(0)
		n.expectNothing(sub, "t/a")
	}, func(o *session.Options) { o.DelayedLimits.Messages = 1 })
}

func TestQoS2IsStoredOnce(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		sub, pub := n.subscriber("t/#", 1), n.Connect("pub")
		p := pub.Message("$delayed/0/t/a", "once", 2)
		pub.MustSend(p)
		pub.ExpectCode(mqtt.PUBREC, mqtt.Success)
		_ = pub.Close()
		sub.ReceiveMessage("t/a", "once", 1)
		n.awaitPending(0)
		p.Dup = true
		pub = n.Connect("pub")
		pub.PublishPacket(p)
		p.Dup, p.Payload = false, []byte("next") // with the same packet ID
		pub.PublishPacket(p)
		sub.ReceiveMessage("t/a", "next", 1)
	})
}

// A node can die after it has stored a message and before the publisher's session shows that.
func TestQoS2AfterAnInterruptedAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, newCluster(t))
		sub, pub := n.subscriber("t/#", 1), n.Connect("pub")
		p := pub.Message("$delayed/1000/t/a", "once", 2)
		pub.PublishPacket(p)
		pub.MustSend(&mqtt.Disconnect{})
		n.AwaitEnd("pub")
		// Put the session back into the state before the last step.
		var key string
		testutil.Must(t, n.opts.Store.EachDelayed(store.DelayedQuery{}, func(d *store.Delayed) bool {
			key = d.Key
			return true
		}))
		done := store.NewWaiter()
		n.opts.Store.Change(&store.Change{Kind: store.Receive, Client: "pub", Intent: store.Intent{
			PacketID: p.PacketID, Key: key, Sum: ^xxhash.Sum64String("t/a\x00once"),
		}}, done, 0)
		testutil.Must(t, done.Wait())

		n.advance(1001 * time.Second)
		sub.ReceiveMessage("t/a", "once", 1)
		testutil.Eventually(t, "the message is spent", func() bool { return n.stats().Published.Load() == 1 })
		p.Dup = true
		n.Connect("pub").PublishPacket(p)
		n.advance(1001 * time.Second)
		time.Sleep(time.Minute) // until the partition is read from its beginning again
		n.awaitPending(0)
		n.expectNothing(sub, "t/a")
	})
}

// failingStore fails to publish one message while its flag is set.
type failingStore struct {
	store.Store
	fails     *atomic.Bool
	clustered bool
}

func (s failingStore) Clustered() bool { return s.clustered }

func (s failingStore) NewSequence() store.AppendFunc { return s.Append }

func (s failingStore) Append(m *store.Message, done store.Completion, token uint64) {
	if m.Will && string(m.Payload) == "first" && s.fails.Load() {
		done.Appended(token, store.Position{}, store.ErrUnavailable)
		return
	}
	s.Store.Append(m, done, token)
}

func TestFailureHoldsOnlyItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fails atomic.Bool
		fails.Store(true)
		n := start(t, nil, func(o *session.Options) { o.Store = failingStore{o.Store, &fails, true} })
		sub, pub := n.subscriber("t/#", 1), n.Connect("pub")
		pub.Publish("$delayed/900/t/a", "first", 1)
		n.Connect("another").Publish("$delayed/1000/t/a", "second", 1)
		pub.Publish("$delayed/1000/t/b", "other", 1)
		n.advance(1001 * time.Second)
		sub.ReceiveMessage("t/b", "other", 1)
		testutil.Eventually(t, "the failure is logged", func() bool { return n.log.Count("will retry") > 0 })
		fails.Store(false)
		sub.ReceiveMessage("t/a", "first", 1)
		sub.ReceiveMessage("t/a", "second", 1)
	})
}

func TestLongHeldBacklogBlocksNoOtherTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const held, others = 10_001, 32 // some of the other topics are in the same partition
		var fails atomic.Bool
		fails.Store(true)
		n := start(t, nil, func(o *session.Options) {
			o.Store, o.DelayedLimits.Messages = failingStore{o.Store, &fails, true}, held+others
		})

		scheduler, _ := n.Sessions().Delays()
		var writes store.WriteGroup
		for i := range held + others {
			m := store.Message{Topic: "$delayed/900/t/a", Payload: []byte("first"), QoS: 1}
			if i >= held {
				m.Topic, m.Payload = fmt.Sprint("$delayed/1000/t/", i), nil
			}
			scheduler.Accept(&m, "pub", "", writes.Add(), 0)
		}
		testutil.Must(t, writes.Wait())

		n.advance(1001 * time.Second)
		n.awaitPending(held)
		fails.Store(false)
		n.awaitPending(0)
	})
}

func TestStandaloneKeepsTheOrderAfterARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var fails atomic.Bool
		fails.Store(true)
		n := start(t, nil, func(o *session.Options) { o.Store = failingStore{o.Store, &fails, false} })
		sub := n.subscriber("t/#", 1)
		n.Connect("one").Publish("$delayed/900/t/a", "first", 1)
		n.Connect("another").Publish("$delayed/1000/t/b", "second", 1)
		n.advance(1001 * time.Second)
		testutil.Eventually(t, "the failure is logged", func() bool { return n.log.Count("will retry") > 0 })
		fails.Store(false)
		n.advance(time.Second)
		sub.ReceiveMessage("t/a", "first", 1)
		sub.ReceiveMessage("t/b", "second", 1)
	})
}

func TestOverdueMessagesOfManyPublishersKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		test := func(nodes ...*node) {
			const count = 16
			sub := nodes[0].subscriber("t/#", 1)
			for i := count - 1; i >= 0; i-- {
				pub := nodes[i%len(nodes)].Connect(fmt.Sprint("pub", i))
				pub.PublishRetained(fmt.Sprintf("$delayed/%d/t/a", 1000+100*i), strconv.Itoa(i), byte(1+i%2))
			}
			for _, n := range nodes {
				n.awaitPending(count)
			}
			for _, n := range nodes {
				n.advance(3000 * time.Second)
			}
			for i := range count {
				sub.ReceiveMessage("t/a", strconv.Itoa(i), 1)
			}
			nodes[0].awaitPending(0)
		}
		test(start(t, nil))
		cluster := newCluster(t)
		test(start(t, cluster), start(t, cluster))
	})
}

// idleOwnerStore assigns every partition to another node, which publishes nothing.
type idleOwnerStore struct{ store.Store }

func (idleOwnerStore) OwnsPartition(int) bool { return false }

func TestStalledPartitionIsTakenOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, nil, func(o *session.Options) { o.Store = idleOwnerStore{o.Store} })
		sub := n.subscriber("t/#", 1)
		n.Connect("pub").Publish("$delayed/1/t/a", "late", 1)
		testutil.Eventually(t, "the message is published", func() bool {
			n.advance(100 * time.Millisecond)
			return n.stats().Published.Load() == 1
		})
		sub.ReceiveMessage("t/a", "late", 1)
	})
}

func TestListCancelAndBan(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		sub := n.subscriber("t/#", 1)
		const count = 12
		for i := range count {
			n.Connect(fmt.Sprint("pub", i)).Publish(fmt.Sprintf("$delayed/%d/t/%d", 1000+100*i, i%2), strconv.Itoa(i), 1)
		}
		var all []admin.DelayedMessage
		for after := ""; ; {
			page, err := n.Admin().Delayed(admin.DelayedSelector{}, after, 5)
			testutil.Must(t, err)
			all, after = append(all, page.Messages...), page.Next
			if after == "" {
				break
			}
		}
		for i := range count {
			if len(all) != count || *all[i].Message.Payload != strconv.Itoa(i) || all[i].Client != fmt.Sprint("pub", i) {
				t.Fatalf("listed %+v", all)
			}
		}
		odd := admin.DelayedSelector{Filter: "+/1"}
		if _, err := n.Admin().CancelAllDelayed(t.Context(), odd, count/2-1); err == nil {
			t.Error("more messages than expected were canceled")
		}
		if done, err := n.Admin().CancelAllDelayed(t.Context(), odd, count/2); err != nil || done.Canceled != count/2 || done.Due != 0 {
			t.Errorf("canceled %+v, %v", done, err)
		}
		for i := 0; i < count-4; i += 2 {
			_, err := n.Admin().CancelDelayed(t.Context(), all[i].ID)
			testutil.Must(t, err)
		}
		if _, err := n.Admin().CancelDelayed(t.Context(), all[0].ID); err == nil {
			t.Error("a message was canceled twice")
		}
		_, err := n.Admin().Ban(t.Context(), admin.NewBan{Kind: "client", Value: "pub8"})
		testutil.Must(t, err)
		n.awaitPending(2)
		n.advance(3000 * time.Second)
		sub.ReceiveMessage("t/0", "10", 1)
		n.awaitPending(0)
		n.expectNothing(sub, "t/0")
		if s := n.stats(); s.Banned.Load() != 1 || s.Canceled.Load() != count-2 {
			t.Errorf("%d were banned and %d canceled", s.Banned.Load(), s.Canceled.Load())
		}
	})
}

func TestQueueIsASharedSubscription(t *testing.T) {
	onBothStores(t, func(t *testing.T, n *node) {
		pub, short, long := n.Connect("pub"), n.Connect("short"), n.Connect("long")
		pub.PublishRetained("t/a", "retained", 1)
		short.Subscribe("$queue/t/#", 1)
		long.Subscribe("$share/$queue/t/#", 1)
		if groups, err := n.opts.Store.Groups(); err != nil || len(groups) != 1 || len(groups[0].Members) != 2 {
			t.Errorf("the groups are %+v, %v", groups, err)
		}
		if codes := long.Unsubscribe("t/#", "$queue/t/#"); !slices.Equal(codes, []mqtt.ReasonCode{mqtt.NoSubscriptionExisted, 0}) {
			t.Errorf("UNSUBSCRIBE is answered with %v", codes)
		}
		for range 3 {
			n.expectNothing(short, "t/a") // in particular, not the retained message
		}
		noLocal := mqtttest.Subscription(9, 1, "$queue/t/b")
		noLocal.Filters[0].NoLocal = true
		long.MustSend(noLocal)
		if got := mqtttest.Expect[mqtt.Disconnect](long).Code; got != mqtt.ProtocolError {
			t.Errorf("No Local is answered with %v", got)
		}
	})
}

// One node has the prefixes enabled, and the other does not.
func TestNodesWithDifferentSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := newCluster(t)
		on, off := start(t, cluster), start(t, cluster, func(o *session.Options) { o.QueuePrefix, o.DelayedPublish = false, false })
		for _, order := range [][2]*node{{on, off}, {off, on}} {
			c := order[0].Connect("mover")
			c.Subscribe("$queue/t/a", 1)
			c.MustSend(&mqtt.Disconnect{})
			c = order[1].Connect("mover")
			if codes := c.Unsubscribe("$queue/t/a", "$queue/t/a"); !slices.Equal(codes, []mqtt.ReasonCode{0, mqtt.NoSubscriptionExisted}) {
				t.Errorf("UNSUBSCRIBE is answered with %v", codes)
			}
			c.MustSend(&mqtt.Disconnect{})
		}
		sub := off.subscriber("t/#", 1)
		const count = 20
		for i := range count {
			on.Connect(fmt.Sprint("pub", i)).Publish("$delayed/1000/t/a", "due", 1)
		}
		on.advance(1001 * time.Second)
		off.advance(1001 * time.Second)
		for range count {
			sub.ReceiveMessage("t/a", "due", 1)
		}
		off.awaitPending(0)
		off.expectNothing(sub, "t/a")
	})
}

func TestDisabledPrefixesAreOrdinaryTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, nil, func(o *session.Options) { o.QueuePrefix, o.DelayedPublish = false, false })
		sub := n.subscriber("$delayed/#", 1)
		sub.Subscribe("$queue/a", 1)
		sub.Subscribe("$queue/b", 1)
		for _, name := range []string{"$delayed/1000/a", "$delayed/x", "$queue/a"} {
			n.expectNothing(sub, name)
		}
		if q, d := n.log.Count("queuePrefix=true"), n.log.Count("delayedPublish=true"); q != 1 || d != 1 {
			t.Errorf("the hints were logged %d and %d times", q, d)
		}
	})
}

// A will is checked against the meaning that its topic has at CONNECT. If another node gave it the
// other meaning, it could reach a topic that was never checked.
func TestWillKeepsItsMeaning(t *testing.T) {
	for enabled, want := range map[bool]string{false: "$delayed/0/t/a", true: "t/a"} {
		testutil.Simulate(t, fmt.Sprint(enabled), func(t *testing.T) {
			cluster := newCluster(t)
			accepts := start(t, cluster, func(o *session.Options) { o.DelayedPublish = enabled })
			publishes := start(t, cluster, func(o *session.Options) { o.DelayedPublish = !enabled })
			sub := publishes.subscriber("t/#", 1)
			sub.Subscribe("$delayed/#", 1)
			_ = accepts.Connect("device", withWill("$delayed/0/t/a"), func(p *mqtt.Connect) { p.Will.Delay = 1000 }).Close()
			await := func(what string, ok func(*store.Session) bool) {
				testutil.Eventually(t, what, func() bool {
					s, err := publishes.opts.Store.Load("device")
					return err == nil && s != nil && ok(s)
				})
			}
			await("the other node sees the disconnect", func(s *store.Session) bool { return s.WillAt != 0 })
			publishes.advance(1010 * time.Second)
			await("the other node claims the will", func(s *store.Session) bool { return s.Will == nil })
			accepts.advance(1010 * time.Second) // it may own the partition
			sub.ReceiveMessage(want, "gone", 1)
		})
	}
}

// tokenAuth gives every client the same rules with its credentials.
type tokenAuth []acl.Entry

func (a tokenAuth) Authenticate(*auth.Request) (auth.Identity, auth.Result) {
	return auth.Identity{Rules: a}, auth.Allowed
}

// Only the rule for the real topic decides whether a will outlasts the ACL file.
func TestWillAndCredentialRules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before, err := acl.Parse("acl", []byte("topic read t/#\ntopic write t/file\n"))
		testutil.Must(t, err)
		after, err := acl.Parse("acl", []byte("topic read t/#\n"))
		testutil.Must(t, err)
		n := start(t, nil, func(o *session.Options) {
			o.Rules, o.Auth = before, tokenAuth{
				{Allow: true, Actions: acl.Publish, Filter: "t/token"}, {Allow: true, Actions: acl.Publish, Filter: "$delayed/+/t/file"},
			}
		})
		sub := n.subscriber("t/#", 1)
		revoked := n.Connect("revoked", withWill("$delayed/0/t/file"))
		n.Sessions().SetRules(after)
		_ = revoked.Close()
		n.AwaitEnd("revoked")
		n.Connect("revoked") // waits for the earlier will
		n.awaitPending(0)
		n.expectNothing(sub, "t/token")
		_ = n.Connect("granted", withWill("$delayed/0/t/token")).Close()
		sub.ReceiveMessage("t/token", "gone", 1)
	})
}
