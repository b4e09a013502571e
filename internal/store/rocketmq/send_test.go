package rocketmq

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestAppendKeepsOrderAndReportsPositions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const publishers, each = 16, 200
		f := testkit.StartFakeCluster(t, 1, "t")
		s := startStore(t, f, Options{})
		results := testkit.NewResults(t)
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					s.publish(fmt.Sprint("t/", p), fmt.Sprint(i), results, uint64(p*each+i))
				}
			})
		}
		wg.Wait()
		list := results.WaitAppended(publishers * each)
		last := map[string]int{}
		for _, m := range f.Brokers[0].Appended() {
			want := fmt.Sprint(last[m.Topic])
			if m.Payload != want {
				t.Fatalf("%s: message %s, want %s", m.Topic, m.Payload, want)
			}
			last[m.Topic]++
		}
		next := map[store.Queue]int64{}
		for _, one := range list {
			if one.At.Offset != next[one.At.Queue] {
				t.Fatalf("append %d was reported at %v, want offset %d", one.Token, one.At, next[one.At.Queue])
			}
			next[one.At.Queue]++
		}
		if n := s.stats.Appended.Load(); n != publishers*each || s.stats.Sends.Load() > n {
			t.Errorf("%d appended in %d requests", n, s.stats.Sends.Load())
		}
	})
}

func TestMessagesAreBatchedWhileOneIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		first, release := make(chan struct{}), make(chan struct{})
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n == 0 {
				close(first)
				testutil.Hold(t, release)
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{})
		results := testkit.NewResults(t)
		s.publish("t/a", "0", results, 0)
		testutil.Receive(t, first)
		for i := range 100 {
			s.publish("t/a", fmt.Sprint(i+1), results, uint64(i+1))
		}
		close(release)
		results.WaitAppended(101)
		if reqs := f.Brokers[0].Requests(); len(reqs) != 2 || len(reqs[0]) != 1 || len(reqs[1]) != 100 {
			t.Errorf("%d requests, the first with %d messages", len(reqs), len(reqs[0]))
		}
	})
}

func TestBatchesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := startStore(t, f, Options{MaxBatchBytes: 10_000})
		results := testkit.NewResults(t)
		for i := range 100 {
			s.publish("t/a", strings.Repeat("x", 1000), results, uint64(i))
		}
		results.WaitAppended(100)
		for _, req := range f.Brokers[0].Requests() {
			if len(req) > 10 {
				t.Errorf("a batch of %d messages of 1,000 bytes, the limit is 10,000", len(req))
			}
		}
	})
}

func TestPublishersWaitBeyondMaxPendingBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each publisher exceeds the limit by itself, so all of them wait, whichever runs first.
		const limit, size = 64 << 10, 1000
		const messages = limit/size + 1
		f := testkit.StartFakeCluster(t, 1, "t")
		release := make(chan struct{})
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { testutil.Hold(t, release); return testkit.Reply{Append: true} }
		s := startStore(t, f, Options{MaxPendingBytes: limit})
		results := testkit.NewResults(t)
		var wg sync.WaitGroup
		var finished atomic.Int32
		for p := range 8 {
			wg.Go(func() {
				defer finished.Add(1)
				for i := range messages {
					s.publish(fmt.Sprint("t/", p), strings.Repeat("x", size), results, uint64(p*messages+i))
				}
			})
		}
		testutil.WhenIdle(t, "all publishers wait", func() bool { return finished.Load() == 0 && s.producer.PendingBytes() > limit/2 })
		if used := s.producer.PendingBytes(); used > limit {
			t.Errorf("%d bytes are pending, the limit is %d", used, limit)
		}
		close(release)
		results.WaitAppended(8 * messages)
		wg.Wait()
		testutil.Eventually(t, "all bytes are released", func() bool { return s.producer.PendingBytes() == 0 })
	})
}

func TestTooLarge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := startStore(t, f, Options{MaxMessageBytes: 1000})
		results := testkit.NewResults(t)
		s.publish("t/a", strings.Repeat("x", 1001), results, 0)
		s.publish("t/"+strings.Repeat("x", 40_000), "", results, 1)
		for _, one := range results.Wait(2) {
			if !errors.Is(one.Err, store.ErrTooLarge) {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if used := s.producer.PendingBytes(); used != 0 {
			t.Errorf("%d bytes are still pending", used)
		}
	})
}

func TestCloseRefusesAndWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		asked, release := make(chan struct{}), make(chan struct{})
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n == 0 {
				close(asked)
				testutil.Hold(t, release)
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{})
		results := testkit.NewResults(t)
		s.publish("t/a", "0", results, 0)
		testutil.Receive(t, asked)
		s.publish("t/a", "1", results, 1)
		closed := make(chan error)
		go func() { closed <- s.Close() }()
		testutil.Eventually(t, "closing", s.producer.IsClosed)
		late := testkit.NewResults(t)
		s.publish("t/a", "2", late, 0)
		if one := late.Wait(1)[0]; !errors.Is(one.Err, store.ErrClosed) {
			t.Errorf("an append after Close: %v", one.Err)
		}
		close(release)
		if err := <-closed; err != nil {
			t.Error(err)
		}
		results.WaitAppended(2)
		if n := len(results.All()); n != 2 {
			t.Errorf("%d results when Close returned, want 2", n)
		}
	})
}

func TestQoS0CompletesImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		release := make(chan struct{})
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			testutil.Hold(t, release)
			return testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
		}
		s := startStore(t, f, Options{})
		results := testkit.NewResults(t)
		s.Append(&store.Message{Topic: "t/a", Payload: []byte("x")}, results, 0)
		if one := results.WaitAppended(1)[0]; one.At.Offset != -1 {
			t.Errorf("the reported position is %v, want offset -1", one.At)
		}
		close(release)
		testutil.Eventually(t, "the message is counted as dropped", func() bool { return s.stats.DroppedQoS0.Load() == 1 })
	})
}

// The publisher's first message would start a request that the others miss.
func TestWindowTakesOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const roundTrip, window, windows = 20 * time.Millisecond, 10, 30
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Delay: roundTrip} }
		s := startStore(t, f, Options{})
		acks := make(store.Waiter, window)
		pipeline := func(window, total int) (roundTrips float64) {
			began := time.Now()
			for i := range total + window {
				if i >= window {
					testutil.Must(t, (<-acks).Err)
				}
				if i < total {
					<-time.After(100 * time.Microsecond)
					s.publish("t/1", fmt.Sprint(i), acks, 0)
				}
			}
			return float64(time.Since(began)) / float64(roundTrip)
		}
		pipeline(1, 1) // looks up the route

		if each := pipeline(window, window*windows) / windows; each > 1.25 {
			t.Errorf("a window takes %.2f round trips", each)
		}
		// The first message waits in vain for the rest of the window, and only the timer ends that.
		if took := pipeline(1, 10); took > 10.6 {
			t.Errorf("10 messages in sequence take %.2f round trips", took)
		}
	})
}
