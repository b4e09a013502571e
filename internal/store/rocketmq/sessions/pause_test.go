package sessions_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// jumpingClock is a running clock that can also jump forward, as it does for a paused process.
type jumpingClock struct{ by atomic.Int64 }

func (j *jumpingClock) now() time.Time       { return time.Now().Add(time.Duration(j.by.Load())) }
func (j *jumpingClock) jump(d time.Duration) { j.by.Add(int64(d)) }

// While the pause gate is closed, outboxes send nothing and no broker is marked as failed. A
// waiting message either fails at its deadline, or is sent in order when the gate opens.
func TestOutboxesAtThePauseGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		clock := &jumpingClock{}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 2 * time.Second, Monotonic: clock.now})
		results := testkit.NewResults(t)
		s.Publish("t/a", "before", results, 0)
		results.WaitAppended(1)

		// The gate stays closed until the node reads back a new heartbeat.
		release := f.System.HoldSessionLog()
		clock.jump(2 * time.Hour)
		s.Publish("t/a", "late", results, 1)
		if one := results.Wait(2)[1]; !errors.Is(one.Err, store.ErrUnavailable) || !errors.Is(one.Err, produce.ErrPaused) {
			t.Errorf("the publish completed with %v", one.Err)
		}
		if err := s.Accepting(); !errors.Is(err, produce.ErrPaused) {
			t.Errorf("the readiness check returned %v", err)
		}
		s.Publish("t/a", "after 1", results, 2)
		s.Publish("t/a", "after 2", results, 3)
		release()
		for _, one := range results.Wait(4)[2:] {
			if one.Err != nil {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if n, m := s.Stats().BrokersFailed.Load(), s.Stats().Moved.Load(); n != 0 || m != 0 {
			t.Errorf("%d brokers failed, %d messages moved", n, m)
		}
		var got []string
		for _, b := range f.Brokers {
			for _, m := range b.Appended() {
				got = append(got, m.Payload)
			}
		}
		if len(got) != 3 || got[0] != "before" || got[1] != "after 1" || got[2] != "after 2" {
			t.Errorf("the brokers have %q", got)
		}
	})
}

// Time spent in a pause does not count toward a broker's failover timeout. The batch that was in
// flight is resent to the same queue, and no message moves.
func TestBatchInFlightDuringPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stop = time.Hour
		f := testkit.StartFakeCluster(t, 2, "t")
		clock := &jumpingClock{}
		arrived, answer := make(chan struct{}, 1), make(chan struct{})
		for _, b := range f.Brokers {
			b.Plan = func(n int, _ []testkit.Sent) testkit.Reply {
				if n > 0 {
					return testkit.Reply{Append: true}
				}
				arrived <- struct{}{}
				testutil.Hold(t, answer)
				return testkit.Reply{Lost: true}
			}
		}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout, Monotonic: clock.now})
		results := testkit.NewResults(t)
		s.Publish("t/a", "in flight", results, 0)
		testutil.Receive(t, arrived)
		s.Publish("t/a", "queued", results, 1)
		clock.jump(stop)
		close(answer)
		results.WaitAppended(2)
		if n, m := s.Stats().BrokersFailed.Load(), s.Stats().Moved.Load(); n != 0 || m != 0 {
			t.Errorf("%d brokers failed, %d messages moved", n, m)
		}
	})
}

// The node pauses between the two appends of a retained will. Until it has caught up, it cannot
// know whether another node has finished the will, whose value may have been deleted since.
func TestRetainedWillWaitsForViewAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, clock := testkit.StartFakeCluster(t, 1, "t"), &jumpingClock{}
		held := make(chan func(), 1)
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			held <- f.System.HoldSessionLog()
			clock.jump(time.Hour)
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{Monotonic: clock.now, Retained: &retain.Limits{}})
		leaveWill(t, s, 7)
		attempt := func(want int64) {
			t.Helper()
			testutil.WaitUntil(time.Now().Add(3 * time.Second))
			s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), Retain: true, Client: "c", Will: true, WillID: 7}, nil, 0)
			testutil.WaitUntil(time.Now().Add(time.Second))
			if got := s.RetainedStats().Messages.Load(); got != want {
				t.Fatalf("%d messages are retained, want %d", got, want)
			}
		}

		attempt(0)
		attempt(0)
		release := testutil.Receive(t, held)
		release()
		attempt(1)
	})
}

// After a day, the other nodes have forgotten this node's fence, and would accept an old record
// that has no base. The node may repeat it only after reading what has happened since.
func TestSessionRecordWaitsForViewAfterPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, clock := testkit.StartFakeCluster(t, 1, "t"), &jumpingClock{}
		s := storekit.Open(t, f, rocketmq.Options{Monotonic: clock.now})
		repair, results := f.System.FillDisk(), testkit.NewResults(t)
		s.Change(&store.Change{Kind: store.Remove, Client: "sleeper"}, results, 0)
		synctest.Wait()

		release := f.System.HoldSessionLog()
		clock.jump(24 * time.Hour)
		repair()
		testutil.WaitUntil(time.Now().Add(3 * time.Second))
		if len(f.System.Changes(t, "sleeper")) > 0 {
			t.Error("the record was sent before the node had caught up")
		}

		release()
		results.WaitAppended(1)
	})
}
