//go:build long

package registry

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// fresh is a first level that this run of the tests has not used yet.

func freshName(t testing.TB, name string) string {
	t.Helper()
	return fmt.Sprintf("%s-%d", name, time.Now().UnixNano())
}

// knows says whether a filter that begins with a wildcard finds a first level.

func knows(s *routed, first string) bool { return slices.Contains(s.TopicsOf("#"), first) }

// What one node publishes to, filters on others find: those that were there, and those that start later.

func TestOtherNodesFindNewTopics(t *testing.T) {
	c := rocketmqtest.Shared(t)
	one := routedNode(t, c.Namesrv(), routedOptions{RouteInterval: 200 * time.Millisecond})
	two := routedNode(t, c.Namesrv(), routedOptions{RouteInterval: 200 * time.Millisecond})
	found, foundToo := freshName(t, "found"), freshName(t, "found-too")
	if got := placedAt(t, one, found+"/a"); got != found {
		t.Fatalf("it is in %s", got)
	}
	testutil.Eventually(t, "the other node finds it", func() bool { return knows(two, found) && two.cluster.KnownTopic(found) != nil })
	three := routedNode(t, c.Namesrv(), routedOptions{})
	if !knows(three, found) {
		t.Errorf("a node that starts later knows %v", three.TopicsOf("#"))
	}
	// By a long poll now, not by the look for the registry itself.
	placedAt(t, two, foundToo+"/a")
	testutil.Eventually(t, "the first node finds it", func() bool { return knows(one, foundToo) && one.cluster.KnownTopic(foundToo) != nil })
}

// node is a whole store, which ends with the test.

// A subscription to all topics, on a node that was there before the topic was, gets its first message too, whether

// it is in a topic of its own or in the default one.

// Others may write to the registry what they like.

func TestForeignEntriesOfTheRegistry(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := routedNode(t, c.Namesrv(), routedOptions{RouteInterval: 200 * time.Millisecond})
	placedAt(t, s, "first-level/a")
	q := s.cluster.KnownTopic(DefaultPrefix.Registry()).Writable()[0]
	tagged := func(tag string) string {
		props, err := message.AppendProperty(nil, "TAGS", tag)
		if err != nil {
			t.Fatal(err)
		}
		return string(props)
	}
	send := func(body, props string) {
		_, err := s.client.SendSync(t.Context(), q.Broker.Addr(), &remoting.SendRequest{
			Topic: DefaultPrefix.Registry(), QueueID: q.Name.ID, Born: time.Now(), Properties: props, Body: []byte(body),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	before := s.stats.NotRegistered.Load()
	send("not/a/topic", tagged(firstLevelTag))
	send("%RETRY%group", tagged(firstLevelTag))
	send("no-tag", "")
	send("other-tag", tagged("x"))
	send("good-one", tagged(firstLevelTag))
	testutil.Eventually(t, "the good one is found", func() bool { return knows(s, "good-one") })
	if n := s.stats.NotRegistered.Load() - before; n != 4 {
		t.Errorf("%d were left out, want 4", n)
	}
	if got := s.TopicsOf("#"); slices.Contains(got, "no-tag") || slices.Contains(got, "%RETRY%group") {
		t.Errorf("they are taken for first levels: %v", got)
	}
}

// The queues of a topic that exists are never changed, whoever made it.

func TestQueuesAreNeverChanged(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := routedNode(t, c.Namesrv(), routedOptions{TopicQueues: 2})
	addr := s.cluster.Masters()[0].Addr()
	if err := s.client.CreateTopic(t.Context(), addr, remoting.TopicConfig{Topic: "theirs", ReadQueues: 5, WriteQueues: 5}); err != nil {
		t.Fatal(err)
	}
	// At once, so that the name server may not know of it yet.
	if got := placedAt(t, s, "theirs/a"); got != "theirs" {
		t.Fatalf("theirs/a is in %s", got)
	}
	conf, err := s.client.TopicConfig(t.Context(), addr, "theirs")
	if err != nil || conf.ReadQueues != 5 || conf.WriteQueues != 5 {
		t.Errorf("it has %+v, %v", conf, err)
	}
	testutil.Eventually(t, "its queues are known", func() bool {
		r, err := s.cluster.FetchTopic(t.Context(), "theirs")
		return err == nil && len(r.Writable()) == 5
	})
}

// Nodes that create a topic at once make one topic, with one number of queues.

func TestNodesCreateAtOnce(t *testing.T) {
	c := rocketmqtest.Shared(t)
	var wg sync.WaitGroup
	nodes := []*routed{routedNode(t, c.Namesrv(), routedOptions{}), routedNode(t, c.Namesrv(), routedOptions{}), routedNode(t, c.Namesrv(), routedOptions{})}
	chosen := make([]cluster.QueueName, len(nodes))
	for i, s := range nodes {
		wg.Go(func() {
			q, err := s.FindPlace("at-once/topic")
			if err != nil {
				t.Error(err)
				return
			}
			chosen[i] = q.Name
		})
	}
	wg.Wait()
	if chosen[0] != chosen[1] || chosen[0] != chosen[2] || chosen[0].Topic != "at-once" {
		t.Errorf("the nodes chose %v", chosen)
	}
	if n := len(nodes[0].cluster.KnownTopic("at-once").Writable()); n != 8 {
		t.Errorf("%d queues", n)
	}
}

// Somebody deletes a topic that is in use: a publish makes it again.

func TestDeletedTopicIsMadeAgain(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := routedNode(t, c.Namesrv(), routedOptions{QueueFailover: 2 * time.Second, RouteInterval: 100 * time.Millisecond})
	placedAt(t, s, "deleted/a")
	r := s.cluster.KnownTopic("deleted")
	if err := s.client.DeleteTopic(t.Context(), s.cluster.Masters()[0].Addr(), "deleted"); err != nil {
		t.Fatal(err)
	}
	if err := s.client.DeleteTopicRoute(t.Context(), "deleted"); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "its queues are left", func() bool { return len(r.Writable()) == 0 })
	testutil.Eventually(t, "it is made again", func() bool {
		_, err := s.FindPlace("deleted/a")
		return err == nil && r.IsPresent()
	})
}

// The name server forgets all when it starts again, until brokers tell it: publishes go on, and nothing is created anew.

func TestNameServerRestart(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	s := routedNode(t, c.Namesrv(), routedOptions{QueueFailover: time.Second, RouteInterval: 100 * time.Millisecond})
	q := placeAt(t, s, "f/a")
	created := s.stats.TopicsCreated.Load()
	for _, do := range []func() error{c.Broker(0).Pause, c.NameServer().Kill, c.NameServer().Start} { // the broker tells nothing until it goes on
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, "the name server has said that there is no such topic", func() bool { return !s.cluster.KnownTopic("f").IsPresent() })
	testutil.Eventually(t, "QueueFailover is over twice", func() bool {
		if got, err := s.FindPlace("f/a"); err != nil || got != q {
			t.Fatalf("place has %v, %v", got, err)
		}
		return lacked(s.cluster.KnownTopic("f"), q.Broker) > 2*time.Second
	})
	if err := c.Broker(0).Resume(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the broker has told the name server", s.cluster.KnownTopic("f").IsPresent)
	if got, err := s.FindPlace("f/a"); err != nil || got != q || s.stats.TopicsCreated.Load() != created {
		t.Errorf("place has %v, %v; %d topics were created", got, err, s.stats.TopicsCreated.Load()-created)
	}
}

// Two brokers: one is away, then back.

func TestTwoBrokers(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2})
	s := routedNode(t, c.Namesrv(), routedOptions{QueueFailover: 3 * time.Second, RouteInterval: 100 * time.Millisecond, TopicQueues: 2})
	placedAt(t, s, "f/a")
	r := s.cluster.KnownTopic("f")
	testutil.Eventually(t, "both brokers have it", func() bool { return len(r.Writable()) == 4 })

	t.Run("killed", func(t *testing.T) { brokerKilled(t, c, s, r) })
	t.Run("paused", func(t *testing.T) { brokerPaused(t, c, s) })
}

// brokerKilled: the topics of a broker that is killed wait for it, then they go elsewhere, then they come back.

func brokerKilled(t *testing.T, c *rocketmqtest.Cluster, s *routed, r *cluster.Topic) {
	killed := s.cluster.BrokerNamed(c.Broker(1).Name)
	if err := c.Broker(1).Kill(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the route drops it", func() bool { return lacked(r, killed) > 0 })
	if n := len(r.Writable()); n != 4 {
		t.Errorf("%d queues are written at once, want all 4 for QueueFailover", n)
	}
	testutil.Eventually(t, "its topics go elsewhere", func() bool { return len(r.Writable()) == 2 })
	if d := lacked(r, killed); d < 3*time.Second {
		t.Errorf("after %v, want QueueFailover", d)
	}
	if n := len(r.Queues()); n != 4 {
		t.Errorf("%d queues are known, want 4", n)
	}
	if got := placedAt(t, s, "made-meanwhile/a"); got != "made-meanwhile" {
		t.Errorf("a new topic is in %s", got)
	}
	if err := c.Broker(1).Start(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "its topics are back", func() bool { return len(r.Writable()) == 4 })
	testutil.Eventually(t, "what was made meanwhile is made there too", func() bool { return len(s.cluster.KnownTopic("made-meanwhile").Writable()) == 4 })
}

// brokerPaused: a broker that hangs gets a topic later, and takes no part until it answers.

func brokerPaused(t *testing.T, c *rocketmqtest.Cluster, s *routed) {
	slow := routedNode(t, c.Namesrv(), routedOptions{RouteInterval: 100 * time.Millisecond, TopicQueues: 2})
	if err := c.Broker(1).Pause(); err != nil {
		t.Fatal(err)
	}
	if got := placedAt(t, slow, "made-half/a"); got != "made-half" {
		t.Errorf("a new topic is in %s", got)
	}
	if n := len(slow.cluster.KnownTopic("made-half").Writable()); n != 2 {
		t.Errorf("it has %d queues, want the 2 of the broker that answers", n)
	}
	b := s.cluster.BrokerNamed(c.Broker(1).Name)
	s.cluster.MarkFailed(b)
	if n := len(s.cluster.KnownTopic("f").Writable()); n != 2 {
		t.Errorf("%d queues are written, want those of the other broker", n)
	}
	if err := c.Broker(1).Resume(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "it has answered", func() bool { return !b.HasFailed() && len(s.cluster.KnownTopic("f").Writable()) == 4 })
	testutil.Eventually(t, "the topic is made there too", func() bool { return len(slow.cluster.KnownTopic("made-half").Writable()) == 4 })
	// Entries are on both brokers, by chance. They are read on after the connections to one were lost, and after it hung.
	for _, first := range []string{"after-1", "after-2", "after-3", "after-4", "after-5"} {
		placedAt(t, slow, first+"/a")
		testutil.Eventually(t, first+" is found by the other node", func() bool { return knows(s, first) })
	}
}

// lacked is for how long routes have lacked a broker of a topic.

func lacked(r *cluster.Topic, b *cluster.Broker) time.Duration {
	since := r.DroppedAt(b)
	if since.IsZero() {
		return 0
	}
	return time.Since(since)
}

// Brokers of 4.9 cannot be asked for one topic, and tell name servers of a new one in their own time.

// searched has the first of many messages be found that were stored in one millisecond, and the end behind them. A broker of 4.9 answers with any of them, and with

// the last one instead of the end.

// Whoever may do nothing gets clear errors, and does not ask for ever.

func TestAccessDenied(t *testing.T) {
	for _, version := range []string{rocketmqtest.V497, rocketmqtest.V540} {
		t.Run(version, func(t *testing.T) {
			c := rocketmqtest.Start(t, rocketmqtest.Options{
				Version: version, ACL: &rocketmqtest.ACL{AccessKey: "somebody", SecretKey: "12345678"},
			})
			s := routedNode(t, c.Namesrv(), routedOptions{DefaultTopic: "MQTT_DEFAULT"})
			_, err := s.FindPlace("f/a")
			if !errors.Is(err, store.ErrTopic) {
				t.Errorf("%v, want ErrTopic", err)
			}
			if err := s.cluster.CreateTopicOn(t.Context(), s.cluster.Masters()[0], "g", 1); !cluster.IsForbidden(err) {
				t.Errorf("%v, which is not taken for access control", err)
			}
			if n := s.stats.TopicsRefused.Load(); n != 2 {
				t.Errorf("%d topics were refused, want f and the default", n)
			}
		})
	}
}

func TestTopicsOfAFreshBroker(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := routedNode(t, c.Namesrv(), routedOptions{})
	all, err := s.client.TopicConfigs(t.Context(), c.Broker(0).Addr)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"SELF_TEST_TOPIC", "rmq_sys_wheel_timer", "DefaultCluster", c.Broker(0).Name, "RMQ_SYS_TRANS_HALF_TOPIC"} {
		reserved, known := s.cluster.IsReserved(name)
		if _, there := all[name]; !there || !known || !reserved && !topic.Reserved(name) {
			t.Errorf("%s: there %t, reserved %t %t", name, there, reserved, topic.Reserved(name))
		}
	}
}

func TestBrokerThatCameAMomentAgo(t *testing.T) {
	p := testkit.StartPeer(t)
	listed := func(brokers string) { // instead of broker-a, at the same address; "": it is there
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != testkit.AskCluster || brokers == "" {
				return false
			}
			r.Reply(0, "", nil, []byte(brokers))
			return true
		})
	}
	listed(`{"brokerAddrTable":{}}`)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", RouteInterval: time.Hour})
	listed("")
	p.AddTopic("broker-a", 1)
	if got := placedAt(t, s, "broker-a/x"); got != "MQTT_DEFAULT" {
		t.Errorf("broker-a/x is in %s", got)
	}
	// Nor does one stay that was used before a broker took its name.
	if got := placedAt(t, s, "fleet/x"); got != "fleet" {
		t.Errorf("fleet/x is in %s", got)
	}
	listed(fmt.Sprintf(`{"brokerAddrTable":{"fleet":{"brokerAddrs":{0:%q},"brokerName":"fleet"}}}`, p.Server.Addr()))
	if err := s.cluster.FetchBrokers(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := placedAt(t, s, "fleet/x"); got != "MQTT_DEFAULT" {
		t.Errorf("fleet/x is in %s", got)
	}
	if got := s.TopicsOf("fleet/#"); !slices.Contains(got, "fleet") {
		t.Errorf("what is in fleet already is not read: %v", got)
	}
}
