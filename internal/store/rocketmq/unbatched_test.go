package rocketmq

import (
	"errors"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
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
