package registry

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

func TestNewFirstLevelBecomesATopic(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", TopicQueues: 3})
	if got := placedAt(t, s, "f/a"); got != "f" {
		t.Errorf("f/a is in %s", got)
	}
	if n := len(s.cluster.KnownTopic("f").Queues()); n != 3 {
		t.Errorf("it has %d queues, want 3", n)
	}
	if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 || string(got[0]) != "f" {
		t.Errorf("the registry has %q", got)
	}
	if s.cluster.KnownTopic("MQTT_DEFAULT") != nil {
		t.Error("the default topic was made though nobody needs it")
	}
	before := p.Asked[testkit.AskRoute].Load() + p.Asked[testkit.AskCreate].Load()
	if placedAt(t, s, "/f/b") != "f" {
		t.Error("a leading slash counts")
	}
	if now := p.Asked[testkit.AskRoute].Load() + p.Asked[testkit.AskCreate].Load(); now != before {
		t.Errorf("%d more requests for what is known", now-before)
	}
}

// A topic that exists is taken as it is.
func TestTopicThatExists(t *testing.T) {
	p := testkit.StartPeer(t)
	p.AddTopic("f", 5)
	s := routedNode(t, p.Server.Addr(), routedOptions{TopicQueues: 3})
	placedAt(t, s, "f/a")
	if n := len(s.cluster.KnownTopic("f").Writable()); n != 5 {
		t.Errorf("%d queues, want the 5 that it had", n)
	}
	if n := p.Asked[testkit.AskCreate].Load(); n != 1 {
		t.Errorf("%d topics were created, want the registry alone", n)
	}
}

func TestDefaultTopic(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 2})
	for _, topic := range []string{
		"Größe/x", "", "/", "//x", "a b", "%RETRY%g/x", "MQTT_SYS_TOPIC/x", "TBW102", "MQTT_DEFAULT/x",
		"broker-a/x", "DefaultCluster/x", // RocketMQ has topics of these names, for itself
	} {
		if got := placedAt(t, s, topic); got != "MQTT_DEFAULT" {
			t.Errorf("%q is in %s", topic, got)
		}
	}
	for _, first := range []string{"one", "two"} {
		if got := placedAt(t, s, first+"/x"); got != first {
			t.Errorf("%s/x is in %s", first, got)
		}
	}
	asked := p.Asked[testkit.AskRoute].Load()
	for i := range 100 {
		if got := placedAt(t, s, fmt.Sprintf("device-%d/x", i)); got != "MQTT_DEFAULT" {
			t.Fatalf("beyond the limit: it is in %s", got)
		}
	}
	if n := p.Asked[testkit.AskRoute].Load() - asked; n > 20 { // refresh may ask meanwhile
		t.Errorf("%d routes were asked for", n)
	}
}

func TestNoDefaultTopic(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	if _, err := s.FindPlace("Größe/x"); !errors.Is(err, store.ErrTopic) {
		t.Errorf("%v, want ErrTopic", err)
	}
	p.Deny(testkit.AskCreate, "f")
	if _, err := s.FindPlace("f/x"); !errors.Is(err, store.ErrTopic) {
		t.Errorf("may not be created: %v, want ErrTopic", err)
	}
}

// What RocketMQ refuses is not asked for with each publish.
func TestCreationDenied(t *testing.T) {
	p := testkit.StartPeer(t)
	p.AddTopic("MQTT_DEFAULT", 2)
	p.AddTopic("there", 2)
	p.Deny(testkit.AskCreate, "")
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT"})
	for range 10 {
		if got := placedAt(t, s, "f/x"); got != "MQTT_DEFAULT" {
			t.Errorf("f/x is in %s", got)
		}
	}
	if n := p.Asked[testkit.AskCreate].Load(); n != 1 {
		t.Errorf("it was tried to create it %d times", n)
	}
	// The registry may not be created either: this node alone knows of the topic.
	if got := placedAt(t, s, "there/x"); got != "there" {
		t.Errorf("there/x is in %s", got)
	}
	if got := s.TopicsOf("#"); !slices.Contains(got, "there") {
		t.Errorf("# is in %v", got)
	}
	if !s.isSilent() || s.stats.TopicsRefused.Load() != 1 {
		t.Errorf("refused %d", s.stats.TopicsRefused.Load())
	}
	// When it is allowed, it is made up for.
	p.Deny(0, "")
	s.notes.silent.Store(0)
	s.renewFirstLevels(t.Context())
	if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 || string(got[0]) != "there" {
		t.Errorf("the registry has %q", got)
	}
}

// An account may see routes and no more: it uses what exists.
func TestListOfBrokersDenied(t *testing.T) {
	p := testkit.StartPeer(t)
	p.AddTopic("MQTT_DEFAULT", 2)
	p.AddTopic("there", 2)
	p.Deny(testkit.AskCluster, "")
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT"})
	for topic, want := range map[string]string{"there/x": "there", "f/x": "MQTT_DEFAULT", "broker-a/x": "MQTT_DEFAULT"} {
		if got := placedAt(t, s, topic); got != want {
			t.Errorf("%s is in %s", topic, got)
		}
	}
}

func TestDefaultTopicDenied(t *testing.T) {
	p := testkit.StartPeer(t)
	p.Deny(testkit.AskCreate, "")
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT"})
	for range 5 {
		if _, err := s.FindPlace("Größe/x"); !errors.Is(err, store.ErrTopic) {
			t.Errorf("%v, want ErrTopic", err)
		}
	}
	if n := p.Asked[testkit.AskCreate].Load(); n != 1 {
		t.Errorf("it was tried to create it %d times", n)
	}
}

// Clients choose first levels; what is remembered of refusals has a limit, beyond which RocketMQ is not asked.
func TestRefusalsAreBounded(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	for i := range 3 * refusedParts * refusedMost {
		s.noteRefused(fmt.Sprintf("f%d", i), cluster.ErrRefused)
	}
	total := 0
	for i := range s.refused {
		total += len(*s.refused[i].Load())
	}
	if total > refusedParts*refusedMost {
		t.Errorf("%d are remembered", total)
	}
	if !s.isRefused("never-asked") {
		t.Error("RocketMQ is asked for each though it has refused very many")
	}
	if s.refusedPart("x").Load() == nil {
		t.Error("not all parts are used")
	}
}

func TestConcurrentPublishersCreateOnce(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{})
	var wg sync.WaitGroup
	for i := range 50 {
		wg.Go(func() {
			if q, err := s.FindPlace(fmt.Sprintf("f/%d", i)); err != nil || q.Name.Topic != "f" {
				t.Error(q, err)
			}
		})
	}
	wg.Wait()
	if n := p.Asked[testkit.AskCreate].Load(); n != 2 {
		t.Errorf("%d topics were created, want f and the registry", n)
	}
	if got := p.Queue(DefaultPrefix.Registry(), 0); len(got) != 1 {
		t.Errorf("it was registered %d times", len(got))
	}
}

func TestStaticFirstTopics(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", StaticFirstTopics: []string{"st"}, MaxFirstTopics: 1})
	if n := p.Asked[testkit.AskCreate].Load(); n != 0 {
		t.Errorf("%d topics were created at the start", n)
	}
	for filter, want := range map[string][]string{
		"st/#": {"MQTT_DEFAULT", "st"}, "#": {"MQTT_DEFAULT", "st"}, "+/x": {"MQTT_DEFAULT", "st"}, "/+/x": {"MQTT_DEFAULT", "st"},
		"f/#": {"MQTT_DEFAULT", "f"}, "/f/#": {"MQTT_DEFAULT", "f"}, "Größe/+": {"MQTT_DEFAULT"}, "broker-a/#": {"MQTT_DEFAULT"},
		"MQTT_DEFAULT": {"MQTT_DEFAULT"},
	} {
		got := s.TopicsOf(filter)
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("%s is in %v, want %v", filter, got, want)
		}
	}
	placedAt(t, s, "f/x")
	if got := placedAt(t, s, "st/x"); got != "st" {
		t.Errorf("a static one is in %s though it does not count", got)
	}
	for _, bad := range []routedOptions{
		{StaticFirstTopics: []string{"a/b"}}, {StaticFirstTopics: []string{"broker-a"}}, {DefaultTopic: "MQTT_SYS_X"}, {DefaultTopic: "ä"},
	} {
		if err := closedNode(t, p.Server.Addr(), bad).Open(t.Context()); !errors.Is(err, store.ErrTopic) {
			t.Errorf("%+v: %v, want ErrTopic", bad, err)
		}
	}
}

// A publish to what is known takes no memory.
func TestPlaceAllocatesNothing(t *testing.T) {
	p := testkit.StartPeer(t)
	s := routedNode(t, p.Server.Addr(), routedOptions{DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 1})
	for _, topic := range []string{"f/some/topic", "Größe/x", "beyond-the-limit/x"} {
		placedAt(t, s, topic)
		testkit.Allocates(t, "place of "+topic, 0, func() { _, _ = s.FindPlace(topic) })
	}
}

func BenchmarkPlace(b *testing.B) {
	p := testkit.StartPeer(b)
	s := routedNode(b, p.Server.Addr(), routedOptions{RouteInterval: time.Hour})
	placedAt(b, s, "f/some/topic")
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			_, _ = s.FindPlace("f/some/topic")
		}
	})
}
