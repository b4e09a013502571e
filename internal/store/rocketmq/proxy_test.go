package rocketmq

import (
	"errors"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/logical"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The responses in this file match RocketMQ 5.4.0.

func openBehind(t *testing.T, p *testkit.FakeProxy) *Store {
	t.Helper()
	s, err := Open(Options{Client: p.Connect(t), Logger: testkit.Logger(), Dir: t.TempDir(), DefaultTopic: "MQTT_DEFAULT"})
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, s.Close()) })
	return s
}

func firstLogOf(t *testing.T, s *Store, topic string) *logical.Log {
	t.Helper()
	route, err := s.cluster.FetchTopic(t.Context(), topic)
	testutil.Must(t, err)
	return s.logs.LogOf(route.Queues()[0])
}

func replyWithoutMessages(r *remotingtest.Request, code int32, status string, next, end int) {
	r.Reply(code, status, map[string]string{
		"nextBeginOffset": strconv.Itoa(next), "minOffset": "0", "maxOffset": strconv.Itoa(end), "suggestWhichBrokerId": "0",
	}, nil)
}

func TestUnusableTopicsBehindProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartFakeCluster(t, 2, "t", "static", "denied", "revoked", "MQTT_DEFAULT").StartProxy(t)
		s := openBehind(t, p)
		expect := func(first, want string) {
			t.Helper()
			if q, err := s.registry.SelectQueue(first + "/x"); err != nil || q.Name.Topic != want {
				t.Errorf("%s/x goes to %v (%v), want topic %s", first, q, err, want)
			}
		}
		expect("revoked", "revoked")
		p.On(func(r *remotingtest.Request) bool {
			switch topic := r.Fields["topic"]; {
			case topic == "denied", topic == "revoked":
				r.Reply(1, "User:u has no permission to access Topic:"+topic+" from 127.0.0.1, no matched policies.", nil, nil)
			case r.Fields["queueId"] != "-1":
				return false
			case topic == "static":
				r.Reply(501, "static--1 cannot find mapping item in request process of current broker broker-a", nil, nil)
			default:
				r.Reply(29, "queueId[-1] is illegal, topic:["+topic+"] topicConfig.readQueueNums:[4]", nil, nil)
			}
			return true
		})
		expect("t", "t")
		if q, err := s.registry.SelectQueue("static/x"); !errors.Is(err, store.ErrTopic) {
			t.Errorf("static/x goes to %v (%v), want a refusal", q, err)
		}
		expect("denied", "MQTT_DEFAULT")
		time.Sleep(20 * time.Second) // longer than a refresh and QueueFailover
		expect("revoked", "revoked")

		p.On(nil)
		firstLogOf(t, s, "static")
		firstLogOf(t, s, "denied")
	})
}

func TestActingMasterBehindProxy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t", "MQTT_DEFAULT")
		f.Brokers[0].TruncateQueue(0, "m", 10, 1)
		p := f.StartProxy(t)
		s := openBehind(t, p)
		q := firstLogOf(t, s, "t")
		testutil.Must(t, s.logs.EnsureCurrent(t.Context(), q))
		read, err := s.logs.CheckpointAt(t.Context(), q, 10)
		testutil.Must(t, err)
		var slavePulls atomic.Int32 // how many more pulls go to a slave with five messages
		p.On(func(r *remotingtest.Request) bool {
			if r.Code != testkit.CodePull || r.Fields["topic"] != "t" || slavePulls.Add(-1) < 0 {
				return false
			}
			at, _ := strconv.Atoi(r.Fields["queueOffset"])
			if at > 5 {
				replyWithoutMessages(r, 20, "OFFSET_OVERFLOW_BADLY", at, 5)
			}
			return at > 5
		})
		for _, n := range []int32{100, 1} { // With 1, the master returns during the check.
			slavePulls.Store(n)
			if got, err := s.logs.CompareCheckpoint(t.Context(), q, &read); !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("with %d pulls from a slave: truncated at %d, %v", n, got.Truncated, err)
			}
		}
		f.Brokers[0].TruncateQueue(5, "", 0, 0)
		slavePulls.Store(100)
		if err := s.logs.CheckBeyondEnd(t.Context(), q, 10); !errors.Is(err, store.ErrUnavailable) {
			t.Errorf("a position beyond the end of the slave: %v", err)
		}
		slavePulls.Store(0)
		if got, err := s.logs.CompareCheckpoint(t.Context(), q, &read); err != nil || got.Truncated != 5 {
			t.Errorf("on the master: truncated at %d, %v; want 5", got.Truncated, err)
		}
	})
}

func TestFailedTieredReadSkipsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t", "MQTT_DEFAULT")
		f.Brokers[0].TruncateQueue(0, "m", 10, 1)
		p := f.StartProxy(t)
		s := openBehind(t, p)
		q := firstLogOf(t, s, "t")
		at := store.Position{Queue: q.Key, Offset: 5}
		query := &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}
		for _, c := range []struct {
			code   int32
			status string
			next   int
		}{{20, "NO_MATCHED_MESSAGE", 5}, {20, "NO_MATCHED_MESSAGE", 10}, {19, "OFFSET_FOUND_NULL", 5}} {
			p.On(func(r *remotingtest.Request) bool {
				fails := r.Fields["topic"] == "t" && r.Fields["queueOffset"] == "5"
				if fails {
					replyWithoutMessages(r, c.code, c.status, c.next, 10)
				}
				return fails
			})
			if _, next, missed, err := s.Read(at, query, 1<<20); next != 5 || missed != 0 || !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("%v: Read continues at %d, missed %d, %v", c, next, missed, err)
			}
			if _, err := s.Get(at); !errors.Is(err, store.ErrUnavailable) {
				t.Errorf("%v: Get returned %v", c, err)
			}
		}
		p.On(nil)
		if recs, _, _, err := s.Read(at, query, 1<<20); err != nil || len(recs) != 5 {
			t.Errorf("after the recovery: %d messages, %v", len(recs), err)
		}
	})
}

// After a change of master, each proxy finds the new one on its own timer.
func TestLateProxyGetsNoNodeFenced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "MQTT_DEFAULT")
		early, late := f.StartProxy(t), f.StartProxy(t)
		fences := &openBehind(t, early).SessionLogStats().Fences
		openBehind(t, late)
		for _, c := range []struct {
			outage, skew time.Duration
			fenced       bool
		}{
			{3 * time.Second, 19 * time.Second, false},
			{0, 9 * time.Second, true}, // The normal timeout applies again.
			{3 * time.Second, 50 * time.Second, true},
		} {
			before := fences.Load()
			late.On(testkit.BrokersAbsent)
			if c.outage > 0 {
				early.On(testkit.BrokersAbsent)
				time.Sleep(c.outage)
				early.On(nil)
			}
			time.Sleep(c.skew)
			late.On(nil)
			time.Sleep(5 * time.Second)
			if fenced := fences.Load() > before; fenced != c.fenced {
				t.Errorf("outage of %v, skew of %v: fenced is %t", c.outage, c.skew, fenced)
			}
		}
	})
}

// With a second broker, the nodes can compare their health while one proxy is late.
func TestLateProxyImpairsNoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "MQTT_DEFAULT")
		early, late := f.StartProxy(t), f.StartProxy(t)
		serving := store.Events{Impaired: func(store.Impairment) {}}
		openBehind(t, early).Start(serving)
		s := openBehind(t, late)
		s.Start(serving)
		absent := func(r *remotingtest.Request) bool {
			return (r.Fields["bname"] == "broker-b" || r.Fields["n"] == "broker-b") && testkit.BrokersAbsent(r)
		}
		early.On(absent)
		late.On(absent)
		defer late.On(nil)
		time.Sleep(3 * time.Second)
		early.On(nil)
		time.Sleep(20 * time.Second)
		if s.Impairment() != nil {
			t.Error("the node left before its proxy had refreshed its routes")
		}
		testutil.Eventually(t, "the node leaves, because its proxy never recovers", func() bool { return s.Impairment() != nil })
	})
}

func TestUnspecifiedTopicTypeFailsNoBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t", "MQTT_DEFAULT")
		p := f.StartProxy(t)
		s := openBehind(t, p)
		p.On(func(r *remotingtest.Request) bool {
			if r.Fields["b"] == "t" {
				r.Reply(13, "TopicMessageType validate failed, the expected type is UNSPECIFIED, but actual type is NORMAL", nil, nil)
			}
			return r.Fields["b"] == "t"
		})
		results := testkit.NewResults(t)
		s.Append(&store.Message{Topic: "t/x", QoS: 1}, results, 0)
		if err := results.Wait(1)[0].Err; !errors.Is(err, store.ErrUnavailable) || !strings.Contains(err.Error(), "message.type=NORMAL") {
			t.Errorf("the publish ended with %v", err)
		}
		if s.Stats().BrokersFailed.Load() != 0 {
			t.Error("the broker was marked as failed")
		}
		// The proxy gives the same response while it cannot look the type up.
		s.Append(&store.Message{Topic: "t/x", QoS: 1}, results, 1)
		time.Sleep(2 * time.Second)
		p.On(nil)
		testutil.Must(t, results.Wait(2)[1].Err)
	})
}
