package registry

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

func TestNewFirstLevelBecomesATopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", TopicQueues: 3})
		if got := selectedTopic(t, s, "f/a"); got != "f" {
			t.Errorf("f/a goes to topic %s", got)
		}
		if n := len(s.cluster.KnownTopic("f").Queues()); n != 3 {
			t.Errorf("the topic has %d queues, want 3", n)
		}
		if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 || string(got[0]) != "f" {
			t.Errorf("the registry has %q", got)
		}
		if s.cluster.KnownTopic("MQTT_DEFAULT") != nil {
			t.Error("the default topic was created although it is not needed")
		}
		before := p.RequestCount[testkit.CodeGetRoute].Load() + p.RequestCount[testkit.CodeCreateTopic].Load()
		if selectedTopic(t, s, "/f/b") != "f" {
			t.Error("a leading slash changed the topic")
		}
		if now := p.RequestCount[testkit.CodeGetRoute].Load() + p.RequestCount[testkit.CodeCreateTopic].Load(); now != before {
			t.Errorf("%d more requests for a known topic", now-before)
		}
	})
}

// An existing topic is used as it is.
func TestTopicThatExists(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("f", 5)
		s := openNode(t, p.Server.Addr(), nodeOptions{TopicQueues: 3, StaticFirstTopics: []string{"f"}})
		selectedTopic(t, s, "f/a")
		if n := len(s.cluster.KnownTopic("f").Writable()); n != 5 {
			t.Errorf("%d queues, want the original 5", n)
		}
		if n := p.RequestCount[testkit.CodeCreateTopic].Load(); n != 1 {
			t.Errorf("%d topics were created, want only the registry", n)
		}
	})
}

func TestDefaultTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 2})
		for _, topic := range []string{
			"Größe/x", "", "/", "//x", "a b", "%RETRY%g/x", "MQTT_SYS_TOPIC/x", "TBW102", "MQTT_DEFAULT/x",
			"broker-a/x", "DefaultCluster/x", // RocketMQ has internal topics with these names.
		} {
			if got := selectedTopic(t, s, topic); got != "MQTT_DEFAULT" {
				t.Errorf("%q goes to topic %s", topic, got)
			}
		}
		for _, first := range []string{"one", "two"} {
			if got := selectedTopic(t, s, first+"/x"); got != first {
				t.Errorf("%s/x goes to topic %s", first, got)
			}
		}
		asked := p.RequestCount[testkit.CodeGetRoute].Load()
		for i := range 1000 {
			if got := selectedTopic(t, s, fmt.Sprintf("device-%d/x", i%100)); got != "MQTT_DEFAULT" {
				t.Fatalf("a first-level topic beyond the limit goes to topic %s", got)
			}
		}
		// Each name is looked up once, because it could be an application's topic.
		if n := p.RequestCount[testkit.CodeGetRoute].Load() - asked; n > 100 {
			t.Errorf("%d routes were requested", n)
		}
	})
}

func TestNoDefaultTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		if _, err := s.SelectQueue("Größe/x"); !errors.Is(err, store.ErrTopic) {
			t.Errorf("%v, want ErrTopic", err)
		}
		p.Deny(testkit.CodeCreateTopic, "f")
		if _, err := s.SelectQueue("f/x"); !errors.Is(err, store.ErrTopic) {
			t.Errorf("with creation denied: %v, want ErrTopic", err)
		}
	})
}

// Once RocketMQ has refused to create a topic, creation is not retried for every publish.
func TestCreationDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("MQTT_DEFAULT", 2)
		p.AddTopic("there", 2)
		p.Deny(testkit.CodeCreateTopic, "")
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"there"}})
		for range 10 {
			if got := selectedTopic(t, s, "f/x"); got != "MQTT_DEFAULT" {
				t.Errorf("f/x goes to topic %s", got)
			}
		}
		if n := p.RequestCount[testkit.CodeCreateTopic].Load(); n != 1 {
			t.Errorf("%d attempts to create the topic, want 1", n)
		}
		// Creating the registry is denied as well, so only this node knows the topic.
		if got := selectedTopic(t, s, "there/x"); got != "there" {
			t.Errorf("there/x goes to topic %s", got)
		}
		if got := s.TopicsOf("#"); !slices.Contains(got, "there") {
			t.Errorf("# covers only %v", got)
		}
		if !s.isWriteSuspended() || s.stats.TopicsRefused.Load() != 1 {
			t.Errorf("writes are not suspended, or %d topics were refused instead of 1", s.stats.TopicsRefused.Load())
		}
		// Once access is granted, the topic is registered.
		p.Deny(0, "")
		s.state.suspendedUntil.Store(0)
		s.renewFirstTopics(t.Context())
		if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 || string(got[0]) != "there" {
			t.Errorf("the registry has %q", got)
		}
	})
}

// An account that may only fetch routes can still use listed topics.
func TestListOfBrokersDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("MQTT_DEFAULT", 2)
		p.AddTopic("there", 2)
		p.Deny(testkit.CodeGetClusterInfo, "")
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"there"}})
		for topic, want := range map[string]string{"there/x": "there", "f/x": "MQTT_DEFAULT", "broker-a/x": "MQTT_DEFAULT"} {
			if got := selectedTopic(t, s, topic); got != want {
				t.Errorf("%s goes to topic %s", topic, got)
			}
		}
	})
}

func TestDefaultTopicDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.Deny(testkit.CodeCreateTopic, "")
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT"})
		for range 5 {
			if _, err := s.SelectQueue("Größe/x"); !errors.Is(err, store.ErrTopic) {
				t.Errorf("%v, want ErrTopic", err)
			}
		}
		if n := p.RequestCount[testkit.CodeCreateTopic].Load(); n != 1 {
			t.Errorf("%d attempts to create the topic, want 1", n)
		}
	})
}

// Clients control first-level topics, so the table of refusals is bounded. While it is full, no
// further creations are attempted.
func TestRefusalsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		for i := range 3 * nameSetShards * maxNamesPerShard {
			s.noteRefused(fmt.Sprintf("f%d", i), cluster.ErrRefused)
		}
		total := 0
		for i := range s.refused.shards {
			total += len(s.refused.shards[i].Load().until)
		}
		if total > nameSetShards*maxNamesPerShard {
			t.Errorf("%d refusals are remembered", total)
		}
		if !s.refused.has("never-asked") {
			t.Error("creation is still attempted although the table of refusals is full")
		}
		if s.refused.shardOf("x").Load() == nil {
			t.Error("not all shards are used")
		}
	})
}

func TestConcurrentPublishersCreateOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{})
		var wg sync.WaitGroup
		for i := range 50 {
			wg.Go(func() {
				if q, err := s.SelectQueue(fmt.Sprintf("f/%d", i)); err != nil || q.Name.Topic != "f" {
					t.Error(q, err)
				}
			})
		}
		wg.Wait()
		if n := p.RequestCount[testkit.CodeCreateTopic].Load(); n != 2 {
			t.Errorf("%d topics were created, want f and the registry", n)
		}
		if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 {
			t.Errorf("the topic was registered %d times", len(got))
		}
	})
}

func TestStaticFirstTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"st"}, MaxFirstTopics: 1})
		if n := p.RequestCount[testkit.CodeCreateTopic].Load(); n != 0 {
			t.Errorf("%d topics were created at startup", n)
		}
		for filter, want := range map[string][]string{
			"st/#": {"MQTT_DEFAULT", "st"}, "#": {"MQTT_DEFAULT", "st"}, "+/x": {"MQTT_DEFAULT", "st"}, "/+/x": {"MQTT_DEFAULT", "st"},
			"f/#": {"MQTT_DEFAULT", "f"}, "/f/#": {"MQTT_DEFAULT", "f"}, "Größe/+": {"MQTT_DEFAULT"}, "broker-a/#": {"MQTT_DEFAULT"},
			"MQTT_DEFAULT": {"MQTT_DEFAULT"},
		} {
			got := s.TopicsOf(filter)
			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Errorf("%s covers %v, want %v", filter, got, want)
			}
		}
		selectedTopic(t, s, "f/x")
		if got := selectedTopic(t, s, "st/x"); got != "st" {
			t.Errorf("a static topic goes to %s, although the limit does not apply to it", got)
		}
		for _, bad := range []nodeOptions{
			{StaticFirstTopics: []string{"a/b"}},
			{StaticFirstTopics: []string{"broker-a"}},
			{DefaultTopic: "MQTT_SYS_X"},
			{DefaultTopic: "ä"},
		} {
			if err := newNode(t, p.Server.Addr(), bad).Open(t.Context()); !errors.Is(err, store.ErrTopic) {
				t.Errorf("%+v: %v, want ErrTopic", bad, err)
			}
		}
	})
}

// Selecting the queue for a known topic does not allocate.
func TestSelectQueueDoesNotAllocate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openNode(t, p.Server.Addr(), nodeOptions{DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 1})
		for _, topic := range []string{"f/some/topic", "Größe/x", "beyond-the-limit/x"} {
			selectedTopic(t, s, topic)
			testkit.Allocates(t, "SelectQueue for "+topic, 0, func() { _, _ = s.SelectQueue(topic) })
		}
	})
}

func BenchmarkSelectQueue(b *testing.B) {
	p := testkit.StartPeer(b)
	s := openNode(b, p.Server.Addr(), nodeOptions{RouteInterval: time.Hour})
	selectedTopic(b, s, "f/some/topic")
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			_, _ = s.SelectQueue("f/some/topic")
		}
	})
}
