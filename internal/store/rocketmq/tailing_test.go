package rocketmq

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startReader opens a store that passes its live messages to a checkingSink.
func startReader(t *testing.T, f *testkit.FakeCluster, o Options) (*testStore, *checkingSink) {
	t.Helper()
	s, sink := startStore(t, f, o), &checkingSink{t: t}
	s.Start(store.Events{Records: sink.take})
	return s, sink
}

func (s *testStore) watch(t *testing.T, filter string) []store.Position {
	t.Helper()
	at, err := s.Watch(filter)
	testutil.Must(t, err)
	return at
}

// linger does what the store would do after a long time without new watches.
func (s *testStore) linger() {
	s.source.LeaveIdle(time.Now())
	s.source.LeaveIdle(time.Now().Add(time.Hour))
}

// fromApplication returns a message as a RocketMQ application writes it. The payload is its key.
func fromApplication(topic, payload string) testkit.Sent {
	props := fmt.Appendf(nil, "%s\x01%s\x02%s\x01%s\x02", codec.PropUniqKey, payload, codec.PropTopic, topic)
	return testkit.Sent{Topic: topic, Payload: payload, Raw: message.BatchEntry{Body: []byte(payload), Properties: props}}
}

// fromNode is like fromApplication, for a QoS 1 message of another node.
func fromNode(topic, payload string) testkit.Sent {
	m := fromApplication(topic, payload)
	m.Raw.Properties = append(m.Raw.Properties, "mqttNode\x01n\x02qosLevel\x011\x02"...)
	return m
}

func storedAgo(d time.Duration, m testkit.Sent) testkit.Sent {
	m.At = time.Now().Add(-d).UnixMilli()
	return m
}

// write appends messages to a queue, which is given as topic/ID. Those without a store time get the
// current time.
func write(b *testkit.FakeBroker, queue string, all ...testkit.Sent) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	for _, m := range all {
		if m.At == 0 {
			m.At = time.Now().UnixMilli()
		}
		b.Log[queue] = append(b.Log[queue], m)
	}
}

func setQueues(f *testkit.FakeCluster, topic string, n int) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Topics[topic] = n
}

// A topic is tailed from its end, and until it has had no watch for Linger.
func TestTailingFollowsTheWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		s, sink := startReader(t, f, Options{})
		write(b, "t/0", fromNode("t/a", "before"))
		if at := s.watch(t, "t/a"); at[0].Offset != 1 || s.Next(at[0].Queue) != 1 {
			t.Errorf("the watch starts at %v, and live delivery at %d", at, s.Next(at[0].Queue))
		}
		write(b, "t/0", fromNode("t/a", "first"))
		sink.expect("first")

		now := time.Now()
		expectAfter := func(d time.Duration, want bool, why string) {
			t.Helper()
			now = now.Add(d)
			s.source.LeaveIdle(now)
			if s.Consumes("t") != want {
				t.Fatalf("%s: Consumes is %t", why, !want)
			}
		}
		s.watch(t, "t/b")
		s.Unwatch("t/a")
		expectAfter(0, true, "one watch remains")
		expectAfter(2*consume.Linger, true, "one watch remains")
		s.Unwatch("t/b")
		expectAfter(0, true, "the last watch has just ended")
		expectAfter(consume.Linger, true, "the topic lingers")
		s.watch(t, "t/a")
		s.Unwatch("t/a")
		expectAfter(time.Second, true, "a short watch has just ended")
		expectAfter(consume.Linger+time.Second, false, "the topic has lingered")

		write(b, "t/0", fromNode("t/a", "unwatched"))
		s.watch(t, "t/a")
		write(b, "t/0", fromNode("t/a/", "second"))
		sink.expect("first second")
		if !s.source.HasTrailingSlashes() {
			t.Error("the trailing slash was not noticed")
		}
	})
}

// If a topic is watched again while its stopped tailer is still in the sink, the calls of the sink
// do not overlap.
func TestNewTailerWaitsForTheStoppedOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		s, sink, release := startStore(t, f, Options{}), &checkingSink{t: t}, make(chan struct{})
		s.Start(store.Events{Records: func(recs []store.Record) {
			sink.take(recs)
			testutil.Hold(t, release)
		}})
		s.watch(t, "t/#")
		write(f.Brokers[0], "t/0", fromNode("t/a", "first"))
		sink.expect("first")

		s.Unwatch("t/#")
		s.linger()
		synctest.Wait()
		watched := make(chan error, 1)
		go func() {
			_, err := s.Watch("t/#")
			watched <- err
		}()
		testutil.WhenIdle(t, "the watch waits for the sink", func() bool { return len(watched) == 0 })
		if err := s.source.AwaitEnd("t"); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("AwaitEnd returned %v before tailing had begun", err)
		}

		close(release)
		testutil.Must(t, testutil.Receive(t, watched))
		write(f.Brokers[0], "t/0", fromNode("t/a", "second"))
		sink.expect("first second")
	})
}

// A watch starts after the acknowledged messages, even if the tailer has not read them, but never
// after a message that is still to come.
func TestWatchStartsAfterAcknowledgedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n == 0 {
				return testkit.Reply{Code: remoting.CodeMessageIllegal}
			}
			return testkit.Reply{Append: true}
		}
		f.SlowDownReaders("t", time.Second)
		s := startStore(t, f, Options{})
		s.watch(t, "t/#")

		for stored := range int64(3) {
			publishAndWait(t, s, "t/a") // The first one is rejected.
			if at := s.watch(t, "t/#"); at[0].Offset != stored {
				t.Errorf("after %d stored messages, a watch starts at %v", stored, at)
			}
		}
	})
}

// Existing watches get all messages of a queue that is added to their topic, whereas a new watch
// starts at its end.
func TestAddedQueueIsTailedFromItsStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		s, sink := startReader(t, f, Options{})
		s.watch(t, "t/#")
		setQueues(f, "t", 2)
		write(f.Brokers[0], "t/1", fromNode("t/a", "a"))
		sink.expect("a")

		f.SlowDownReaders("t", 10*time.Millisecond)
		setQueues(f, "t", 3)
		write(f.Brokers[0], "t/2", fromNode("t/a", "b"), fromNode("t/a", "c"), fromNode("t/a", "d"))
		route, err := s.cluster.FetchTopic(t.Context(), "t")
		testutil.Must(t, err)
		if at, want := s.watch(t, "t/#"), (store.Position{Queue: route.Queues()[2].Key, Offset: 3}); !slices.Contains(at, want) {
			t.Errorf("the new watch starts at %v, want %v", at, want)
		}
		sink.expect("a b c d")
	})
}

// A queue that cannot be read is left out of a watch, is reported, and is retried at a moderate
// rate. It never looks as if it had no messages, and none of them is lost.
func TestWatchOfUnreadableQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		var pulls atomic.Int64
		b.Hook = func(r *remotingtest.Request) bool { // A busy loop would stop the clock.
			return r.Code == testkit.CodePull && pulls.Add(1) > 1000
		}
		var log testutil.LogBuffer
		s, sink := startReader(t, f, Options{Logger: log.Logger()})
		repair, began := b.RefusePulls(), time.Now()
		if at := s.watch(t, "t/#"); len(at) > 0 {
			t.Errorf("the watch starts at %v", at)
		}
		write(b, "t/0", fromNode("t/a", "meanwhile"))

		testutil.WaitUntil(time.Now().Add(2 * time.Second))
		queue := s.Queues("t/#")[0]
		if _, _, _, err := s.Read(store.Position{Queue: queue}, queryFor("t/#"), 1000); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a read returned %v", err)
		}
		if d := s.ReadDelays(); len(d) != 1 || d[0].Queue != queue || d[0].Err == nil || d[0].Since.Sub(began) > time.Second {
			t.Errorf("the delays are %+v", d)
		}
		if n := pulls.Load(); n > 200 {
			t.Errorf("%d pulls in two seconds", n)
		}

		repair()
		sink.expect("meanwhile")
		if log.Count("its messages are delayed") != 1 || log.Count("broker is responding again") != 1 || len(s.ReadDelays()) > 0 {
			t.Errorf("the delays are %+v, and the log has %s", s.ReadDelays(), log.String())
		}
	})
}

// A tailer is behind until it has read what its broker has reported. That also holds on a broker
// that the operator has replaced, whose failure is expected and is not reported.
func TestReadDelaysOfReplacedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		b := f.Brokers[1]
		s, sink := startReader(t, f, Options{ReplacedBrokers: map[string]string{b.Name: "broker-a"}})
		s.watch(t, "t/#")
		f.SlowDownReaders("t", time.Second)
		write(b, "t/0", fromNode("t/a", "slow"), fromNode("t/a", "slower"))
		sink.expect("slow")
		if d := s.ReadDelays(); len(d) != 1 || d[0].Broker != b.Name || d[0].Err != nil {
			t.Errorf("the delays are %+v", d)
		}

		b.Server.Stop()
		testutil.Eventually(t, "no delay is reported", func() bool { return len(s.ReadDelays()) == 0 })
	})
}

// Without the name servers, a watch uses the last known route, or fails and leaves nothing behind.
func TestWatchWithoutNameServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Topics["u"] = 1
		s, sink := startReader(t, f, Options{})
		s.queue(t, "t/a")
		f.NameServer.Stop()

		s.watch(t, "t/#")
		write(f.Brokers[0], "t/0", fromNode("t/a", "known"))
		sink.expect("known")
		if _, err := s.Watch("u/#"); !errors.Is(err, store.ErrUnavailable) || s.Consumes("u") {
			t.Errorf("the watch of an unknown topic returned %v", err)
		}

		f.NameServer.Restart()
		testutil.Eventually(t, "the topic can be watched", func() bool {
			at, _ := s.Watch("u/#")
			return len(at) == 1
		})
		s.Unwatch("u/#")
		s.linger()
		if s.Consumes("u") {
			t.Error("the failed watch still counts")
		}
	})
}

// A filter with a leading wildcard gets the recent messages of a topic that an application has
// created, once another filter names the topic. It then keeps the topic tailed.
func TestWildcardCoversTopicsFoundLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t", "fallback")
		f.Topics["app"] = 1
		var behind atomic.Int64
		clock := func() time.Time { return time.Now().Add(-time.Duration(behind.Load())) }
		s, sink := startReader(t, f, Options{Clock: clock, DefaultTopic: "fallback"})
		s.queue(t, "t/a")
		behind.Store(int64(time.Hour))
		if at := s.watch(t, "#"); len(at) != 8 {
			t.Errorf("the watch of two topics starts at %v", at)
		}
		behind.Store(0)

		// The node cannot register the topic, and knows another one only from a list.
		defer f.System.FillDisk()()
		testutil.Must(t, s.registry.SetStatic([]string{"announced"}))
		write(f.Brokers[0], "app/0",
			storedAgo(30*time.Minute, fromApplication("app/a", "history")), storedAgo(80*time.Second, fromApplication("app/a", "recent")))
		f.SlowDownReaders("app", 10*time.Millisecond)
		if at := s.watch(t, "app/a"); !slices.Contains(at, store.Position{Queue: s.Queues("app/a")[0], Offset: 2}) {
			t.Errorf("the new watch starts at %v", at)
		}
		sink.expect("recent")

		s.Unwatch("app/a")
		s.linger()
		if got := strings.Join(s.watched(), " "); got != "announced app fallback t" {
			t.Errorf("the node tails %s", got)
		}
	})
}

// Only a session that would use the index of a topic keeps the topic tailed, also after a restart.
func TestOfflineSessionsKeepTheirTopicsTailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1)
		f.Topics = map[string]int{"t": 1, "u": 1, "empty": 1, "fallback": 1}
		o := Options{Dir: t.TempDir(), DefaultTopic: "fallback"}
		s, sink := startReader(t, f, o)
		beginSession(t, s)
		subscribe := func(filter string, qos byte) {
			done := testkit.NewResults(t)
			s.Change(&store.Change{Kind: store.Subscribe, Client: "c", Subscription: store.Subscription{Filter: filter, QoS: qos}}, done, 0)
			done.WaitAppended(1)
		}
		expectAfterLinger := func(want string) {
			t.Helper()
			for _, topic := range []string{"t", "u", "empty"} {
				s.watch(t, topic)
				s.Unwatch(topic)
			}
			s.linger()
			if got := strings.Join(s.watched(), " "); got != want {
				t.Fatalf("the node tails %q, want %q", got, want)
			}
		}

		subscribe("u/7", 0)
		subscribe("u/+/#", 1)
		subscribe("$share/g/u/7", 1)
		expectAfterLinger("")
		subscribe("t/7", 1)
		subscribe("empty/7", 1)
		expectAfterLinger("empty fallback t")

		s.watch(t, "u")
		write(f.Brokers[0], "t/0", fromNode("t/7", "x"))
		write(f.Brokers[0], "u/0", fromNode("u/7", "x"))
		sink.expect("x x")
		testutil.Must(t, s.Close())
		s, _ = startReader(t, f, o)
		testutil.Eventually(t, "only the indexed topic is tailed again", func() bool { return slices.Equal(s.watched(), []string{"t"}) })
	})
}
