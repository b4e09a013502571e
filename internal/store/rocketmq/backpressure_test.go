package rocketmq

import (
	"errors"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// waitCounter counts the calls of Options.BeforeWait. A publisher that blocks without that call
// stops all connections of its event loop.
type waitCounter struct{ atomic.Int64 }

func (w *waitCounter) note() { w.Add(1) }

// expectBlocked calls publish on another goroutine, which has to announce a wait and block. The
// result is closed when publish returns.
func (w *waitCounter) expectBlocked(t *testing.T, publish func()) (returned <-chan struct{}) {
	t.Helper()
	synctest.Wait()
	before, done := w.Load(), make(chan struct{})
	go func() {
		defer close(done)
		publish()
	}()

	synctest.Wait()
	select {
	case <-done:
		t.Fatal("the publisher did not wait")
	default:
	}
	if w.Load() == before {
		t.Fatal("the publisher waits without having called BeforeWait")
	}
	return done
}

// A publisher that waits for room in an outbox continues, whatever happens to the messages there.
func TestPublisherWaitsForRoomInTheOutbox(t *testing.T) {
	// The first message is in flight, the second one fills the next batch, and the third one waits.
	fill := func(t *testing.T, f *testkit.FakeCluster) (s *testStore, third *testkit.Results) {
		var waits waitCounter
		s = startStore(t, f, Options{MaxBatchBytes: 1, QueueFailover: time.Second, BeforeWait: waits.note})
		topic, third := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
		s.publishAs("c", topic, "0", nil, 0)
		s.publishAs("d", topic, "1", nil, 0)
		waits.expectBlocked(t, func() { s.publishAs("d", topic, "2", third, 0) })
		return s, third
	}

	testutil.Simulate(t, "they time out", func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Brokers[0].Plan = busyWhile(func() bool { return true })
		_, third := fill(t, f)
		if err := third.Wait(1)[0].Err; !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("the successor of a message that has timed out completed with %v", err)
		}
	})

	testutil.Simulate(t, "they move", func(t *testing.T) {
		f := startSingleQueues(t, 2)
		awaitSend := holdFirstSend(t, f.Brokers[0])
		s, third := fill(t, f)
		execute := awaitSend()
		s.producer.FailOver(s.cluster.BrokerNamed("broker-a"))
		if !testutil.Within(time.Second, func() bool { return len(third.All()) == 1 }) {
			t.Error("the publisher waits for the request of another client")
		}
		expectPayloads(t, f.Brokers[1], "1 2")

		// The response is slow enough for the outbox to consider waiting for more messages, and the
		// move has left an empty batch behind.
		execute()
		s.awaitNothingPending(t)
	})

	testutil.Simulate(t, "the store closes", func(t *testing.T) {
		f := startSingleQueues(t, 1)
		awaitSend := holdFirstSend(t, f.Brokers[0])
		s, third := fill(t, f)
		execute, closed := awaitSend(), make(chan error)
		go func() { closed <- s.Close() }()
		testutil.WhenIdle(t, "the publisher is refused at once", func() bool {
			got := third.All()
			return len(got) == 1 && errors.Is(got[0].Err, store.ErrClosed)
		})
		execute()
		testutil.Must(t, testutil.Receive(t, closed))
		expectPayloads(t, f.Brokers[0], "0 1")
		s.awaitNothingPending(t)
	})
}

func expectPayloads(t *testing.T, b *testkit.FakeBroker, want string) {
	t.Helper()
	if got := testkit.Payloads(b.Appended()); got != want {
		t.Errorf("%s has %q, want %q", b.Name, got, want)
	}
}

// Retries end when closing times out, long before QueueFailover.
func TestCloseGivesUpOnPendingMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		f.Brokers[0].Plan = busyWhile(func() bool { return true })
		var log testutil.LogBuffer
		s := startStore(t, f, Options{Logger: log.Logger()})
		results := testkit.NewResults(t)
		s.publish("t/a", "0", results, 0)
		s.publish("t/a", "1", results, 1)

		testutil.Must(t, s.CloseWithin(time.Second))
		for _, one := range results.Wait(2) {
			if !errors.Is(one.Err, store.ErrClosed) {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if !log.HasLine("timed out flushing") {
			t.Errorf("the log has %s", log.String())
		}
	})
}

// Publishers cannot get far ahead of a broker that acknowledges messages without making them
// readable, but they are never stopped for good.
func TestPublishersWaitForTheDispatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const window = 16 << 10
		f := startSingleQueues(t, 1)
		var isLagging atomic.Bool
		var sends, probes atomic.Int64
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			switch {
			case r.Code == 320: // Storing the messages would only slow down the test.
				offset := strconv.FormatInt(sends.Add(1), 10)
				r.Reply(0, "", map[string]string{"msgId": "x", "queueId": "0", "queueOffset": offset}, nil)
			case r.Code == testkit.CodeMaxOffset && r.Fields["topic"] == "t":
				probes.Add(1)
				readable := sends.Load() + produce.MaxBatchMessages
				if isLagging.Load() {
					readable = 0
				}
				r.Reply(0, "", map[string]string{"offset": strconv.FormatInt(readable, 10)}, nil)
			default:
				return false
			}
			return true
		}
		var waits waitCounter
		s := startStore(t, f, Options{BeforeWait: waits.note})
		m := &store.Message{Topic: "t/a"}
		fillWindow := func() (messages int64) {
			before, waitsBefore := s.stats.Appended.Load(), s.stats.DispatchWaits.Load()
			isLagging.Store(true)
			go func() {
				for n := 0; n < 2*window && s.stats.DispatchWaits.Load() == waitsBefore; n++ {
					s.Append(m, nil, 0)
				}
			}()
			synctest.Wait()
			return s.stats.Appended.Load() - before
		}
		expectAbout := func(got, want int64) {
			t.Helper()
			if inOutbox := int64(2 * produce.MaxBatchMessages); got < want || got > want+inOutbox+1 {
				t.Fatalf("the publisher waits after %d messages, want about %d", got, want)
			}
		}

		expectAbout(fillWindow(), window)
		if n := probes.Load(); n != 1 {
			t.Errorf("%d probes run at once", n)
		}
		// Two probes time out, and each of them halves the window.
		testutil.Receive(t, waits.expectBlocked(t, func() { s.Append(m, nil, 0) }))
		expectAbout(fillWindow(), window/4-2)

		isLagging.Store(false)
		results := testkit.NewResults(t)
		go s.publish("t/a", "last", results, 0)
		if !testutil.Within(time.Second, func() bool { return len(results.All()) == 1 }) {
			t.Error("the publisher still waits although the messages are readable")
		}
	})
}
