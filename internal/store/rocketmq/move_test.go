package rocketmq

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// topicOn returns the n-th MQTT topic under "t/" whose messages go to a queue on the given broker.
func topicOn(t *testing.T, s *testStore, broker string, n int) string {
	t.Helper()
	for i := range 1000 {
		topic := fmt.Sprint("t/", i)
		if s.queue(t, topic).Name.Broker == broker {
			n--
			if n < 0 {
				return topic
			}
		}
	}
	t.Fatal("no topic goes to ", broker)
	return ""
}

func TestMessagesOfADeadBrokerMoveInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		const publishers, each = 8, 60
		f := testkit.StartFakeCluster(t, 2, "t")
		s := startStore(t, f, Options{QueueFailover: 2 * time.Second})
		topics := make([]string, publishers)
		for i := range topics {
			topics[i] = topicOn(t, s, "broker-a", i)
		}
		testkit.StopBroker(t, s.client, f.Brokers[0])
		a := testkit.NewResults(t)
		var wg sync.WaitGroup
		for p := range publishers {
			wg.Go(func() {
				for i := range each {
					// Throttle the publishers, so that many messages are published during and after
					// the move.
					if i > 0 && i%10 == 0 {
						mark := i / 10 * publishers
						testutil.Eventually(t, "the other publishers have caught up, or messages have moved", func() bool {
							return len(a.All()) >= mark || s.stats.Moved.Load() > 0 || i <= each/2
						})
					}
					s.publish(topics[p], fmt.Sprint(i), a, uint64(p*each+i))
				}
			})
		}
		wg.Wait()
		a.WaitAppended(publishers * each)
		next := map[string]int{}
		for _, m := range f.Brokers[1].Appended() {
			if m.Payload != fmt.Sprint(next[m.Topic]) {
				t.Fatalf("%s: message %s, want %d", m.Topic, m.Payload, next[m.Topic])
			}
			if m.After != "" {
				t.Errorf("%s: message %s is marked as a resend", m.Topic, m.Payload)
			}
			next[m.Topic]++
		}
		if s.stats.Moved.Load() == 0 {
			t.Error("no message was counted as moved")
		}
	})
}

func TestPossiblyStoredMessageDoesNotMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { return testkit.Reply{Lost: true, Append: true} }
		s := startStore(t, f, Options{QueueFailover: 400 * time.Millisecond})
		topic := topicOn(t, s, "broker-a", 0)
		a := testkit.NewResults(t)
		s.publish(topic, "0", a, 0)
		testutil.Eventually(t, "the first message is sent", func() bool { return len(f.Brokers[0].Requests()) > 0 })
		s.publish(topic, "1", a, 1)
		list := a.Wait(2)
		for _, one := range list {
			if refused := one.Err != nil; refused != (one.Token == 0) {
				t.Errorf("append %d: %v", one.Token, one.Err)
			}
		}
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "1" {
			t.Errorf("the other broker has %q, want only the message that was never sent", got)
		}
	})
}

func TestMessagesLeaveReadOnlyQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		a0 := f.Brokers[0]
		a0.Plan = func(int, []testkit.Sent) testkit.Reply {
			a0.Mu.Lock()
			defer a0.Mu.Unlock()
			if a0.ReadOnly {
				return testkit.Reply{Code: 16, Remark: "the broker sending message is forbidden"}
			}
			return testkit.Reply{Append: true}
		}
		s := startStore(t, f, Options{RouteInterval: time.Hour})
		topic := topicOn(t, s, "broker-a", 0)
		a0.Mu.Lock()
		a0.ReadOnly = true
		a0.Mu.Unlock()
		a := testkit.NewResults(t)
		for i := range 5 {
			s.publish(topic, fmt.Sprint(i), a, uint64(i))
		}
		a.WaitAppended(5)
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "0 1 2 3 4" {
			t.Errorf("the other broker has %q", got)
		}
	})
}

// The node can learn that a queue is read-only before the queue's broker rejects a message.
func TestNewRouteDoesNotReorderMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		a0 := f.Brokers[0]
		reject := make(chan struct{})
		a0.Plan = func(int, []testkit.Sent) testkit.Reply {
			testutil.Hold(t, reject)
			return testkit.Reply{Code: 16, Remark: "the broker sending message is forbidden"}
		}
		waiting := make(chan struct{}, 1)
		s := startStore(t, f, Options{RouteInterval: time.Hour, BeforeWait: func() {
			syncutil.Wake(waiting)
		}})
		topic := topicOn(t, s, "broker-a", 0)
		a := testkit.NewResults(t)
		s.publish(topic, "0", a, 0)
		a0.Mu.Lock()
		a0.ReadOnly = true
		a0.Mu.Unlock()
		if _, err := s.cluster.FetchTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		select {
		case <-waiting:
		default:
		}
		published := make(chan struct{})
		go func() {
			defer close(published)
			s.publish(topic, "1", a, 1)
		}()
		select {
		case <-waiting:
		case <-published:
		}
		close(reject)
		a.WaitAppended(2)
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "0 1" {
			t.Errorf("the other broker has %q", got)
		}
	})
}

func TestRejectionByWritableQueueFailsThePublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, _, a := publishTwoBatches(t, Options{}, 2, func(int, []testkit.Sent) testkit.Reply {
			return testkit.Reply{Code: 16, Remark: "no permission"}
		})
		one := a.Wait(2)[1]
		if one.Err == nil || !strings.Contains(one.Err.Error(), "no permission") || !strings.Contains(one.Err.Error(), "perm") {
			t.Errorf("the publish completed with %v", one.Err)
		}
	})
}

func TestQoS2MovesWithItsIntent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		s := startStore(t, f, Options{QueueFailover: time.Second})
		topic := topicOn(t, s, "broker-a", 0)
		testkit.StopBroker(t, s.client, f.Brokers[0])
		a := testkit.NewResults(t)
		for i := range 5 {
			m := &store.Message{Topic: topic, Payload: []byte(fmt.Sprint(i)), QoS: 2, Client: "c", PacketID: uint16(i + 1)}
			s.Append(m, a, uint64(i))
		}
		list := a.WaitAppended(5)
		testkit.InOrder(t, list)
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "0 1 2 3 4" {
			t.Errorf("the other broker has %q", got)
		}
		at := map[uint16]store.Queue{}
		for _, c := range f.System.SyncChanges(t, s, "c") {
			switch c.Kind {
			case store.Receive:
				at[c.Intent.PacketID] = c.Intent.At.Queue
			case store.Fulfilled:
				if at[c.PacketID] != list[0].At.Queue {
					t.Errorf("message %d was stored in queue %x, but its intent says %x", c.PacketID, list[0].At.Queue, at[c.PacketID])
				}
			}
		}
	})
}

// If the target broker of a QoS 2 message fails while the message is waiting for the session log,
// the message moves to another broker with the others and stays ahead of later messages.
func TestQoS2WaitingForSessionLogMovesInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		s := startStore(t, f, Options{})
		topic := topicOn(t, s, "broker-a", 0)
		release := f.System.HoldSessionLog()
		a := testkit.NewResults(t)
		publish := func(i int) {
			m := &store.Message{Topic: topic, Payload: []byte(fmt.Sprint(i)), QoS: 2, Client: "c", PacketID: uint16(i + 1)}
			s.Append(m, a, uint64(i))
		}
		publish(0)
		publish(1)
		s.producer.FailOver(s.queue(t, topic).Broker)
		publish(2)
		release()
		testkit.InOrder(t, a.WaitAppended(3))
		kinds := testkit.Kinds(f.System.Changes(t, "c"))
		if n := len(slices.DeleteFunc(kinds, func(k store.ChangeKind) bool { return k != store.Receive })); n != 5 {
			t.Errorf("%d Receive records, want one per message and one more for each of the two that moved", n)
		}
		if got := testkit.Payloads(f.Brokers[1].Appended()); got != "0 1 2" {
			t.Errorf("the other broker has %q", got)
		}
		if n := len(f.Brokers[0].Requests()); n != 0 {
			t.Errorf("the failed broker received %d requests", n)
		}
	})
}
