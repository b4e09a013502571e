package rocketmq

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// weakStatus is a status other than SEND_OK, and how long a broker takes to respond with it.
type weakStatus struct {
	remoting.SendStatus
	delay        time.Duration
	name, remedy string
}

func (w weakStatus) begin(b *testkit.FakeBroker) { b.StoreWithStatus(w.SendStatus, w.delay) }

// forEachStatus runs a test on brokers that each have a part of all system topics.
func forEachStatus(t *testing.T, brokers int, test func(*testing.T, *testkit.FakeCluster, weakStatus)) {
	for _, w := range []weakStatus{
		{remoting.FlushDiskTimeout, 5 * time.Second, "FLUSH_DISK_TIMEOUT", "syncFlushTimeout"},
		{remoting.FlushSlaveTimeout, 3 * time.Second, "FLUSH_SLAVE_TIMEOUT", "start the broker's slave"},
		{remoting.SlaveNotAvailable, 0, "SLAVE_NOT_AVAILABLE", "start the broker's slave"},
	} {
		testutil.Simulate(t, w.name, func(t *testing.T) {
			f := testkit.StartFakeCluster(t, brokers, "t")
			f.Topics["MQTT_SYS_TOPIC"], f.Topics["MQTT_SYS_SESSION"], f.Topics["MQTT_SYS_RETAINED"] = 1, 1, 1
			test(t, f, w)
		})
	}
}

func strict() Options { return Options{RequireSendOK: true, Retained: &retain.Limits{}} }

func appendAndWait(s *testStore, m *store.Message) error {
	_, err := store.Await(func(done store.Completion) { s.Append(m, done, 0) })
	return err
}

// storedIn returns the payloads of the clients' messages on all brokers.
func storedIn(f *testkit.FakeCluster) string {
	var all []testkit.Sent
	for _, b := range f.Brokers {
		all = append(all, slices.DeleteFunc(b.Appended(), func(m testkit.Sent) bool { return !strings.HasPrefix(m.Topic, "t/") })...)
	}
	return testkit.Payloads(all)
}

func expectStoredIn(t *testing.T, f *testkit.FakeCluster, want string) {
	t.Helper()
	if got := storedIn(f); got != want {
		t.Errorf("the brokers have stored %q, want %q", got, want)
	}
}

func expectNotDurable(t *testing.T, err error) {
	t.Helper()
	if !errors.Is(err, store.ErrNotDurable) || !errors.Is(err, store.ErrUnavailable) {
		t.Errorf("the publish returned %v", err)
	}
}

func TestTopicsLeaveALessDurableBroker(t *testing.T) {
	forEachStatus(t, 2, func(t *testing.T, f *testkit.FakeCluster, w weakStatus) {
		s := startStore(t, f, strict())
		topic := topicOn(t, s, "broker-b", 0)
		home := s.queue(t, topic)
		publish := func(payload string) error {
			return appendAndWait(s, &store.Message{Topic: topic, Payload: []byte(payload), QoS: 1})
		}

		w.begin(f.Brokers[1])
		expectNotDurable(t, publish("refused"))
		if s.queue(t, topic) != home {
			t.Error("the topic has moved after a single refusal")
		}
		time.Sleep(time.Minute)
		testutil.Must(t, publish("moved"))
		problems, failed := s.opts.Problems.Public(), s.stats.BrokersFailed.Load()
		if failed != 1 || len(problems) != 1 || problems[0].Name != health.RocketMQLessDurable.Name {
			t.Errorf("there were %d failovers, and the problems are %q", failed, health.Lines(problems))
		}

		f.Brokers[1].Repair()
		testutil.Eventually(t, "the topic returns without traffic", func() bool { return s.queue(t, topic) == home })
		testutil.Must(t, publish("back"))
		expectStoredIn(t, f, "moved refused back")
	})
}

// Brokers that are all less durable must not make the node unready, or look unreachable to it.
func TestLastLessDurableBrokerStaysInService(t *testing.T) {
	for brokers := 1; brokers <= 2; brokers++ {
		forEachStatus(t, brokers, func(t *testing.T, f *testkit.FakeCluster, w weakStatus) {
			s := startStore(t, f, strict())
			for _, b := range f.Brokers {
				w.begin(b)
			}
			time.Sleep(time.Minute)
			expectNotDurable(t, publishAndWait(t, s, "t/a").Err)
			testutil.Must(t, s.Accepting())
			_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 60})
			testutil.Must(t, err)
			if s.stats.BrokersFailed.Load() != 0 || !s.cluster.Health()[0].FailingSince.IsZero() {
				t.Error("a broker counts as failing")
			}
			if p := s.opts.Problems.Public(); len(p) != brokers || !strings.Contains(p[0].Text, w.name) ||
				!strings.Contains(p[0].Hint, w.remedy) || !strings.Contains(p[0].Hint, "refused") {
				t.Errorf("the problems are %+v", p)
			}

			for _, b := range f.Brokers {
				b.Repair()
			}
			testutil.Must(t, publishAndWait(t, s, "t/a").Err)
			testutil.Eventually(t, "the problem ends", func() bool { return len(s.opts.Problems.Public()) == 0 })
			expectStoredIn(t, f, "payload payload")
		})
	}
}

// Messages with LMQs are sent one by one, and each waits for the broker's timeout.
func TestWaitingMessagesLeaveALessDurableBroker(t *testing.T) {
	for brokers := 1; brokers <= 2; brokers++ {
		testutil.Simulate(t, fmt.Sprint(brokers, " brokers"), func(t *testing.T) {
			const n = 20
			f := testkit.StartFakeCluster(t, brokers, "t")
			f.Topics["MQTT_SYS_TOPIC"] = 1
			s := startStore(t, f, Options{RequireSendOK: true, Java: java.Settings{Dispatch: java.Always}})
			topic, results := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
			f.Brokers[0].LoseSlave(3 * time.Second)
			expectNotDurable(t, publishAndWait(t, s, topic).Err)
			time.Sleep(5 * time.Second)
			for i := range n {
				s.publish(topic, fmt.Sprint("m", i), results, uint64(i))
			}
			time.Sleep(15 * time.Second)

			all, stored, accepted := results.All(), strings.Fields(storedIn(f)), 0
			for _, r := range all {
				copies := 0
				for _, payload := range stored {
					if payload == fmt.Sprint("m", r.Token) {
						copies++
					}
				}
				if isStored := r.Err == nil || errors.Is(r.Err, store.ErrNotDurable); copies > 1 || (copies == 1) != isStored {
					t.Errorf("message %d was stored %d times, with the result %v", r.Token, copies, r.Err)
				}
				if r.Err == nil {
					accepted++
				}
			}
			if len(all) != n || (accepted > 0) != (brokers == 2) {
				t.Errorf("%d of %d messages have a result, and %d were accepted", len(all), n, accepted)
			}
		})
	}
}

func TestQoS2RetryWaitsUntilTheMessageIsDurable(t *testing.T) {
	for _, changesNode := range []bool{false, true} {
		forEachStatus(t, 2, func(t *testing.T, f *testkit.FakeCluster, w weakStatus) {
			// Without heartbeats on the brokers, only a write of its own tells a node their status.
			delete(f.Topics, "MQTT_SYS_SESSION")
			delete(f.Topics, "MQTT_SYS_RETAINED")
			s, other := startStore(t, f, strict()), startStore(t, f, strict())
			m := &store.Message{Topic: topicOn(t, s, "broker-b", 0), Payload: []byte("once"), QoS: 2, Client: "c", PacketID: 7}
			connect := func() {
				_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000})
				testutil.Must(t, err)
			}
			connect()
			w.begin(f.Brokers[1])
			expectNotDurable(t, appendAndWait(s, m))
			if changesNode {
				s = other
				connect()
			}
			for range 3 { // before and after the failover
				if err := appendAndWait(s, m); !errors.Is(err, store.ErrUnavailable) {
					t.Errorf("a retry returned %v", err)
				}
				time.Sleep(10 * time.Second)
			}

			f.Brokers[1].Repair()
			time.Sleep(10 * time.Second)
			testutil.Must(t, appendAndWait(s, m))
			expectStoredIn(t, f, "once")
		})
	}
}

// Nobody waits for an acknowledgment of these messages, and a CONNECT waits for the will.
func TestWillAndQoS0NeedNoSendOK(t *testing.T) {
	forEachStatus(t, 1, func(t *testing.T, f *testkit.FakeCluster, w weakStatus) {
		s := startStore(t, f, strict())
		w.begin(f.Brokers[0])
		_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000, Will: &store.Will{ID: 1, Topic: "t/a"}})
		testutil.Must(t, err)
		_, err = store.Await(func(done store.Completion) {
			s.Change(&store.Change{Kind: store.Detach, Client: "c", Expiry: 1000, WillAt: store.Immediately}, done, 0)
		})
		testutil.Must(t, err)

		will := &store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: 1, Retain: true, Client: "c", Will: true, WillID: 1}
		testutil.Must(t, appendAndWait(s, will))
		if pending, err := s.EarlierWills("c"); err != nil || len(pending) > 0 {
			t.Errorf("the pending wills are %v, with the error %v", pending, err)
		}
		expectRetainedValue(t, s, "t/a", "gone")

		testutil.Must(t, appendAndWait(s, &store.Message{Topic: "t/a", Payload: []byte("reading"), Retain: true}))
		time.Sleep(time.Minute)
		expectRetainedValue(t, s, "t/a", "reading")
		expectStoredIn(t, f, "gone reading")
		if dropped, refused := s.stats.DroppedQoS0.Load(), s.stats.Refused.Load(); dropped+refused != 0 {
			t.Errorf("%d messages count as dropped, and %d as refused", dropped, refused)
		}
	})
}

func expectRetainedValue(t *testing.T, s *testStore, topic, want string) {
	t.Helper()
	if recs, _, err := s.FindRetained(topic, "", nil, 1000); err != nil || len(recs) != 1 || string(recs[0].Payload) != want {
		t.Errorf("retained %+v, error %v, want %q", recs, err, want)
	}
}

// The message and its record are on different brokers, and the acknowledgment covers both.
func TestRetainedMessageNeedsSendOKTwice(t *testing.T) {
	for weak := range 2 {
		for qos := byte(1); qos <= 2; qos++ {
			testutil.Simulate(t, fmt.Sprint("broker ", weak, ", QoS ", qos), func(t *testing.T) {
				f := startProbedCluster(t)
				f.Topics["MQTT_SYS_RETAINED"] = 1
				s := startStore(t, f, strict())
				m := &store.Message{Payload: []byte("open"), QoS: qos, Retain: true}
				if qos == 2 {
					m.Client, m.PacketID = "c", 7
				}
				records := func() int {
					f.Brokers[1].Mu.Lock()
					defer f.Brokers[1].Mu.Unlock()
					return len(f.Brokers[1].Log["MQTT_SYS_RETAINED/0"])
				}
				for i, before := 0, records(); records() == before; i++ {
					m.Topic = topicOn(t, s, "broker-a", i)
					testutil.Must(t, appendAndWait(s, &store.Message{Topic: m.Topic, Payload: []byte("locked"), QoS: 1, Retain: true}))
				}

				before := records()
				f.Brokers[weak].LoseSlave(time.Second)
				expectNotDurable(t, appendAndWait(s, m))
				time.Sleep(5 * time.Second)
				expectRetainedValue(t, s, m.Topic, "open")
				if messages := strings.Count(storedIn(f), "open"); messages != 1 || records() != before+1 {
					t.Errorf("the brokers have stored %d messages and %d records", messages, records()-before)
				}
			})
		}
	}
}

// The record in the session log is the only durable copy of an acknowledged message.
func TestDelayedMessageStaysUntilItsCopyIsDurable(t *testing.T) {
	forEachStatus(t, 1, func(t *testing.T, f *testkit.FakeCluster, w weakStatus) {
		s := startStore(t, f, strict())
		d := &store.Delayed{Message: store.Message{Topic: "t/a", Payload: []byte("due"), QoS: 1}, Publisher: "c", Due: 1}
		_, err := store.Await(func(done store.Completion) { s.Delay(d, done, 0) })
		testutil.Must(t, err)
		testutil.Must(t, s.EachDelayed(store.DelayedQuery{}, func(stored *store.Delayed) bool { d = stored; return false }))
		isSpentAfterAttempt := func() bool {
			err := appendAndWait(s, d.Publication())
			after, loadErr := s.LoadDelayed(d.Key)
			testutil.Must(t, loadErr)
			return err == nil || after.Spent
		}

		w.begin(f.Brokers[0])
		for range 2 {
			if isSpentAfterAttempt() {
				t.Error("the message is no longer pending")
			}
		}
		f.Brokers[0].Repair()
		time.Sleep(10 * time.Second)
		if !isSpentAfterAttempt() {
			t.Error("the message is still pending")
		}
		expectStoredIn(t, f, "due")
	})
}

func TestStatusOfALostBrokerIsForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		s := startStore(t, f, strict())
		f.Brokers[1].LoseSlave(time.Second)
		expectNotDurable(t, publishAndWait(t, s, topicOn(t, s, "broker-b", 0)).Err)
		f.Brokers[1].Server.Stop()
		lost := s.cluster.BrokerNamed("broker-b")
		testutil.Eventually(t, "retries search the queue again", func() bool { return lost.CheckDurable() == nil })
	})
}
