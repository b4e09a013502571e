package rocketmq

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// When another node acts for a publisher, its waiting messages are refused. That does not affect
// later messages, those without a publisher, or recent QoS 0 messages, which nobody would resend.
func TestSupersededMessagesAreRefused(t *testing.T) {
	for name, c := range map[string]struct {
		supersede func(*testStore)
		want      string
	}{
		"one publisher":  {func(s *testStore) { s.producer.Supersede(originOf("c")) }, "first internal other recent later"},
		"all publishers": {func(s *testStore) { s.producer.SupersedeAll() }, "first internal recent later"},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			f := startSingleQueues(t, 1)
			awaitSend := holdFirstSend(t, f.Brokers[0])
			s := startStore(t, f, Options{})
			refused := testkit.NewResults(t)
			s.publish("t/a", "first", nil, 0)
			s.Append(messageOf("c", "t/a", "old", 0), nil, 0)
			s.Append(messageOf("c", "t/b", "waiting", 1), refused, 0)
			s.publish("t/a", "internal", nil, 0)
			s.Append(messageOf("d", "t/a", "other", 1), nil, 0)
			execute := awaitSend()

			testutil.WaitUntil(time.Now().Add(time.Second))
			s.Append(messageOf("c", "t/a", "recent", 0), nil, 0)
			testutil.WaitUntil(time.Now().Add(time.Millisecond))
			c.supersede(s)
			s.Append(messageOf("c", "t/b", "later", 1), nil, 0)
			execute()

			s.awaitNothingPending(t)
			expectPayloads(t, f.Brokers[0], c.want)
			// A takeover is not reported as a fault, so it would hide the lost QoS 0 message.
			if err := refused.Wait(1)[0].Err; !errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrTakenOver) {
				t.Errorf("the waiting message completed with %v", err)
			}
			if n := s.stats.DroppedQoS0.Load(); n != 1 {
				t.Errorf("%d QoS 0 messages were counted as dropped", n)
			}
		})
	}
}

// A timeout fails the messages that the publisher sends to that topic until it is told, although
// the broker would accept them. They would otherwise overtake its resend.
func TestTimeoutFailsSuccessorsUntilItIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover = time.Second
		f := startSingleQueues(t, 1)
		var isBusy atomic.Bool
		isBusy.Store(true)
		f.Brokers[0].Plan = busyWhile(isBusy.Load)
		s := startStore(t, f, Options{QueueFailover: failover})

		reporting, reported := make(chan struct{}), make(chan struct{})
		s.Append(messageOf("c", "t/a", "timeout", 1), store.ErrorFunc(func(error) {
			close(reporting)
			testutil.Hold(t, reported)
		}), 0)
		s.Append(messageOf("d", "t/a", "timeout", 0), nil, 0)
		testutil.WaitUntil(time.Now().Add(failover - time.Millisecond))
		successors := testkit.NewResults(t)
		s.Append(messageOf("c", "t/a", "before", 1), successors, 0)
		s.Append(messageOf("c", "t/a", "qos0", 0), nil, 0)
		s.Append(messageOf("c", "t/b", "topic", 1), nil, 0)
		s.Append(messageOf("d", "t/a", "client", 1), nil, 0)
		isBusy.Store(false)

		testutil.Receive(t, reporting)
		testutil.WaitUntil(time.Now().Add(time.Millisecond))
		s.Append(messageOf("c", "t/a", "meanwhile", 1), successors, 1)
		testutil.WaitUntil(time.Now().Add(time.Millisecond))
		close(reported)
		for _, one := range successors.Wait(2) {
			if !errors.Is(one.Err, store.ErrUnavailable) || errors.Is(one.Err, store.ErrTakenOver) {
				t.Errorf("successor %d completed with %v", one.Token, one.Err)
			}
		}

		testutil.Must(t, s.appendAndWait(t, messageOf("c", "t/a", "resend", 1)).Err)
		expectPayloads(t, f.Brokers[0], "qos0 topic client resend")
	})
}

// A connection would never end if a message that reaches no outbox stayed in its group.
func TestRefusedMessageDoesNotDelayTheWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startStore(t, startSingleQueues(t, 1), Options{})
		testutil.Must(t, s.Close())
		for qos := range byte(3) {
			m, refused := messageOf("c", "t/a", "late", qos), testkit.NewResults(t)
			m.BeforeWill = new(sync.WaitGroup)
			s.Append(m, refused, 0)
			emptied := make(chan struct{})
			go func() {
				m.BeforeWill.Wait()
				close(emptied)
			}()
			testutil.Receive(t, emptied)
			if err := refused.Wait(1)[0].Err; !errors.Is(err, store.ErrClosed) {
				t.Errorf("QoS %d: the message completed with %v", qos, err)
			}
		}
	})
}
