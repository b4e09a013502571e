//go:build long

package rocketmq

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// inbox is the topics and payloads of what came to the sink.

type inbox struct {
	mu   sync.Mutex
	came []string
}

func (i *inbox) take(batch []store.Record) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range batch {
		i.came = append(i.came, r.Topic+" "+string(r.Payload))
	}
}

func (i *inbox) has(what string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Contains(i.came, what)
}

// What RocketMQ has for itself is no topic for clients' messages. Those that an earlier version has put into the topic of a broker's name still come.

func TestTopicsOfRocketMQItself(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := node(t, c)
	own := c.Broker(0).Name
	for _, name := range []string{own, "DefaultCluster", "TBW102", "%RETRY%group", "DefaultCluster_REPLY_TOPIC", "MQTT_SYS_SESSION"} {
		if got := placed(t, s, name+"/x"); got != "MQTT_DEFAULT" {
			t.Errorf("%s/x is in %s", name, got)
		}
	}
	if got := s.registry.TopicsOf(own + "/#"); slices.Contains(got, own) {
		t.Errorf("%s/# is in %v", own, got)
	}
	before := &inbox{}
	s.Start(store.Events{Records: before.take})
	if err := s.registry.WriteNote(t.Context(), s.cluster.KnownTopic(s.registry.Topic()).Queues()[0], "MQTT_SYS", []byte(own)); err != nil { // as an earlier version has
		t.Fatal(err)
	}
	testutil.Eventually(t, "it is known", func() bool { return slices.Contains(s.registry.TopicsOf(own+"/#"), own) })
	if _, err := s.Watch(own + "/#"); err != nil {
		t.Fatal(err)
	}
	app(t, s, own, own+"/old", "1")
	s.Append(&store.Message{Topic: own + "/new", Payload: []byte("2"), QoS: 1}, nil, 0)
	testutil.Eventually(t, "both come", func() bool { return before.has(own+"/old 1") && before.has(own+"/new 2") })
	if got := placed(t, s, own+"/x"); got != "MQTT_DEFAULT" {
		t.Errorf("it is in %s", got)
	}
}

// app sends a message as an application does.

func app(t *testing.T, s *Store, to, name, payload string) {
	t.Helper()
	r, err := s.cluster.FetchTopic(t.Context(), to)
	if err != nil {
		t.Fatal(err)
	}
	_, err = s.client.SendSync(t.Context(), r.Queues()[0].Broker.Addr(), &remoting.SendRequest{
		Topic: to, Born: time.Now(), Properties: "mqttTopic\x01" + name + "\x02", Body: []byte(payload),
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A broker that starts brings topics along of which no client's message may be in.

// The topic of a broker that has come since the last look at the cluster is not taken for one that somebody made.

// An application may be the first to send to a topic that a client has subscribed to by name: whoever subscribes to everything gets that too, at any node.

func TestSubscribedTopicsAreKnown(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := node(t, c), node(t, c)
	everything := &inbox{}
	there.Start(store.Events{Records: everything.take})
	here.Start(store.Events{})
	before, after := fresh(t, "before"), fresh(t, "after")
	mustCreate := func(name string) {
		t.Helper()
		err := here.client.CreateTopic(t.Context(), c.Broker(0).Addr, remoting.TopicConfig{Topic: name, ReadQueues: 1, WriteQueues: 1})
		if err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, name+" has a route", func() bool { _, err := here.client.Route(t.Context(), name); return err == nil })
	}
	mustCreate(before)
	for _, w := range []struct {
		s      *Store
		filter string
	}{{there, "#"}, {here, before + "/x"}, {here, after + "/x"}} {
		if _, err := w.s.Watch(w.filter); err != nil {
			t.Fatal(err)
		}
	}
	mustCreate(after)
	for _, first := range []string{before, after} {
		app(t, here, first, first+"/x", "1")
		testutil.Eventually(t, first+" comes to who wants everything", func() bool { return everything.has(first + "/x 1") })
	}
}
