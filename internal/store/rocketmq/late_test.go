package rocketmq

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// publishAs appends a retained QoS 1 message of a client.
func (s *testStore) publishAs(client, topic, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: topic, Payload: []byte(payload), QoS: 1, Retain: true, Origin: xxhash.Sum64String(client)}, done, token)
}

// holdFirstSend makes a broker put its first send request aside. The result waits for the request,
// and returns a function that executes it.
func holdFirstSend(t *testing.T, b *testkit.FakeBroker) (await func() (execute func())) {
	var held atomic.Pointer[remotingtest.Request]
	b.Hook = func(r *remotingtest.Request) bool { return r.Code == 320 && held.CompareAndSwap(nil, r) }
	return func() func() {
		testutil.Eventually(t, "the first message is sent", func() bool { return held.Load() != nil })
		return func() { b.Handle(held.Load()) }
	}
}

// A message does not move past an earlier one that its publisher has to resend, whether it was
// published before or after the failover. The messages of other publishers move.
func TestMessagesFailWithTheirPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Silent: true} }
		s := startStore(t, f, Options{QueueFailover: 2 * time.Second})
		topic := topicOn(t, s, "broker-a", 0)
		own, other := testkit.NewResults(t), testkit.NewResults(t)
		s.publishAs("c", topic, "0", own, 0)
		s.publishAs("c", topic, "1", own, 1)
		s.publishAs("d", topic, "other", other, 0)
		s.producer.FailOver(s.cluster.BrokerNamed("broker-a"))
		s.publishAs("c", topic, "2", own, 2)
		other.WaitAppended(1)
		for _, one := range own.Wait(3) {
			if !errors.Is(one.Err, store.ErrUnavailable) {
				t.Errorf("message %d completed with %v", one.Token, one.Err)
			}
		}
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "other" {
			t.Errorf("the other broker has %q", got)
		}

		testutil.Eventually(t, "nothing is pending", func() bool { return s.producer.PendingBytes() == 0 })
		s.producer.FailOver(s.cluster.BrokerNamed("broker-a"))
		s.publishAs("c", topic, "0", other, 1)
		other.WaitAppended(2)
	})
}

// When a topic returns to its broker, new messages wait for the ones in the substitute queue.
func TestFailbackKeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		broken, awaitSend := breakable(f.Brokers[0]), holdFirstSend(t, f.Brokers[1])
		var waits atomic.Int64
		s := startStore(t, f, Options{BeforeWait: func() { waits.Add(1) }})
		topic := topicOn(t, s, "broker-a", 0)
		home, a := s.queue(t, topic), testkit.NewResults(t)
		broken.Store(true)
		s.producer.FailOver(home.Broker)
		s.publishAs("c", topic, "0", a, 0)
		execute := awaitSend()
		broken.Store(false)
		testutil.Eventually(t, "the topic is back", func() bool { return s.queue(t, topic) == home })
		waits.Store(0)
		go s.publishAs("c", topic, "1", a, 1)
		testutil.Eventually(t, "the publisher waits or is done", func() bool { return waits.Load() > 2 || len(a.All()) > 0 })
		execute()
		testkit.InOrder(t, a.WaitAppended(2))
	})
}

// The messages that a client has left behind on its old node do not replace its newer ones.
func TestLateMessageOfOldConnectionIsNotRetained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		awaitSend := holdFirstSend(t, f.Brokers[0])
		old, next := startStore(t, f, Options{Retained: &retain.Limits{}}), startStore(t, f, Options{Retained: &retain.Limits{}})
		left, a := testkit.NewResults(t), testkit.NewResults(t)
		old.publishAs("c", "t/a", "in-flight", left, 0)
		old.publishAs("c", "t/a", "waiting", left, 1)
		execute := awaitSend()
		time.Sleep(time.Millisecond) // only messages that are older than the takeover are stale
		beginSession(t, next)
		next.publishAs("c", "t/a", "new", a, 0)
		a.WaitAppended(1)
		f.System.SyncChanges(t, old, "other") // the old node has read the CONNECT
		execute()
		for _, one := range left.Wait(2) {
			if one.Token == 1 && !errors.Is(one.Err, store.ErrTakenOver) {
				t.Errorf("the waiting message completed with %v", one.Err)
			}
		}
		if got := testkit.Payloads(f.Brokers[0].Appended()); got != "new in-flight" {
			t.Errorf("the broker has %q", got)
		}
		if recs, _, err := old.FindRetained("t/a", "", nil, 1000); err != nil || len(recs) != 1 || string(recs[0].Payload) != "new" {
			t.Errorf("retained %+v, error %v", recs, err)
		}
	})
}

func TestNeverFailOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		broken := breakable(f.Brokers[0])
		s := startStore(t, f, Options{NeverFailOver: true, QueueFailover: time.Second})
		topic, a := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
		home := s.queue(t, topic).Broker
		broken.Store(true)
		for i := range 2 {
			s.publish(topic, "refused", a, uint64(i))
			if err := a.Wait(i + 1)[i].Err; !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("message %d completed with %v", i, err)
			}
		}
		broken.Store(false)
		testutil.Eventually(t, "the broker recovers", func() bool { return home.MayWrite() })
		s.publish(topic, "stored", a, 2)
		testutil.Must(t, a.Wait(3)[2].Err)
		if moved := f.Brokers[1].Appended(); len(moved) > 0 {
			t.Errorf("the other broker has %q", testkit.Payloads(moved))
		}
	})
}

// A resent QoS 2 message replaces a retained message from another broker only if the resend is what
// stores it.
func TestResendIsRetainedUnlessItWasStoredBefore(t *testing.T) {
	for want, stored := range map[string]bool{"other": true, "resent": false} {
		testutil.Simulate(t, want, func(t *testing.T) {
			f := testkit.StartFakeCluster(t, 2, "t")
			var recovered atomic.Bool
			f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
				return testkit.Reply{Lost: !recovered.Load(), Append: recovered.Load() || (stored && n == 0)}
			}
			s := startStore(t, f, Options{QueueFailover: time.Second, Retained: &retain.Limits{}})
			beginSession(t, s)
			topic, a := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
			home := s.queue(t, topic)
			m := store.Message{Topic: topic, Payload: []byte("resent"), QoS: 2, Retain: true, Client: "c", PacketID: 1}
			s.Append(&m, a, 0)
			if err := a.Wait(1)[0].Err; !errors.Is(err, store.ErrUnavailable) {
				t.Fatalf("the first attempt completed with %v", err)
			}
			later := testkit.NewResults(t)
			s.producer.FailOver(home.Broker)
			s.publishAs("d", topic, "other", later, 0)
			if at := later.WaitAppended(1)[0].At; at.Queue == home.Key {
				t.Fatal("the topic has not moved")
			}
			recovered.Store(true)
			testutil.Eventually(t, "the topic is back", func() bool { return s.queue(t, topic) == home })
			s.Append(&m, later, 1)
			later.WaitAppended(2)
			if recs, _, err := s.FindRetained(topic, "", nil, 1000); err != nil || len(recs) != 1 || string(recs[0].Payload) != want {
				t.Errorf("retained %+v, error %v", recs, err)
			}
		})
	}
}
