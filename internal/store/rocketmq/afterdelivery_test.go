package rocketmq

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// AfterDelivery covers the messages of other nodes, and fails for as long as a broker is down.
func TestAfterDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		writer, reader := startStore(t, f, Options{}), startStore(t, f, Options{})
		var delivered atomic.Int64
		reader.Start(store.Events{Records: func(batch []store.Record) { delivered.Add(int64(len(batch))) }})
		filters := []string{"t/#", "absent/#"}
		for _, filter := range filters {
			_, err := reader.Watch(filter)
			testutil.Must(t, err)
		}
		succeeds := func() bool {
			result := make(chan error, 1)
			reader.AfterDelivery(filters, func(err error) { result <- err })
			return testutil.Receive(t, result) == nil
		}
		done := testkit.NewResults(t)
		for n := 1; n <= 5; n++ {
			writer.publish("t/a", "x", done, uint64(n))
			done.WaitAppended(n)
			testutil.Eventually(t, "AfterDelivery succeeds", succeeds)
			if delivered.Load() != int64(n) {
				t.Fatalf("the sink has %d of %d messages", delivered.Load(), n)
			}
		}
		testkit.StopBroker(t, reader.client, f.Brokers[0])
		if succeeds() {
			t.Error("AfterDelivery succeeded without the broker")
		}
		f.Brokers[0].Server.Restart()
		testutil.Eventually(t, "AfterDelivery succeeds again", succeeds)
	})
}

// AfterDelivery waits for a slow tailer, for a queue that was added, and for a message that its
// broker has acknowledged but does not list yet. It gives up on a tailer that makes no progress.
func TestAfterDeliveryWaitsForLateMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		b.Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Delay: time.Millisecond} }
		s, sink, release := startStore(t, f, Options{}), &checkingSink{t: t}, make(chan struct{})
		s.Start(store.Events{Records: func(recs []store.Record) {
			sink.take(recs)
			if string(recs[0].Payload) == "stuck" {
				testutil.Hold(t, release)
			}
		}})
		s.watch(t, "t/#")
		expect := func(wantErr error, want string) {
			t.Helper()
			result := make(chan error, 1)
			s.AfterDelivery([]string{"t/#"}, func(err error) { result <- err })
			if err := testutil.Receive(t, result); !errors.Is(err, wantErr) || sink.delivered() != want {
				t.Fatalf("AfterDelivery returned %v with %q delivered, want %v and %q", err, sink.delivered(), wantErr, want)
			}
		}

		testutil.Must(t, publishAndWait(t, s, "t/a").Err)
		time.AfterFunc(500*time.Millisecond, func() { write(b, "t/0", fromNode("t/a", "0")) })
		expect(nil, "0")

		// The messages take longer than the timeout together, but not each.
		f.SlowDownReaders("t", cluster.QueryTimeout/3)
		write(b, "t/0", fromNode("t/a", "1"), fromNode("t/a", "2"), fromNode("t/a", "3"), fromNode("t/a", "4"), fromNode("t/a", "5"))
		expect(nil, "0 1 2 3 4 5")
		f.SlowDownReaders("t", 0)

		setQueues(f, "t", 2)
		write(b, "t/1", fromNode("t/a", "6"))
		_, err := s.cluster.FetchTopic(t.Context(), "t")
		testutil.Must(t, err)
		expect(nil, "0 1 2 3 4 5 6")

		write(b, "t/0", fromNode("t/a", "stuck"))
		expect(store.ErrUnavailable, "0 1 2 3 4 5 6 stuck")
		close(release)
		expect(nil, "0 1 2 3 4 5 6 stuck")
	})
}

// AfterDelivery covers the first message of a topic that this node has yet to hear of.
func TestAfterDeliveryOfNewTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1)
		s, sink := startReader(t, f, Options{})
		s.watch(t, "new/#")
		f.SlowDownReaders("new", time.Millisecond)
		setQueues(f, "new", 1)
		write(f.Brokers[0], "new/0", fromNode("new/a", "first"))

		result := make(chan error, 1)
		s.AfterDelivery([]string{"new/#"}, func(err error) { result <- err })
		if err := testutil.Receive(t, result); err != nil || sink.delivered() != "first" {
			t.Errorf("AfterDelivery returned %v with %q delivered", err, sink.delivered())
		}
	})
}
