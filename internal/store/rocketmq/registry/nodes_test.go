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

// freshName returns a first-level topic that no test has used yet.

func freshName(t testing.TB, name string) string {
	t.Helper()
	return fmt.Sprintf("%s-%d", name, time.Now().UnixNano())
}

// knows reports whether, on node s, filters that begin with a wildcard cover the given first-level
// topic.

func knows(s *testNode, first string) bool { return slices.Contains(s.TopicsOf("#"), first) }

// When one node publishes to a new topic, wildcard filters cover that topic on all other nodes,
// whether they are already running or start later.

func TestOtherNodesFindNewTopics(t *testing.T) {
	c := rocketmqtest.Shared(t)
	one := openNode(t, c.Namesrv(), nodeOptions{RouteInterval: 200 * time.Millisecond})
	two := openNode(t, c.Namesrv(), nodeOptions{RouteInterval: 200 * time.Millisecond})
	found, foundToo := freshName(t, "found"), freshName(t, "found-too")
	if got := selectedTopic(t, one, found+"/a"); got != found {
		t.Fatalf("the message goes to topic %s", got)
	}
	testutil.Eventually(t, "the other node finds the topic", func() bool {
		return knows(two, found) && two.cluster.KnownTopic(found) != nil
	})
	three := openNode(t, c.Namesrv(), nodeOptions{})
	if !knows(three, found) {
		t.Errorf("a node that starts later knows %v", three.TopicsOf("#"))
	}
	// The registry exists now, so this topic is discovered by a long poll instead of the initial
	// read.
	selectedTopic(t, two, foundToo+"/a")
	testutil.Eventually(t, "the first node finds the topic", func() bool {
		return knows(one, foundToo) && one.cluster.KnownTopic(foundToo) != nil
	})
}

// Other programs can write anything to the registry topic. Invalid notes are counted and ignored.

func TestForeignEntriesOfTheRegistry(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := openNode(t, c.Namesrv(), nodeOptions{RouteInterval: 200 * time.Millisecond})
	selectedTopic(t, s, "first-level/a")
	q := s.cluster.KnownTopic(DefaultPrefix.Registry()).Writable()[0]
	tagged := func(tag string) string {
		props, err := message.AppendProperty(nil, "TAGS", tag)
		if err != nil {
			t.Fatal(err)
		}
		return string(props)
	}
	send := func(body, props string) {
		_, err := remotingtest.SendSync(s.client.Send, q.Broker.Addr(), &remoting.SendRequest{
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
	testutil.Eventually(t, "the valid note is applied", func() bool { return knows(s, "good-one") })
	if n := s.stats.NotRegistered.Load() - before; n != 4 {
		t.Errorf("%d notes were ignored, want 4", n)
	}
	if got := s.TopicsOf("#"); slices.Contains(got, "no-tag") || slices.Contains(got, "%RETRY%group") {
		t.Errorf("invalid notes were accepted as first-level topics: %v", got)
	}
}

// The queues of an existing topic are never changed, regardless of who created it.

func TestQueuesAreNeverChanged(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := openNode(t, c.Namesrv(), nodeOptions{TopicQueues: 2, StaticFirstTopics: []string{"theirs"}})
	addr := s.cluster.Masters()[0].Addr()
	if err := s.client.CreateTopic(t.Context(), addr, remoting.TopicConfig{Topic: "theirs", ReadQueues: 5, WriteQueues: 5}); err != nil {
		t.Fatal(err)
	}
	// Publish immediately, so that the name server may not know the topic yet.
	if got := selectedTopic(t, s, "theirs/a"); got != "theirs" {
		t.Fatalf("theirs/a goes to topic %s", got)
	}
	conf, err := s.client.TopicConfig(t.Context(), addr, "theirs")
	if err != nil || conf.ReadQueues != 5 || conf.WriteQueues != 5 {
		t.Errorf("topic config is %+v, %v", conf, err)
	}
	testutil.Eventually(t, "its queues are known", func() bool {
		r, err := s.cluster.FetchTopic(t.Context(), "theirs")
		return err == nil && len(r.Writable()) == 5
	})
}

// Nodes that create the same topic concurrently agree on the topic and its number of queues.

func TestNodesCreateTopicConcurrently(t *testing.T) {
	c := rocketmqtest.Shared(t)
	var wg sync.WaitGroup
	nodes := []*testNode{
		openNode(t, c.Namesrv(), nodeOptions{}), openNode(t, c.Namesrv(), nodeOptions{}), openNode(t, c.Namesrv(), nodeOptions{}),
	}
	chosen := make([]cluster.QueueName, len(nodes))
	for i, s := range nodes {
		wg.Go(func() {
			q, err := s.SelectQueue("at-once/topic")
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

// If a topic that is in use is deleted, the next publish recreates it.
func TestDeletedTopicIsRecreated(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{TimerWheel: true})
	s := openNode(t, c.Namesrv(), nodeOptions{QueueFailover: 2 * time.Second, RouteInterval: 100 * time.Millisecond})
	selectedTopic(t, s, "deleted/a")
	r := s.cluster.KnownTopic("deleted")
	testutil.Must(t, c.Broker(0).DeleteTopic(t.Context(), "deleted"))
	testutil.Eventually(t, "the topic has no writable queues", func() bool { return len(r.Writable()) == 0 })
	testutil.Eventually(t, "the topic is recreated", func() bool {
		_, err := s.SelectQueue("deleted/a")
		return err == nil && r.IsPresent()
	})
}

// A restarted name server knows no topics until the brokers register again. Meanwhile publishes
// continue, and no topic is recreated.

func TestNameServerRestart(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{})
	s := openNode(t, c.Namesrv(), nodeOptions{QueueFailover: time.Second, RouteInterval: 100 * time.Millisecond})
	q := selectedQueue(t, s, "f/a")
	created := s.stats.TopicsCreated.Load()
	// The paused broker cannot register until it resumes.
	for _, do := range []func() error{c.Broker(0).Pause, c.NameServer().Kill, c.NameServer().Start} {
		if err := do(); err != nil {
			t.Fatal(err)
		}
	}
	testutil.Eventually(t, "the name server reports that the topic does not exist",
		func() bool { return !s.cluster.KnownTopic("f").IsPresent() })
	dropped := time.Now()
	testutil.Eventually(t, "twice QueueFailover has passed", func() bool {
		if got, err := s.SelectQueue("f/a"); err != nil || got != q {
			t.Fatalf("SelectQueue returned %v, %v", got, err)
		}
		return !isRouted(s.cluster.KnownTopic("f"), q.Broker) && time.Since(dropped) > 2*time.Second
	})
	if err := c.Broker(0).Resume(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the broker has registered again", s.cluster.KnownTopic("f").IsPresent)
	if got, err := s.SelectQueue("f/a"); err != nil || got != q || s.stats.TopicsCreated.Load() != created {
		t.Errorf("SelectQueue returned %v, %v; %d topics were created", got, err, s.stats.TopicsCreated.Load()-created)
	}
}

// One of two brokers becomes unavailable and then recovers.

func TestTwoBrokers(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Brokers: 2})
	s := openNode(t, c.Namesrv(), nodeOptions{QueueFailover: 3 * time.Second, RouteInterval: 100 * time.Millisecond, TopicQueues: 2})
	selectedTopic(t, s, "f/a")
	r := s.cluster.KnownTopic("f")
	testutil.Eventually(t, "both brokers have the topic", func() bool { return len(r.Writable()) == 4 })

	t.Run("killed", func(t *testing.T) { brokerKilled(t, c, s, r) })
	t.Run("paused", func(t *testing.T) { brokerPaused(t, c, s) })
}

// brokerKilled checks that the topics of a killed broker first wait for it to return, then move to
// the other broker, and move back after it restarts.

func brokerKilled(t *testing.T, c *rocketmqtest.Cluster, s *testNode, r *cluster.Topic) {
	killed := s.cluster.BrokerNamed(c.Broker(1).Name)
	lastRouted := time.Now()
	if err := c.Broker(1).Kill(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the route drops the broker", func() bool {
		now := time.Now()
		if !isRouted(r, killed) {
			return true
		}
		lastRouted = now
		return false
	})
	if n := len(r.Writable()); n != 4 {
		t.Errorf("%d queues are writable right after the kill, want all 4 until QueueFailover has passed", n)
	}
	testutil.Eventually(t, "its topics move to the other broker", func() bool { return len(r.Writable()) == 2 })
	if d := time.Since(lastRouted); d < 3*time.Second {
		t.Errorf("the topics moved after %v, want QueueFailover", d)
	}
	if n := len(r.Queues()); n != 4 {
		t.Errorf("%d queues are known, want 4", n)
	}
	if got := selectedTopic(t, s, "made-meanwhile/a"); got != "made-meanwhile" {
		t.Errorf("a new topic goes to %s", got)
	}
	if err := c.Broker(1).Start(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "its topics move back", func() bool { return len(r.Writable()) == 4 })
	testutil.Eventually(t, "the topic created during the outage is created on the restarted broker",
		func() bool { return len(s.cluster.KnownTopic("made-meanwhile").Writable()) == 4 })
}

// brokerPaused checks that a hung broker is not used until it responds again, and that topics
// created in the meantime are then created on it too.

func brokerPaused(t *testing.T, c *rocketmqtest.Cluster, s *testNode) {
	slow := openNode(t, c.Namesrv(), nodeOptions{RouteInterval: 100 * time.Millisecond, TopicQueues: 2})
	if err := c.Broker(1).Pause(); err != nil {
		t.Fatal(err)
	}
	if got := selectedTopic(t, slow, "made-half/a"); got != "made-half" {
		t.Errorf("a new topic goes to %s", got)
	}
	if n := len(slow.cluster.KnownTopic("made-half").Writable()); n != 2 {
		t.Errorf("the topic has %d queues, want the 2 of the responsive broker", n)
	}
	b := s.cluster.BrokerNamed(c.Broker(1).Name)
	s.cluster.FailOver(b)
	if n := len(s.cluster.KnownTopic("f").Writable()); n != 2 {
		t.Errorf("%d queues are writable, want only those of the other broker", n)
	}
	if err := c.Broker(1).Resume(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the broker has recovered", func() bool {
		return b.MayWrite() && len(s.cluster.KnownTopic("f").Writable()) == 4
	})
	testutil.Eventually(t, "the topic is created on the recovered broker",
		func() bool { return len(slow.cluster.KnownTopic("made-half").Writable()) == 4 })
	// Each note goes to a random broker, so five notes probably reach both brokers. The node must
	// still read notes from the broker that lost its connections and hung.
	for _, first := range []string{"after-1", "after-2", "after-3", "after-4", "after-5"} {
		selectedTopic(t, slow, first+"/a")
		testutil.Eventually(t, first+" is found by the other node", func() bool { return knows(s, first) })
	}
}

// isRouted reports whether the topic's routes list the broker.
func isRouted(r *cluster.Topic, b *cluster.Broker) bool {
	queues, _ := r.RouteTo(b)
	return len(queues) > 0
}

// An account without any permissions gets clear errors and does not retry forever.

func TestAccessDenied(t *testing.T) {
	for _, version := range []string{rocketmqtest.V497, rocketmqtest.Default} {
		t.Run(version, func(t *testing.T) {
			c := rocketmqtest.Start(t, rocketmqtest.Options{
				Version: version, ACL: &rocketmqtest.ACL{AccessKey: "somebody", SecretKey: "12345678"},
			})
			s := openNode(t, c.Namesrv(), nodeOptions{DefaultTopic: "MQTT_DEFAULT"})
			_, err := s.SelectQueue("f/a")
			if !errors.Is(err, store.ErrTopic) {
				t.Errorf("%v, want ErrTopic", err)
			}
			if err := s.cluster.CreateTopicOn(t.Context(), s.cluster.Masters()[0], "g", 1); !cluster.IsForbidden(err) {
				t.Errorf("%v is not classified as an access control error", err)
			}
			if n := s.stats.TopicsRefused.Load(); n != 2 {
				t.Errorf("%d topics were refused, want f and the default topic", n)
			}
		})
	}
}

func TestBrokerInternalTopicsAreReserved(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{TimerWheel: true})
	s := openNode(t, c.Namesrv(), nodeOptions{})
	all, err := s.client.TopicConfigs(t.Context(), c.Broker(0).Addr)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{
		"SELF_TEST_TOPIC", "rmq_sys_wheel_timer", "DefaultCluster", c.Broker(0).Name, "RMQ_SYS_TRANS_HALF_TOPIC",
	} {
		reserved, known := s.cluster.IsReserved(name)
		if _, exists := all[name]; !exists || !known || (!reserved && !topic.Reserved(name)) {
			t.Errorf("%s: exists %t, reserved %t %t", name, exists, reserved, topic.Reserved(name))
		}
	}
}

func TestNewBrokerReservesItsName(t *testing.T) {
	p := testkit.StartPeer(t)
	// listed replaces the name server's broker list. An empty string restores broker-a.
	listed := func(brokers string) {
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != testkit.CodeGetClusterInfo || brokers == "" {
				return false
			}
			r.Reply(0, "", nil, []byte(brokers))
			return true
		})
	}
	listed(`{"brokerAddrTable":{}}`)
	s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", RouteInterval: time.Hour})
	listed("")
	p.AddTopic("broker-a", 1)
	if got := selectedTopic(t, s, "broker-a/x"); got != "MQTT_DEFAULT" {
		t.Errorf("broker-a/x goes to topic %s", got)
	}
	// A topic that is already in use is also redirected when a broker takes its name.
	if got := selectedTopic(t, s, "fleet/x"); got != "fleet" {
		t.Errorf("fleet/x goes to topic %s", got)
	}
	listed(fmt.Sprintf(`{"brokerAddrTable":{"fleet":{"brokerAddrs":{0:%q},"brokerName":"fleet"}}}`, p.Server.Addr()))
	if err := s.cluster.FetchBrokers(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := selectedTopic(t, s, "fleet/x"); got != "MQTT_DEFAULT" {
		t.Errorf("fleet/x goes to topic %s", got)
	}
	if got := s.TopicsOf("fleet/#"); !slices.Contains(got, "fleet") {
		t.Errorf("existing messages in fleet would not be read: %v", got)
	}
}
