//go:build long

package rocketmq

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/registry"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func freshName(t testing.TB, name string) string {
	t.Helper()
	return fmt.Sprintf("%s-%d", name, time.Now().UnixNano())
}

func openNode(t *testing.T, c *rocketmqtest.Cluster) *Store {
	t.Helper()
	log := slog.New(slog.DiscardHandler)
	client, err := remoting.New(remoting.Options{Namesrv: []string{c.Namesrv()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	s, err := Open(Options{
		Client: client, Dir: t.TempDir(), Logger: log, DefaultTopic: "MQTT_DEFAULT", MaxFirstTopics: 10_000,
		RouteInterval: 300 * time.Millisecond,
		Prefix:        registry.Prefix(c.SystemTopicPrefix()),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestFirstMessageOfNewTopicArrives(t *testing.T) {
	c := rocketmqtest.Shared(t)
	here, there := openNode(t, c), openNode(t, c)
	got := make(chan string, 100)
	there.Start(store.Events{Records: func(batch []store.Record) {
		for i := range batch {
			got <- batch[i].Topic
		}
	}})
	here.Start(store.Events{})
	arrives, later := freshName(t, "arrives"), freshName(t, "arrives-later")
	for _, filter := range []string{"#", later + "/+"} {
		if _, err := there.Watch(filter); err != nil {
			t.Fatal(err)
		}
	}
	topics := []string{arrives + "/a", "Größe/a", "/" + freshName(t, "arrives") + "/a", later + "/a"}
	for _, topic := range topics {
		here.Append(&store.Message{Topic: topic, Payload: []byte("x"), QoS: 1}, nil, 0)
	}
	want := map[string]bool{}
	for _, topic := range topics {
		want[topic] = true
	}
	testutil.Eventually(t, "all messages arrive", func() bool {
		for {
			select {
			case topic := <-got:
				delete(want, topic)
			default:
				return len(want) == 0
			}
		}
	})
}

func TestOldBroker(t *testing.T) {
	c := rocketmqtest.Start(t, rocketmqtest.Options{Version: rocketmqtest.V497})
	s := openRoutingStore(t, c.Namesrv(), Options{TopicQueues: 3, RouteInterval: 200 * time.Millisecond})
	if got := selectedTopic(t, s, "f/a"); got != "f" {
		t.Fatalf("f/a goes to topic %s", got)
	}
	if n := len(s.cluster.KnownTopic("f").Writable()); n != 3 {
		t.Errorf("the topic has %d queues, want 3", n)
	}
	late := openRoutingStore(t, c.Namesrv(), Options{})
	if !slices.Contains(late.registry.TopicsOf("#"), "f") {
		t.Errorf("a node that starts later knows %v", late.registry.TopicsOf("#"))
	}
	checkSearchByTime(t, s, s.logs.LogOf(s.cluster.KnownTopic("f").Queues()[0]))
}

func checkSearchByTime(t *testing.T, s *Store, q *logical.Log) {
	t.Helper()
	const before, batch = 3, 100
	send := func(n int) {
		t.Helper()
		var body []byte
		for range n {
			var err error
			body, err = message.AppendBatchEntry(body, 0, []byte("x"), nil)
			testutil.Must(t, err)
		}
		_, err := remotingtest.SendSync(s.client.Send, q.Broker.Addr(),
			&remoting.SendRequest{Topic: q.Name.Topic, QueueID: q.Name.ID, Body: body, Batch: true})
		testutil.Must(t, err)
	}
	for range before {
		send(1)
	}
	var last logical.Checkpoint
	testutil.Eventually(t, "the clock has advanced past the last store time", func() bool {
		var err error
		last, err = s.logs.CheckpointAt(t.Context(), q, before)
		return err == nil && last.Time > 0 && time.Now().UnixMilli() > last.Time
	})
	send(batch)
	testutil.Eventually(t, "the batch is stored", func() bool {
		var err error
		last, err = s.logs.CheckpointAt(t.Context(), q, before+batch)
		return err == nil && last.Time > 0
	})
	for ms, want := range map[int64]int64{0: 0, last.Time: before, last.Time + 1: before + batch} {
		at, err := s.logs.FindByTime(t.Context(), q, ms)
		if err != nil || at != want {
			near, _ := s.client.SearchOffset(t.Context(), q.Broker.Addr(), q.Name.Topic, q.Name.ID, time.UnixMilli(ms))
			t.Errorf("the first message since %d is at %d, want %d; the broker's search returns %d: %v", ms, at, want, near, err)
		}
	}
}
