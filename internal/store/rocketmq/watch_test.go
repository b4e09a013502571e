//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// openOnShared opens a store on the shared cluster, and closes it when the test ends.
func openOnShared(t *testing.T) (*rocketmqtest.Cluster, *openedStore, *checkingSink) {
	c := rocketmqtest.Shared(t)
	p := &fixture{cluster: c, dir: t.TempDir(), clock: storetest.NewClock()}
	s, err := p.open()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	h := &checkingSink{t: t}
	s.Start(store.Events{Records: h.take})
	return c, s, h
}

// A node eventually stops tailing a topic that has no watches. If the topic is watched again, each
// message published from then on is delivered exactly once.
func TestWatchAgain(t *testing.T) {
	_, s, a := openOnShared(t)
	const each = 50
	publish := func(what string) {
		var done sync.WaitGroup
		for i := range each {
			done.Add(1)
			m := &store.Message{Topic: fmt.Sprint("again/", i), QoS: 1, Payload: fmt.Appendf(nil, "%s %d", what, i)}
			s.Append(m, store.ErrorFunc(func(err error) {
				if err != nil {
					t.Error(err)
				}
				done.Done()
			}), 0)
		}
		done.Wait()
	}
	publish("before")
	for round := range 5 {
		if _, err := s.Watch("again/+"); err != nil {
			t.Fatal(err)
		}
		publish(fmt.Sprint("watched ", round))
		testutil.Eventually(t, "the messages of this round arrive", func() bool { return a.count("watched") >= (round+1)*each })
		s.Unwatch("again/+")
		s.source.LeaveIdle(time.Now())
		s.source.LeaveIdle(time.Now().Add(2 * consume.Linger))
		if n := s.countTailedQueues(); n != 0 {
			t.Fatalf("%d queues are still being tailed", n)
		}
		// A few of these may be delivered as if they had been published after the next watch.
		if round%2 == 0 {
			publish("unwatched")
		}
	}
	if n := a.count("watched"); n != 5*each {
		t.Errorf("%d messages arrived while the topic was watched, want %d", n, 5*each)
	}
	if n := a.count("before"); n == each {
		t.Error("all messages published before the first watch were delivered")
	}
}

// When a tailed topic gains new queues, every message in those queues is delivered, although no
// subscription has a start position in them.
func TestNewQueuesAreTailed(t *testing.T) {
	c, s, a := openOnShared(t)
	broker, topic := c.Broker(0).Addr, freshName(t, "grows")
	grow := func(n int32) {
		config := remoting.TopicConfig{Topic: topic, ReadQueues: n, WriteQueues: n, SysFlag: remoting.SysFlagMQTT}
		if err := s.client.CreateTopic(t.Context(), broker, config); err != nil {
			t.Fatal(err)
		}
	}
	send := func(q int32, text string) {
		if _, err := remotingtest.SendSync(s.client.Send, broker,
			&remoting.SendRequest{Topic: topic, QueueID: q, Born: time.Now(), Body: []byte(text)}); err != nil {
			t.Fatal(err)
		}
	}
	grow(2)
	testutil.Eventually(t, "the topic has a route", func() bool { _, err := s.cluster.FetchTopic(t.Context(), topic); return err == nil })
	if _, err := s.Watch(topic); err != nil {
		t.Fatal(err)
	}
	send(1, "old queue")
	grow(4)
	send(3, "new queue, at once") // The node cannot know this queue yet.
	testutil.Eventually(t, "both messages arrive", func() bool { return a.count("old queue") == 1 && a.count("new queue, at once") == 1 })
	send(2, "new queue, later")
	testutil.Eventually(t, "the last message arrives", func() bool { return a.count("new queue, later") == 1 })
}

// A subscription that is made just after a topic is created starts after all acknowledged messages,
// even if other watches were already waiting for the topic to exist.
func TestWatchRightAfterTopicCreation(t *testing.T) {
	_, s, _ := openOnShared(t)
	for i := range 5 {
		level := fmt.Sprint("moments", i)
		if _, err := s.Watch(level + "/#"); err != nil {
			t.Fatal(err)
		}
		var at store.Position
		logged := make(chan error)
		s.Append(&store.Message{Topic: level + "/x", QoS: 1, Payload: []byte("x")}, store.CompletionFunc(func(p store.Position, err error) {
			at = p
			logged <- err
		}), 0)
		testutil.Must(t, <-logged)
		begin, err := s.Watch(level + "/x")
		if err != nil {
			t.Fatal(err)
		}
		named := slices.IndexFunc(begin, func(p store.Position) bool { return p.Queue == at.Queue })
		if named < 0 || begin[named].Offset <= at.Offset {
			t.Errorf("%s: the message at %v was acknowledged, but a later subscription starts at %v", level, at, begin)
		}
	}
}

func (s *openedStore) countTailedQueues() (n int) {
	for _, name := range s.source.Subscribed() {
		n += len(s.source.Queues(name + "/#"))
	}
	return n
}
