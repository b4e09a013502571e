//go:build long

package rocketmq

import (
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// inbox is a sink that records the topic and payload of each message.

type inbox struct {
	mu       sync.Mutex
	received []string
}

func (i *inbox) take(batch []store.Record) {
	i.mu.Lock()
	defer i.mu.Unlock()
	for _, r := range batch {
		i.received = append(i.received, r.Topic+" "+string(r.Payload))
	}
}

func (i *inbox) has(what string) bool {
	i.mu.Lock()
	defer i.mu.Unlock()
	return slices.Contains(i.received, what)
}

// Client messages never go to RocketMQ's internal topics, such as the topic named after a broker.
// Messages that an earlier rocketmqtt version stored in such a topic are still delivered.

func TestRocketMQInternalTopics(t *testing.T) {
	c := rocketmqtest.Shared(t)
	s := openNode(t, c)
	own := c.Broker(0).Name
	for _, name := range []string{own, "DefaultCluster", "TBW102", "%RETRY%group", "DefaultCluster_REPLY_TOPIC", "MQTT_SYS_SESSION"} {
		if got := selectedTopic(t, s, name+"/x"); got != "MQTT_DEFAULT" {
			t.Errorf("%s/x goes to topic %s", name, got)
		}
	}
	if got := s.registry.TopicsOf(own + "/#"); slices.Contains(got, own) {
		t.Errorf("%s/# covers %v", own, got)
	}
	before := &inbox{}
	s.Start(store.Events{Records: before.take})
	// Register the topic as an earlier version would have.
	if _, err := s.registry.Notes.Write(t.Context(), s.registry.Notes.LiveQueues()[0], "MQTT_SYS", []byte(own)); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the topic is known", func() bool { return slices.Contains(s.registry.TopicsOf(own+"/#"), own) })
	if _, err := s.Watch(own + "/#"); err != nil {
		t.Fatal(err)
	}
	sendAsApp(t, s, own, own+"/old", "1")
	s.Append(&store.Message{Topic: own + "/new", Payload: []byte("2"), QoS: 1}, nil, 0)
	testutil.Eventually(t, "both messages arrive", func() bool { return before.has(own+"/old 1") && before.has(own+"/new 2") })
	if got := selectedTopic(t, s, own+"/x"); got != "MQTT_DEFAULT" {
		t.Errorf("new messages go to topic %s", got)
	}
}

// sendAsApp sends a message the way a RocketMQ application would.

func sendAsApp(t *testing.T, s *Store, to, name, payload string) {
	t.Helper()
	r, err := s.cluster.FetchTopic(t.Context(), to)
	if err != nil {
		t.Fatal(err)
	}
	_, err = remotingtest.SendSync(s.client.Send, r.Queues()[0].Broker.Addr(), &remoting.SendRequest{
		Topic: to, Born: time.Now(), Properties: "mqttTopic\x01" + name + "\x02", Body: []byte(payload),
	})
	if err != nil {
		t.Fatal(err)
	}
}

// Suppose that another cell has created a first-level topic. If some client's filter names that
// topic literally, subscribers to # receive its messages too, on any node.

func TestSubscribedTopicsAreKnown(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := openNode(t, c), openNode(t, c)
	everything := &inbox{}
	there.Start(store.Events{Records: everything.take})
	here.Start(store.Events{})
	before, after := freshName(t, "before"), freshName(t, "after")
	mustCreate := func(name string) {
		t.Helper()
		err := here.client.CreateTopic(t.Context(), c.Broker(0).Addr,
			remoting.TopicConfig{Topic: name, ReadQueues: 1, WriteQueues: 1, SysFlag: remoting.SysFlagMQTT})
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
		sendAsApp(t, here, first, first+"/x", "1")
		testutil.Eventually(t, first+" reaches the subscriber to #", func() bool { return everything.has(first + "/x 1") })
	}
}
