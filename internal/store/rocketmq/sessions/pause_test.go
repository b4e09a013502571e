package sessions_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// jumping is a clock that goes on and can be moved, as it is for a process that was stopped.
type jumping struct{ by atomic.Int64 }

func (j *jumping) now() time.Time       { return time.Now().Add(time.Duration(j.by.Load())) }
func (j *jumping) jump(d time.Duration) { j.by.Add(int64(d)) }

// While the gate is shut no outbox sends, and no broker is blamed for it: what waits is refused in its time, or goes out when the gate opens, in order.
func TestOutboxesAtThePauseGate(t *testing.T) {
	f := testkit.StartFarm(t, 2, "t")
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 500 * time.Millisecond})
	clock := &jumping{}
	s.SetPulse(pulse.New(time.Hour, clock.now))
	answers := testkit.NewAnswers(t)
	s.Publish("t/a", "before", answers, 0)
	answers.WaitAppended(1)

	clock.jump(2 * time.Hour)
	s.Publish("t/a", "late", answers, 1)
	if one := answers.Wait(2)[1]; !errors.Is(one.Err, store.ErrAway) || !errors.Is(one.Err, produce.ErrPaused) {
		t.Errorf("it was told %v", one.Err)
	}
	if err := s.Accepting(); !errors.Is(err, produce.ErrPaused) {
		t.Errorf("load balancers are told %v", err)
	}
	s.Publish("t/a", "after 1", answers, 2)
	s.Publish("t/a", "after 2", answers, 3)
	s.Pulse().Tick()
	s.Pulse().Open()
	for _, one := range answers.Wait(4)[2:] {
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
}

// A broker is not blamed for the time in which this process was stopped: what was under way is sent again, to the same queue, and nothing moves.
func TestBatchUnderWayDuringAStop(t *testing.T) {
	const stop = time.Hour
	f := testkit.StartFarm(t, 2, "t")
	clock := &jumping{}
	came, answer := make(chan struct{}, 1), make(chan struct{})
	for _, b := range f.Brokers {
		b.Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n > 0 {
				return testkit.Reply{Append: true}
			}
			came <- struct{}{}
			<-answer
			return testkit.Reply{Lost: true}
		}
	}
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout, Monotonic: clock.now})
	s.SetPulse(pulse.New(sessions.PauseLimit, clock.now))
	answers := testkit.NewAnswers(t)
	s.Publish("t/a", "under way", answers, 0)
	<-came
	s.Publish("t/a", "behind it", answers, 1)
	clock.jump(stop)
	close(answer)
	s.Pulse().Tick()
	s.Pulse().Open()
	answers.WaitAppended(2)
	if n, m := s.Stats().BrokersFailed.Load(), s.Stats().Moved.Load(); n != 0 || m != 0 {
		t.Errorf("%d brokers failed, %d messages moved", n, m)
	}
}
