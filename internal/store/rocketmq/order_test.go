package rocketmq

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/message"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// sendToTwoQueues simulates an application that sends "older" to queue 0 and "newer" to queue 1.
// The broker does not respond to the pulls of queue 0 for which isStuck returns true.
func sendToTwoQueues(t *testing.T, isStuck func(pull *remotingtest.Request) bool) *checkingSink {
	t.Helper()
	f := testkit.StartFakeCluster(t, 1, "t")
	f.Topics["t"] = 2
	b := f.Brokers[0]
	b.Hook = func(r *remotingtest.Request) bool {
		return r.Code == testkit.CodePull && r.Fields["queueId"] == "0" && isStuck(r)
	}
	s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
	h := &checkingSink{t: t}
	s.Start(store.Events{Records: h.take})
	_, err := s.Watch("t/#")
	testutil.Must(t, err)
	now := time.Now().UnixMilli()
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	b.Log["t/0"] = []testkit.Sent{{Raw: message.BatchEntry{Body: []byte("older")}, At: now}}
	b.Log["t/1"] = []testkit.Sent{{Raw: message.BatchEntry{Body: []byte("newer")}, At: now + 1}}
	return h
}

// Order is preserved even if a long poll misses a message, which happens when the message arrives
// while the broker is suspending the poll (PullRequestHoldService).
func TestOrderHoldsWhenALongPollMissesItsMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := sendToTwoQueues(t, func(pull *remotingtest.Request) bool { return pull.Fields["suspendTimeoutMillis"] != "0" })
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}

func TestAQueueThatIsStuckDoesNotStopTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := sendToTwoQueues(t, func(*remotingtest.Request) bool { return true })
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
	})
}

// After a failover, a message waits for an older one of its topic on the other broker, whose tailer
// is slower. A session that catches up reads both queues together.
func TestOrderHoldsAcrossBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Topics["t"] = 1
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			return r.Code == testkit.CodePull && r.Fields["suspendTimeoutMillis"] != "0"
		}
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
		h, a := &checkingSink{t: t}, testkit.NewResults(t)
		s.Start(store.Events{Records: h.take})
		topic := topicOn(t, s, "broker-a", 0)
		s.publish(topic, "older", a, 0)
		a.WaitAppended(1)
		s.producer.FailOver(s.queue(t, topic).Broker)
		s.publish(topic, "newer", a, 1)
		if list := a.WaitAppended(2); !slices.Contains(s.Spread(list[0].At.Queue), list[1].At.Queue) {
			t.Error("the two queues are not read together")
		}
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}

// Order also holds on a node that has seen no failure itself, because only the publisher's node has
// failed over.
func TestOrderHoldsWhenAnotherNodeFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Topics["t"] = 1
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			return r.Code == testkit.CodePull && r.Fields["suspendTimeoutMillis"] != "0"
		}
		reader, writer := startStore(t, f, Options{StaticFirstTopics: []string{"t"}}), startStore(t, f, Options{})
		h, a := &checkingSink{t: t}, testkit.NewResults(t)
		reader.Start(store.Events{Records: h.take})
		topic := topicOn(t, writer, "broker-a", 0)
		writer.publish(topic, "older", a, 0)
		a.WaitAppended(1)
		writer.producer.FailOver(writer.queue(t, topic).Broker)
		writer.publish(topic, "newer", a, 1)
		testutil.Eventually(t, "the newer message is delivered", func() bool { return h.count("newer") == 1 })
		h.mu.Lock()
		defer h.mu.Unlock()
		if want := []string{"older", "newer"}; !slices.Equal(h.payloads, want) {
			t.Errorf("delivered %q, want %q", h.payloads, want)
		}
	})
}

// delayPulls makes a broker answer the pulls of queue 0 late, with all messages that it has then.
func delayPulls(b *testkit.FakeBroker) (delay *atomic.Int64) {
	delay = new(atomic.Int64)
	var delayed sync.Map
	b.Hook = func(r *remotingtest.Request) bool {
		if r.Code != testkit.CodePull || r.Fields["queueId"] != "0" || delay.Load() == 0 {
			return false
		}
		_, isDue := delayed.LoadOrStore(r, true)
		if !isDue {
			time.AfterFunc(time.Duration(delay.Load()), func() { b.Handle(r) })
		}
		return !isDue
	}
	return delay
}

// writeInTurns writes one message to each of the given queues, as an application. It returns their
// payloads, which are their offsets in the commit log, beginning with first.
func writeInTurns(b *testkit.FakeBroker, first int64, queues ...int) (payloads string) {
	defer b.AnswerPulls()
	b.Mu.Lock()
	defer b.Mu.Unlock()
	var all []testkit.Sent
	for i, queue := range queues {
		m, key := storedAgo(0, fromApplication("t/a", fmt.Sprint(first+int64(i)))), fmt.Sprint("t/", queue)
		m.Physical = first + int64(i)
		b.Log[key], all = append(b.Log[key], m), append(all, m)
	}
	return testkit.Payloads(all)
}

// The messages of an application are delivered in the order of the commit log, even if that splits
// the responses. The tail cache holds the same messages afterward.
func TestInterleavedQueuesAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		b := f.Brokers[0]
		delayPulls(b).Store(int64(50 * time.Millisecond))
		s, sink := startReader(t, f, Options{})
		starts := s.watch(t, "t/#")

		want := writeInTurns(b, 10, 1, 0, 2, 2, 1, 0, 0, 1, 2, 1)
		sink.expect(want)
		want += " " + writeInTurns(b, 20, 0, 3, 1, 0, 3)
		sink.expect(want)

		b.RefusePulls()
		var cached []string
		for _, start := range starts {
			got, _ := s.readPages(t, start, "t/#")
			cached = append(cached, got...)
		}
		slices.Sort(cached)
		if strings.Join(cached, " ") != want || len(s.Spread(starts[0].Queue)) != len(starts) {
			t.Errorf("the cache has %v, and the queues %v are read together", cached, s.Spread(starts[0].Queue))
		}
	})
}

// A node that is far behind cannot know about a failover, so it orders each MQTT topic by store
// time. It waits only for a limited time for a tailer that is stuck, and not for a broker that is
// down.
func TestLaggingTailersMergeBrokers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		slow, fast := f.Brokers[0], f.Brokers[1]
		s, sink := startReader(t, f, Options{})
		topic := topicOn(t, s, "broker-b", 0)
		s.watch(t, "t/#")
		nth := func(n int) testkit.Sent {
			return storedAgo(time.Hour-time.Duration(n)*time.Second, fromNode(topic, fmt.Sprint(n)))
		}
		synctest.Wait()

		// No poll of the slow broker wakes up.
		writeSilently := func(all ...testkit.Sent) {
			slow.Mu.Lock()
			defer slow.Mu.Unlock()
			slow.Log["t/0"] = append(slow.Log["t/0"], all...)
		}
		testutil.WaitUntil(time.Now().Add(2 * cluster.PollCheckDelay))
		writeSilently(nth(1), nth(3), nth(4), nth(6))
		write(fast, "t/0", nth(0), nth(2), nth(5))
		sink.expect("0 1 2 3 4 5 6")

		// Neither tailer has reached its end while the other one waits for it.
		f.SlowDownReaders("t", time.Millisecond)
		write(slow, "t/0", nth(10), nth(12), nth(14))
		write(fast, "t/0", nth(11), nth(13), nth(15))
		if !testutil.Within(50*time.Millisecond, func() bool { return sink.count("15") == 1 }) {
			t.Error("the tailers wait for each other")
		}
		f.SlowDownReaders("t", 0)

		slow.RefusePulls()
		writeSilently(nth(16))
		write(fast, "t/0", nth(20))
		sink.expect("0 1 2 3 4 5 6 10 11 12 13 14 15 20")

		testkit.StopBroker(t, s.client, slow)
		testutil.Eventually(t, "the broker is down", func() bool { return !s.cluster.BrokerNamed(slow.Name).MayRead() })
		write(fast, "t/0", nth(30))
		testutil.WhenIdle(t, "the message does not wait", func() bool { return sink.count("30") == 1 })
	})
}

// With other writers, the queues of a broker that is down are still read together, but no other
// queue waits for them.
func TestSpreadOfBrokerThatIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		s, sink := startReader(t, f, Options{})
		q := s.queue(t, topicOn(t, s, "broker-b", 0))
		s.watch(t, "t/#")
		sink.expect(writeInTurns(f.Brokers[0], 1, 0))

		testkit.StopBroker(t, s.client, f.Brokers[1])
		testutil.Eventually(t, "the broker is down", func() bool { return !q.Broker.MayRead() })
		if got := s.Spread(q.Key); len(got) != 4 || !slices.Contains(got, q.Key) {
			t.Errorf("queue %x is read together with %x", q.Key, got)
		}
	})
}

// A broker that has lost the end of its commit log reuses physical offsets. What a node knew about
// the old ones must not let a message overtake.
func TestOrderHoldsAfterTheCommitLogIsTruncated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Topics["t"] = 2
		b := f.Brokers[0]
		delayPulls(b).Store(int64(50 * time.Millisecond))
		s, sink := startReader(t, f, Options{})
		s.watch(t, "t/#")
		want := writeInTurns(b, 1000, 0, 1)
		sink.expect(want)

		b.LoseTail("t/", 1, time.Time{})
		testutil.Eventually(t, "both truncations are noticed", func() bool { return s.stats.Truncations.Load() == 2 })
		for _, first := range []int64{10, 20} {
			want += " " + writeInTurns(b, first, 0, 1)
			sink.expect(want)
		}
	})
}

// A tailer that waits for a stuck queue does not delay the shutdown.
func TestCloseEndsTheWaitForOlderMessages(t *testing.T) {
	for name, newer := range map[string]testkit.Sent{"same broker": fromApplication("t/a", "x"), "other broker": fromNode("t/a", "x")} {
		testutil.Simulate(t, name, func(t *testing.T) {
			f := testkit.StartFakeCluster(t, 2, "t")
			f.Topics["t"] = 2
			s, sink := startReader(t, f, Options{})
			s.watch(t, "t/#")
			synctest.Wait()

			f.SlowDownReaders("t", time.Minute)
			older := storedAgo(2*time.Hour, fromNode("t/a", "older"))
			write(f.Brokers[0], "t/0", older)
			write(f.Brokers[1], "t/0", older)
			write(f.Brokers[1], "t/1", older)
			f.SlowDownReaders("t", 0)
			write(f.Brokers[0], "t/1", storedAgo(time.Hour, newer))
			testutil.WhenIdle(t, "the message waits", func() bool { return sink.count("") == 0 })

			closed := make(chan error, 1)
			go func() { closed <- s.Close() }()
			if !testutil.Within(2*time.Second, func() bool { return len(closed) > 0 }) {
				t.Error("the store waits for the stuck queues")
			}
			testutil.Must(t, testutil.Receive(t, closed))
		})
	}
}

// A topic may have just returned from another broker, although its newest message is where it
// belongs.
func TestOrderHoldsAfterATopicReturns(t *testing.T) {
	for _, cause := range []string{"read-only queues", "outage"} {
		testutil.Simulate(t, cause, func(t *testing.T) {
			f := startSingleQueues(t, 2)
			home, substitute := f.Brokers[0], f.Brokers[1]
			s, sink := startReader(t, f, Options{})
			topic := topicOn(t, s, home.Name, 0)
			s.watch(t, "t/#")
			if cause == "outage" {
				broker := s.queue(t, topic).Broker
				testkit.StopBroker(t, s.client, home)
				testutil.Eventually(t, "the broker is down", func() bool { return !broker.MayRead() })
				home.Server.Restart()
				testutil.Eventually(t, "the broker is read again", func() bool { return broker.MayRead() && len(s.ReadDelays()) == 0 })
			} else {
				s.setReadOnly(t, home, true)
				s.setReadOnly(t, home, false)
			}
			synctest.Wait()

			f.SlowDownReaders("t", 50*time.Millisecond)
			write(substitute, "t/0", storedAgo(time.Second, fromNode(topic, "older")))
			f.SlowDownReaders("t", 0)
			write(home, "t/0", fromNode(topic, "newer"))
			sink.expect("older newer")
		})
	}
}
