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
