package rocketmq

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// When messages are sent individually, only one per MQTT topic is in flight, so none is reordered.
// All messages go to one queue, because a broker of unknown version may lose LMQ entries if several
// queues are used.
func TestUnbatchedKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const publishers, each = 16, 100
		f := testkit.StartFakeCluster(t, 1, "t")
		var mu sync.Mutex
		inFlight := map[string]int{}
		f.Brokers[0].Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
			mu.Lock()
			if len(batch) != 1 {
				t.Errorf("%d messages in one request", len(batch))
			}
			inFlight[batch[0].Topic]++
			if inFlight[batch[0].Topic] > 1 {
				t.Errorf("two messages of %s are in flight", batch[0].Topic)
			}
			mu.Unlock()
			runtime.Gosched()
			mu.Lock()
			defer mu.Unlock()
			inFlight[batch[0].Topic]--
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})
		a := testkit.NewResults(t)
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					s.publish(fmt.Sprint("t/", p), fmt.Sprint(i), a, uint64(p*each+i))
				}
			})
		}
		wg.Wait()
		a.WaitAppended(publishers * each)
		checkLog(t, f.Brokers[0])
		if keys := slices.Collect(maps.Keys(f.Brokers[0].Log)); len(keys) != 1 {
			t.Errorf("a broker that may lose LMQ entries has messages in %v", keys)
		}
	})
}

// When messages are sent individually, a permanently rejected message fails on its own, and later
// messages with the same topic are still sent.
func TestUnbatchedBadMessageFailsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
			if batch[0].Payload == "bad" {
				return testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})
		a := testkit.NewResults(t)
		for i, payload := range []string{"0", "bad", "2", "bad", "4"} {
			s.publish("t/a", payload, a, uint64(i))
		}
		for i, one := range a.Wait(5) {
			if one.Token != uint64(i) || (one.Err != nil) != (i%2 == 1) || (one.Err != nil && !errors.Is(one.Err, store.ErrTooLarge)) {
				t.Errorf("result %d: append %d, %v", i, one.Token, one.Err)
			}
		}
		if got := testkit.Payloads(f.Brokers[0].Appended()); got != "0 2 4" {
			t.Errorf("appended %s", got)
		}
	})
}

// When messages are sent individually, those that a queue rejects move to another broker in order.
func TestUnbatchedMovesToAnotherBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})
		q := s.queue(t, "t/a")
		from, to := f.Brokers[0], f.Brokers[1]
		if q.Name.Broker == to.Name {
			from, to = to, from
		}
		from.Plan = func(int, []testkit.Sent) testkit.Reply {
			from.Mu.Lock()
			defer from.Mu.Unlock()
			from.ReadOnly = true
			return testkit.Reply{Code: 16, Remark: "the broker has no permission to write"}
		}
		a := testkit.NewResults(t)
		for i := range 5 {
			s.publish("t/a", fmt.Sprint(i), a, uint64(i))
		}
		testkit.InOrder(t, a.WaitAppended(5))
		if got := testkit.Payloads(to.Appended()); got != "0 1 2 3 4" || len(from.Appended()) != 0 {
			t.Errorf("the new broker has %s, and the old one has %s", got, testkit.Payloads(from.Appended()))
		}
	})
}

// startUnbatched returns a store that sends messages individually, and whose broker follows plan.
func startUnbatched(t *testing.T, o Options, plan func(int, []testkit.Sent) testkit.Reply) (*testkit.FakeBroker, *testStore) {
	f := startSingleQueues(t, 1)
	f.Brokers[0].Plan = plan
	o.Java.Dispatch = java.Always
	return f.Brokers[0], startStore(t, f, o)
}

// A second mark would begin after the messages that were stored in the meantime, and so after the
// original. Only a full quota is a reason to omit LMQs.
func TestUnbatchedResendIsMarkedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		replies := []testkit.Reply{
			{Append: true},
			{Append: true, Lost: true},
			{Code: 2, Remark: "busy"},
			{Append: true, Code: 1, Remark: "UNKNOWN_ERROR"},
			{Append: true, Lost: true},
			{Append: true},
		}
		b, s := startUnbatched(t, Options{}, func(n int, _ []testkit.Sent) testkit.Reply { return replies[n] })
		a, before := testkit.NewResults(t), time.Now().UnixMilli()
		s.publish("t/a", "0", a, 0)
		s.publish("t/a", "1", a, 1)
		a.WaitAppended(2)

		checkLog(t, b)
		stored := b.Appended()
		last := stored[len(stored)-1]
		after, _ := codec.ParseResentAfter([]byte(last.After))
		if strings.Count(string(last.Raw.Properties), codec.PropResentAfter) != 1 || after.Offset != 1 || after.Since < before {
			t.Errorf("the last resend has the properties %q", last.Raw.Properties)
		}
		if last.Property(codec.PropDispatch) == "" {
			t.Error("the last resend has no LMQs")
		}
	})
}

// Different topics are sent concurrently, but only a few at a time, and none after a failure.
func TestUnbatchedLimitsConcurrentRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const topics, window, roundTrip = 40, 16, 100 * time.Millisecond
		b, s := startUnbatched(t, Options{}, func(n int, _ []testkit.Sent) testkit.Reply {
			if n == 1 {
				return testkit.Reply{Code: 2, Remark: "busy", Delay: roundTrip / 2}
			}
			return testkit.Reply{Append: true, Delay: roundTrip}
		})
		a := testkit.NewResults(t)
		for i := range topics {
			s.publish(fmt.Sprint("t/", i), "0", a, uint64(i))
		}

		// The first message is sent alone, and the failure of the second has arrived by then.
		testutil.WaitUntil(time.Now().Add(roundTrip + roundTrip*3/4))
		testutil.WhenIdle(t, "one window has been sent", func() bool { return len(b.Requests()) == 1+window })
		a.WaitAppended(topics)
		checkLog(t, b)
	})
}

// A message with LMQs is sent individually even if others in its batch have none, because the
// broker would otherwise ignore the LMQs.
func TestMessageWithLMQsIsNeverBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s := startUnbatched(t, Options{}, func(int, []testkit.Sent) testkit.Reply {
			return testkit.Reply{Append: true, Delay: time.Millisecond}
		})
		a := testkit.NewResults(t)
		// A topic with a comma cannot have an LMQ.
		for i, topic := range []string{"t/,", "t/,", "t/a", "t/,"} {
			s.publish(topic, "x", a, uint64(i))
		}
		a.WaitAppended(4)
		if n := len(b.Requests()); n != 4 {
			t.Errorf("%d requests for four messages", n)
		}
	})
}

// If the LMQs of a message cannot be checked, it is retried. If the broker also rejects those that
// exist, it is stored without any. It fails only if the broker rejects even that.
func TestLMQQuotaThatDoesNotYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		var checks atomic.Int64
		b.Hook = func(r *remotingtest.Request) bool {
			isCheck := r.Code == testkit.CodeMaxOffset && strings.HasPrefix(r.Fields["topic"], codec.LMQPrefix)
			if isCheck && checks.Add(1) > 1 { // The first check times out.
				r.Reply(0, "", map[string]string{"offset": "1"}, nil)
			}
			return isCheck
		}
		b.Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
			if batch[0].Property(codec.PropDispatch) != "" || batch[0].Payload == "never" {
				return testkit.Reply{Code: remoting.CodeLMQQuotaExceeded}
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{Java: java.Settings{Dispatch: java.Always}})

		a := testkit.NewResults(t)
		s.publish("t/a", "stored", a, 0)
		s.publish("t/a", "never", a, 1)
		if got := a.Wait(2); got[0].Err != nil || got[1].Err == nil {
			t.Errorf("got the results %v", got)
		}
		if stored := b.Appended(); len(stored) != 1 || stored[0].After != "" {
			t.Errorf("the broker has %+v", stored)
		}
	})
}
