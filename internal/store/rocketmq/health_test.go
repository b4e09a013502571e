package rocketmq

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/memnet"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// startProbedCluster starts two brokers that have the registry, and can therefore be probed.
func startProbedCluster(t *testing.T) *testkit.FakeCluster {
	f := testkit.StartFakeCluster(t, 2, "t")
	f.Topics["MQTT_SYS_TOPIC"] = 1
	return f
}

func publishAndWait(t *testing.T, s store.Log, topic string) testkit.Result {
	t.Helper()
	done := testkit.NewResults(t)
	s.Append(&store.Message{Topic: topic, Payload: []byte("payload"), QoS: 1}, done, 0)
	return done.Wait(1)[0]
}

func reports(p *health.Tracker, text string) bool {
	return strings.Contains(strings.Join(health.Lines(p.Public()), "\n"), text)
}

func TestMasterWithoutItsSlave(t *testing.T) {
	for _, o := range []Options{{}, {QueueFailover: time.Second}, {RequireSendOK: true}} {
		synctest.Test(t, func(t *testing.T) {
			f := startProbedCluster(t)
			s := startStore(t, f, o)
			topic, b := topicOn(t, s, "broker-b", 0), f.Brokers[1]
			b.LoseSlave(5 * time.Second)
			if err := publishAndWait(t, s, topic).Err; (err != nil) != o.RequireSendOK {
				t.Errorf("with RequireSendOK=%t, the publish returned %v", o.RequireSendOK, err)
			}
			if n := strings.Count(testkit.Payloads(b.Appended()), "payload"); n != 1 || s.stats.BrokersFailed.Load() != 0 {
				t.Errorf("the message was stored %d times, and %d brokers failed", n, s.stats.BrokersFailed.Load())
			}
			if !reports(s.opts.Problems, "FLUSH_SLAVE_TIMEOUT") {
				t.Errorf("the problems are %q", health.Lines(s.opts.Problems.Public()))
			}
			b.Repair()
			testutil.Eventually(t, "the problem ends", func() bool { return len(s.opts.Problems.Public()) == 0 })
		})
	}
}

func TestSessionLogDoesNotWaitForALostSlave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		f.Topics["MQTT_SYS_SESSION"] = 1
		s := startStore(t, f, Options{})
		for _, b := range f.Brokers {
			b.LoseSlave(5 * time.Second)
		}
		began := time.Now()
		for i := range 10 {
			_, err := s.Connect(&store.Change{Kind: store.Connect, Client: fmt.Sprint("c", i), Expiry: 60})
			testutil.Must(t, err)
		}
		if time.Since(began) >= 5*time.Second {
			t.Error("a CONNECT waited for the broker's response")
		}
	})
}

// The long timeout of a write applies only while the broker answers other requests.
func TestSilentBrokerIsNoticedEarly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		s := startStore(t, f, Options{})
		q := s.queue(t, topicOn(t, s, "broker-b", 0))
		defer memnet.Localhost(t).Cut(q.Broker.Addr())()
		began := time.Now()
		_, err := s.cluster.WriteSync(t.Context(), q.Broker, &remoting.SendRequest{Topic: "t"})
		if took := time.Since(began); err == nil || took > 3*time.Second {
			t.Errorf("the write returned %v after %v on the fake clock", err, took)
		}
	})
}

func TestFullBrokerRecoversOnlyByAWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		s := startStore(t, f, Options{QueueFailover: 2 * time.Second})
		topic := topicOn(t, s, "broker-b", 0)
		home := s.queue(t, topic)
		f.Brokers[1].FillDisk()
		testutil.Must(t, publishAndWait(t, s, topic).Err)
		time.Sleep(20 * time.Second)
		if s.queue(t, topic) == home || !reports(s.opts.Problems, "broker-b") {
			t.Errorf("the full broker has recovered; the problems are %q", health.Lines(s.opts.Problems.Public()))
		}
		f.Brokers[1].Repair()
		testutil.Eventually(t, "the topic returns without traffic", func() bool { return s.queue(t, topic) == home })
		if n := s.stats.NotRegistered.Load(); n != 0 {
			t.Errorf("%d probes were counted as malformed notes", n)
		}
	})
}

func TestErrorOfATopicDoesNotFailItsBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startProbedCluster(t)
		f.Brokers[1].Hook = func(r *remotingtest.Request) bool {
			if r.Fields["b"] == "t" {
				r.Reply(remoting.CodeSystemError, "UNKNOWN_ERROR", nil, nil)
			}
			return r.Fields["b"] == "t"
		}
		s := startStore(t, f, Options{})
		err := publishAndWait(t, s, topicOn(t, s, "broker-b", 0)).Err
		if failed := s.stats.BrokersFailed.Load(); err == nil || failed != 0 || len(s.opts.Problems.Public()) > 0 {
			t.Errorf("the publish returned %v, %d brokers failed, and the problems are %q", err, failed,
				health.Lines(s.opts.Problems.Public()))
		}
	})
}

func TestPromotionStrandsNoMessage(t *testing.T) {
	for name, c := range map[string]struct {
		queues                   int // that the slave knows
		restart, deleted, denied bool
	}{
		"new topic": {}, "new queues": {queues: 1}, "new node": {restart: true}, "deleted": {deleted: true}, "denied": {denied: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := startProbedCluster(t)
				b := f.Brokers[1]
				b.Hook = func(r *remotingtest.Request) bool {
					denied := c.denied && r.Code == testkit.CodeCreateTopic
					if denied {
						r.Reply(remoting.CodeNoPermission, "not allowed", nil, nil)
					}
					return denied
				}
				s := startStore(t, f, Options{})
				var q *cluster.Queue
				for i := 0; q == nil || q.Name != (cluster.QueueName{Topic: "t", Broker: b.Name, ID: 3}); i++ {
					q = s.queue(t, fmt.Sprint("t/", i)).Queue
					if !c.deleted {
						testutil.Must(t, publishAndWait(t, s, fmt.Sprint("t/", i)).Err)
					}
				}
				if c.restart {
					testutil.Must(t, s.Close())
				}
				b.Promote(t, c.queues)
				if c.restart {
					s = startStore(t, f, Options{})
				}
				time.Sleep(8 * time.Second)
				conf, _ := s.client.TopicConfig(t.Context(), b.Server.Addr(), "t")
				if restored := conf.ReadQueues >= 4; restored == (c.deleted || c.denied) {
					t.Fatalf("the broker serves %d queues", conf.ReadQueues)
				} else if restored {
					_, err := s.Get(store.Position{Queue: q.Key})
					testutil.Must(t, err)
				}
				if reports(s.opts.Problems, "does not serve") != c.denied {
					t.Errorf("the problems are %q", health.Lines(s.opts.Problems.Public()))
				}
			})
		})
	}
}

func TestFirstPublishWaitsForATopicInCreation(t *testing.T) {
	for delay, queues := range map[time.Duration]int{time.Second: 8, time.Hour: 4} {
		synctest.Test(t, func(t *testing.T) {
			f := startProbedCluster(t)
			f.Brokers[1].Promote(t, 0)
			s := startStore(t, f, Options{})
			late := s.cluster.BrokerNamed("broker-b")
			defer time.AfterFunc(delay, func() { _ = s.cluster.CreateTopicOn(t.Context(), late, "t", 4) }).Stop()
			testutil.Must(t, publishAndWait(t, s, "t/a").Err)
			if got := len(s.cluster.KnownTopic("t").Writable()); got != queues {
				t.Errorf("with the second broker %v late, the publish chose among %d queues, want %d", delay, got, queues)
			}
		})
	}
}

func TestRestoredTopicKeepsItsType(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const codeTopicConfig = 351
		f := startProbedCluster(t)
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			asked := r.Code == codeTopicConfig && r.Fields["topic"] == "t"
			if asked {
				r.Reply(0, "", nil, []byte(`{"attributes":{"message.type":"MIXED"}}`))
			}
			return asked
		}
		var attributes atomic.Value
		f.Brokers[1].Hook = func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodeCreateTopic && r.Fields["topic"] == "t" {
				attributes.Store(r.Fields["attributes"])
			}
			return false
		}
		s := startStore(t, f, Options{})
		testutil.Must(t, publishAndWait(t, s, topicOn(t, s, "broker-b", 0)).Err)

		f.Brokers[1].Promote(t, 0)
		testutil.Eventually(t, "the topic is restored", func() bool { return attributes.Load() != nil })
		if got := attributes.Load(); got != "+message.type=MIXED" {
			t.Errorf("the topic has the attributes %q", got)
		}
	})
}
