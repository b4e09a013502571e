package rocketmq

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// setReadOnly changes the route of the topic "t", and lets the node fetch it. The broker still
// accepts messages.
func (s *testStore) setReadOnly(t *testing.T, b *testkit.FakeBroker, readOnly bool) {
	t.Helper()
	b.Mu.Lock()
	b.ReadOnly = readOnly
	b.Mu.Unlock()
	_, err := s.cluster.FetchTopic(t.Context(), "t")
	testutil.Must(t, err)
}

// After a switch of queues, a message waits for its predecessor wherever that is in the old outbox,
// and is stored so much later that readers can tell their order. Other publishers do not wait.
func TestMessageWaitsForPredecessorInOldQueue(t *testing.T) {
	for _, where := range []string{"in flight", "in the next batch", "announced", "stored"} {
		testutil.Simulate(t, where, func(t *testing.T) {
			f := startSingleQueues(t, 2)
			awaitSend := holdFirstSend(t, f.Brokers[0])
			var waits waitCounter
			s := startStore(t, f, Options{BeforeWait: waits.note})
			topic, results := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)

			first, resume := messageOf("c", topic, "0", 1), func() {}
			if where != "in flight" {
				s.publishAs("d", topic, "ahead", nil, 0)
				resume = awaitSend()
			}
			if where == "announced" || where == "stored" {
				resume()
				resume = func() {}
			}
			if where == "announced" {
				first.QoS, first.Client, first.PacketID = 2, "c", 1
				resume = f.System.HoldSessionLog()
			}
			s.Append(first, results, 0)
			if where == "in flight" {
				resume = awaitSend()
			}
			synctest.Wait()

			s.setReadOnly(t, f.Brokers[0], true)
			waits.expectBlocked(t, func() { s.publishAs("c", topic, "1", results, 1) })
			testutil.Must(t, s.appendAndWait(t, messageOf("e", topic, "other", 1)).Err)
			if n := s.stats.Resent.Load(); n > 0 {
				t.Error("another publisher waited until the request had timed out")
			}
			testutil.WaitUntil(time.Now().Add(5*produce.SwitchGap - time.Millisecond))
			resume()

			testkit.InOrder(t, results.WaitAppended(2))
			older, newer := storedAt(t, f.Brokers[0], "0"), storedAt(t, f.Brokers[1], "1")
			if gap := newer.Sub(older); gap < produce.SwitchGap {
				t.Errorf("the store times are only %v apart", gap)
			}
		})
	}
}

func storedAt(t *testing.T, b *testkit.FakeBroker, payload string) time.Time {
	t.Helper()
	for _, m := range b.Appended() {
		if m.Payload == payload {
			return time.UnixMilli(m.At)
		}
	}
	t.Fatalf("%s lacks the message %q", b.Name, payload)
	return time.Time{}
}

// The topic returns to its first queue while a message waits for its predecessor, and the store
// closes during the next wait.
func TestWaitForPredecessorFollowsTheRoute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		awaitSend := holdFirstSend(t, f.Brokers[0])
		var waits waitCounter
		s := startStore(t, f, Options{BeforeWait: waits.note})
		topic, results, refused := topicOn(t, s, "broker-a", 0), testkit.NewResults(t), testkit.NewResults(t)
		s.publishAs("c", topic, "0", results, 0)
		execute := awaitSend()

		s.setReadOnly(t, f.Brokers[0], true)
		queued := waits.expectBlocked(t, func() { s.publishAs("c", topic, "1", results, 1) })
		s.setReadOnly(t, f.Brokers[0], false)
		execute()
		testutil.Receive(t, queued)
		results.WaitAppended(2)
		expectPayloads(t, f.Brokers[0], "0 1")

		release := f.System.HoldSessionLog()
		s.Append(&store.Message{Topic: topic, QoS: 2, Client: "c", PacketID: 1, Origin: originOf("c")}, nil, 0)
		s.setReadOnly(t, f.Brokers[0], true)
		waits.expectBlocked(t, func() { s.publishAs("c", topic, "3", refused, 0) })
		closed := make(chan error)
		go func() { closed <- s.Close() }()
		if !testutil.Within(time.Second, func() bool { return len(refused.All()) == 1 }) {
			t.Error("the publisher still waits although the store is closing")
		}
		release()
		testutil.Must(t, testutil.Receive(t, closed))
	})
}

// A message that is being retried moves once its topic does, without waiting for its deadline.
func TestRetriedMessageFollowsItsTopic(t *testing.T) {
	for _, cause := range []string{"read-only queue", "failover during the request"} {
		testutil.Simulate(t, cause, func(t *testing.T) {
			f := startSingleQueues(t, 2)
			f.Brokers[0].Plan = busyWhile(func() bool { return true })
			awaitSend := holdFirstSend(t, f.Brokers[0])
			s := startStore(t, f, Options{})
			topic, results := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
			s.publishAs("c", topic, "0", results, 0)
			s.publishAs("c", topic, "1", results, 1)
			execute := awaitSend()

			if cause == "read-only queue" {
				s.setReadOnly(t, f.Brokers[0], true)
			} else {
				s.producer.FailOver(s.queue(t, topic).Broker)
			}
			execute()
			testkit.InOrder(t, results.WaitAppended(2))
			expectPayloads(t, f.Brokers[1], "0 1")
			if n := len(f.Brokers[0].Requests()); n != 1 {
				t.Errorf("the old queue got %d requests", n)
			}
		})
	}
}

// A message that may be stored cannot move, so its successor must not move either.
func TestSuccessorStaysWithPossiblyStoredMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply { return testkit.Reply{Lost: n == 0, Append: n > 0} }
		s := startStore(t, f, Options{})
		topic, results := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
		s.publishAs("c", topic, "0", results, 0)
		s.publishAs("c", topic, "1", results, 1)
		s.publishAs("d", topic, "other", nil, 0)
		synctest.Wait() // until the first message waits for its retry

		s.producer.FailOver(s.queue(t, topic).Broker)
		testkit.InOrder(t, results.WaitAppended(2))
		expectPayloads(t, f.Brokers[0], "0 1")
		expectPayloads(t, f.Brokers[1], "other")
	})
}

// A message gets a second QueueFailover on its new broker, but moves only once, so that its
// publisher gets an answer even if all brokers fail in turn.
func TestMessageMovesOnlyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover = time.Second
		f := startSingleQueues(t, 3)
		var fullBrokers atomic.Int64
		for _, b := range f.Brokers {
			b.Plan = func(n int, _ []testkit.Sent) testkit.Reply {
				if n == 0 {
					fullBrokers.Add(1)
				}
				return testkit.Reply{Code: remoting.CodeServiceNotAvailable}
			}
		}
		s := startStore(t, f, Options{QueueFailover: failover})

		began := time.Now()
		err := publishAndWait(t, s, "t/a").Err
		if !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "check its disk space") {
			t.Errorf("the publish completed with %v", err)
		}
		if n := fullBrokers.Load(); n != 2 || time.Since(began) < 2*failover {
			t.Errorf("%d brokers were tried for %v", n, time.Since(began))
		}
	})
}

// slowLog is a log handler that takes 10 ms for each line.
type slowLog struct{ slog.Handler }

func (slowLog) Enabled(context.Context, slog.Level) bool { return true }

func (slowLog) Handle(context.Context, slog.Record) error {
	testutil.WaitUntil(time.Now().Add(10 * time.Millisecond))
	return nil
}

// A message that times out while another queue is failing its broker over moves too.
func TestMessageThatTimesOutDuringAFailoverMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		s := startStore(t, f, Options{QueueFailover: time.Second, Logger: slog.New(slowLog{slog.DiscardHandler})})
		first, second := topicOn(t, s, "broker-a", 0), ""
		for n := 1; second == "" || s.queue(t, second) == s.queue(t, first); n++ {
			second = topicOn(t, s, "broker-a", n)
		}

		f.Brokers[0].FillDisk()
		results := testkit.NewResults(t)
		s.publish(first, "0", results, 0)
		testutil.WaitUntil(time.Now().Add(time.Millisecond))
		s.publish(second, "1", results, 1)
		results.WaitAppended(2)
	})
}

// If a broker lacks a topic and refuses to create it, retries are pointless.
func TestMissingTopicIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Code: remoting.CodeTopicNotExist} }
		s := startStore(t, f, Options{})
		err := publishAndWait(t, s, "t/a").Err
		if n := len(f.Brokers[0].Requests()); n != 1 || !strings.Contains(fmt.Sprint(err), "check that it exists") {
			t.Errorf("after %d requests, the publish completed with %v", n, err)
		}
	})
}

// Without the name servers, the node does not know where rejected messages could go. They fail, and
// the other queues keep accepting messages in the meantime.
func TestRejectionWithoutNameServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Code: remoting.CodeNoPermission} }
		s := startStore(t, f, Options{})
		rejected, accepted := topicOn(t, s, "broker-a", 0), topicOn(t, s, "broker-b", 0)
		defer memnet.Localhost(t).Cut(f.NameServer.Addr())()

		results := testkit.NewResults(t)
		s.publish(rejected, "x", results, 0)
		synctest.Wait()
		s.publish(accepted, "y", results, 1)
		if got := results.Wait(2); got[0].Token != 1 || got[0].Err != nil || got[1].Err == nil {
			t.Errorf("got the results %v", got)
		}
	})
}
