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
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// publishTwoBatches publishes n messages to t/a, so that the first message forms one batch and all
// others form a second batch. The first request always succeeds. The plan callback decides the
// outcome of the later requests, which are numbered from 0.
func publishTwoBatches(
	t *testing.T, o Options, n int, plan func(n int, batch []testkit.Sent) testkit.Reply,
) (*testkit.FakeCluster, *testStore, *testkit.Results) {
	t.Helper()
	f := testkit.StartFakeCluster(t, 1, "t")
	first, release := make(chan struct{}), make(chan struct{})
	f.Brokers[0].Plan = func(n int, batch []testkit.Sent) testkit.Reply {
		if n == 0 {
			close(first)
			testutil.Hold(t, release)
			return testkit.Reply{Append: true}
		}
		return plan(n-1, batch)
	}
	s := startStore(t, f, o)
	a := testkit.NewResults(t)
	s.publish("t/a", "0", a, 0)
	testutil.Receive(t, first)
	for i := 1; i < n; i++ {
		s.publish("t/a", fmt.Sprint(i), a, uint64(i))
	}
	close(release)
	return f, s, a
}

func TestBusyBrokerGetsRetriesAndSmallerBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		f, s, a := publishTwoBatches(t, Options{}, 6, func(n int, _ []testkit.Sent) testkit.Reply {
			if n < 3 {
				return testkit.Reply{Code: 2, Remark: "[TIMEOUT_CLEAN_QUEUE]broker busy"}
			}
			if n == 4 {
				testutil.Hold(t, release)
			}
			return testkit.Reply{Append: true}
		})
		testkit.InOrder(t, a.WaitAppended(6))
		if got := testkit.Payloads(f.Brokers[0].Appended()); got != "0 1 2 3 4 5" {
			t.Errorf("appended %s", got)
		}
		for _, m := range f.Brokers[0].Appended() {
			if m.After != "" {
				t.Errorf("message %s is marked as a resend: %s", m.Payload, m.After)
			}
		}
		if n := s.stats.Resent.Load(); n != 3 {
			t.Errorf("resent %d times", n)
		}

		// The limit was halved three times and then doubled once. It applies to the messages that
		// arrive while the broker holds the next request.
		const want, total = produce.MaxBatchMessages / 8 * 2, 7 + produce.MaxBatchMessages
		s.publish("t/a", "6", a, 6)
		synctest.Wait()
		go func() { // publishers wait while the batch is full
			for i := 7; i < total; i++ {
				s.publish("t/a", fmt.Sprint(i), a, uint64(i))
			}
		}()
		synctest.Wait()
		close(release)
		a.WaitAppended(total)
		next := slices.IndexFunc(f.Brokers[0].Requests(), func(batch []testkit.Sent) bool { return batch[0].Payload == "7" })
		if got := len(f.Brokers[0].Requests()[next]); got != want {
			t.Errorf("batches of %d messages, want %d", got, want)
		}
	})
}

func TestUnknownOutcomeIsResentWithMark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		before := time.Now().UnixMilli()
		f, _, a := publishTwoBatches(t, Options{}, 4, func(n int, _ []testkit.Sent) testkit.Reply {
			return testkit.Reply{Append: true, Lost: n < 2}
		})
		testkit.InOrder(t, a.WaitAppended(4))
		reqs := f.Brokers[0].Requests()
		if len(reqs) != 4 {
			t.Fatalf("%d requests", len(reqs))
		}
		for i, m := range reqs[1] {
			if m.After != "" {
				t.Errorf("the original of %s is marked %s", m.Payload, m.After)
			}
			for _, again := range reqs[2:] {
				if again[i].Key != m.Key || again[i].Payload != m.Payload {
					t.Errorf("the resend of %s has payload %s and key %s, want key %s", m.Payload, again[i].Payload, again[i].Key, m.Key)
				}
				after, ok := codec.ParseResentAfter([]byte(again[i].After))
				if !ok || after.Offset != 1 || after.Since < before || after.Since > time.Now().UnixMilli() {
					t.Errorf("the resend of %s is marked %q", m.Payload, again[i].After)
				}
				if n := strings.Count(string(again[i].Raw.Properties), codec.PropResentAfter); n != 1 {
					t.Errorf("the resend of %s has %s %d times", m.Payload, codec.PropResentAfter, n)
				}
			}
		}
		if last := a.All()[3]; last.At.Offset != 9 {
			t.Errorf("the last message is at %d, want 9, the offset of the acknowledged resend", last.At.Offset)
		}
	})
}

func TestTimedOutBatchIsResent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _, a := publishTwoBatches(t, Options{QueueFailover: 20 * time.Second}, 3, func(n int, _ []testkit.Sent) testkit.Reply {
			return testkit.Reply{Append: true, Silent: n == 0}
		})
		testkit.InOrder(t, a.WaitAppended(3))
		if got := testkit.Payloads(f.Brokers[0].Appended()); got != "0 1 2 1 2" {
			t.Errorf("appended %s", got)
		}
	})
}

func TestBadMessageFailsAlone(t *testing.T) {
	for code, remark := range map[int32]string{1: "java.lang.IllegalStateException: the message is illegal", 13: testkit.TooLargeRemark} {
		testutil.Simulate(t, fmt.Sprint("code ", code), func(t *testing.T) {
			f, _, a := publishTwoBatches(t, Options{}, 6, func(_ int, batch []testkit.Sent) testkit.Reply {
				for _, m := range batch {
					if m.Payload == "3" {
						return testkit.Reply{Code: code, Remark: remark}
					}
				}
				return testkit.Reply{Append: true}
			})
			list := a.Wait(6)
			testkit.InOrder(t, list)
			for i, one := range list {
				if (one.Err != nil) != (i == 3) {
					t.Errorf("append %d: %v", i, one.Err)
				}
			}
			if got := errors.Is(list[3].Err, store.ErrTooLarge); got != (code == 13) {
				t.Errorf("the publish completed with %v", list[3].Err)
			}
			if text := list[3].Err.Error(); !strings.Contains(text, "broker-a") || !strings.Contains(text,
				"topic t") || !strings.Contains(text, "illegal") {
				t.Errorf("the error does not name the broker, the topic and the reason: %v", text)
			}
			if got := testkit.Payloads(f.Brokers[0].Appended()); got != "0 1 2 4 5" {
				t.Errorf("appended %s", got)
			}
		})
	}
}

func TestDegradedSendStatusIsNotRetried(t *testing.T) {
	for _, strict := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("RequireSendOK ", strict), func(t *testing.T) {
			f, s, a := publishTwoBatches(t, Options{RequireSendOK: strict}, 3, func(int, []testkit.Sent) testkit.Reply {
				return testkit.Reply{Append: true, Code: int32(remoting.FlushDiskTimeout)}
			})
			list := a.Wait(3)
			if refused := list[2].Err != nil; refused != strict {
				t.Errorf("the publish completed with %v", list[2].Err)
			}
			if got := testkit.Payloads(f.Brokers[0].Appended()); got != "0 1 2" {
				t.Errorf("appended %s", got)
			}
			if n := s.stats.NotOK.Load(); n != 2 {
				t.Errorf("NotOK is %d, want 2", n)
			}
		})
	}
}

func TestMessagesTimeOutUntilBrokerRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover = 400 * time.Millisecond
		f := testkit.StartFakeCluster(t, 1, "t")
		s := startStore(t, f, Options{QueueFailover: failover})
		a := testkit.NewResults(t)
		s.publish("t/a", "0", a, 0)
		a.WaitAppended(1)
		f.Brokers[0].Server.Stop()
		began := time.Now()
		for i := range 10 {
			s.publish("t/a", fmt.Sprint(i+1), a, uint64(i+1))
		}
		list := a.Wait(11)
		testkit.InOrder(t, list)
		if d := time.Since(began); d < failover {
			t.Errorf("failed after %v, before %v had passed", d, failover)
		}
		for _, one := range list[1:] {
			if !errors.Is(one.Err, store.ErrUnavailable) || !strings.Contains(one.Err.Error(), "broker-a") {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if s.queue(t, "t/a").Broker.MayWrite() {
			t.Error("the broker is not marked as failed")
		}
		s.publish("t/a", "11", a, 11)
		f.Brokers[0].Server.Restart()
		a.Wait(12)
		s.publish("t/a", "12", a, 12)
		if list := a.Wait(13); list[12].Err != nil {
			t.Errorf("publishing failed after the broker recovered: %v", list[12].Err)
		}
	})
}

func TestBusyBrokerIsNotMarkedFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, a := publishTwoBatches(t, Options{QueueFailover: 300 * time.Millisecond}, 3, func(int, []testkit.Sent) testkit.Reply {
			return testkit.Reply{Code: 2, Remark: "busy"}
		})
		for _, one := range a.Wait(3)[1:] {
			if !errors.Is(one.Err, store.ErrUnavailable) || !strings.Contains(one.Err.Error(), "busy") {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if !s.queue(t, "t/a").Broker.MayWrite() {
			t.Error("the busy broker is marked as failed")
		}
	})
}

// When a message times out, the messages queued after it are still retried until their own
// deadlines.
func TestEachMessageHasItsOwnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover = time.Second
		f := testkit.StartFakeCluster(t, 1, "t")
		var busy atomic.Bool
		busy.Store(true)
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			if busy.Load() {
				return testkit.Reply{Code: 2, Remark: "busy"}
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{QueueFailover: failover})
		a := testkit.NewResults(t)
		s.publish("t/a", "0", a, 0)
		testutil.Eventually(t, "the first message has used up part of its time", func() bool { return s.stats.Resent.Load() > 3 })
		s.publish("t/a", "1", a, 1)
		a.Wait(1)
		busy.Store(false)
		if list := a.Wait(2); list[0].Err == nil || list[1].Err != nil {
			t.Errorf("got results %v, want only the first to fail", list)
		}
	})
}

func TestBatchesThatAreTooLargeForTheBrokerAreHalved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, _, a := publishTwoBatches(t, Options{}, 101, func(_ int, batch []testkit.Sent) testkit.Reply {
			if len(batch) > 30 {
				return testkit.Reply{Code: 13, Remark: "the message is illegal"}
			}
			return testkit.Reply{Append: true}
		})
		testkit.InOrder(t, a.WaitAppended(101))
		if n := len(f.Brokers[0].Requests()); n > 1+1+2+4 {
			t.Errorf("%d requests", n)
		}
	})
}
