package rocketmq

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// breakable makes a broker close the connection of every request while the result is true.
func breakable(b *testkit.FakeBroker) *atomic.Bool {
	broken := new(atomic.Bool)
	b.Hook = func(r *remotingtest.Request) bool {
		if !broken.Load() {
			return false
		}
		r.Conn.Close()
		return true
	}
	return broken
}

// A broker that does not respond is named as a problem and gets no more requests. Both end without
// any traffic when it responds again.
func TestBrokerRecoversWithoutTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 2, "t")
		broken := breakable(f.Brokers[1])
		s := startStore(t, f, Options{})
		topic := topicOn(t, s, "broker-b", 0)
		q := s.queue(t, topic)
		problems := func() string { return strings.Join(health.Lines(s.opts.Problems.Public()), "\n") }

		broken.Store(true)
		testutil.Eventually(t, "reads fail without a request", func() bool {
			_, err := s.Get(store.Position{Queue: q.Key})
			return !q.Broker.MayRead() && errors.Is(err, remoting.ErrNotSent)
		})
		// A session that falls behind on broker-a has to leave live delivery on broker-b too, or
		// the messages after broker-b's return would overtake its backlog.
		if other := q.Siblings()[0]; s.Spread(q.Key) != nil || !slices.Contains(s.Spread(other.Key), q.Key) {
			t.Errorf("the queues are read together with %v and %v", s.Spread(q.Key), s.Spread(other.Key))
		}
		s.producer.FailOver(q.Broker)
		if got := problems(); !strings.Contains(got, "broker-b") || strings.Contains(got, "broker-a") {
			t.Errorf("the problems are %q, want only broker-b", got)
		}

		broken.Store(false)
		testutil.Eventually(t, "the topic is back, and no problem remains",
			func() bool { return s.queue(t, topic) == q && problems() == "" })
	})
}

// Whatever waits for a queue continues once the queue is known to be gone, and not before.
func TestWaitsEndWhenQueueIsGone(t *testing.T) {
	for _, c := range []struct {
		name     string
		queue    cluster.QueueName // no route lists it
		messages int               // the number of its messages on broker-a
		gone     bool
	}{
		{"replaced broker", cluster.QueueName{Topic: "t", Broker: "replaced", ID: 1}, 0, true},
		{"empty broker", cluster.QueueName{Topic: "t", Broker: "broker-a", ID: 7}, 0, true},
		{"broker has messages", cluster.QueueName{Topic: "t", Broker: "broker-a", ID: 7}, 6, false},
		{"broker is down", cluster.QueueName{Topic: "t", Broker: "down", ID: 1}, 0, false},
	} {
		testutil.Simulate(t, c.name, func(t *testing.T) {
			f := testkit.StartFakeCluster(t, 1, "t")
			f.Brokers[0].Log["t/7"] = make([]testkit.Sent, c.messages)
			o := Options{ReplacedBrokers: map[string]string{"replaced": "broker-a"}}
			if !c.gone {
				o.QueueFailover = time.Second
			}
			s := startStore(t, f, o)
			s.cluster.BrokerNamed("down")
			at := store.Position{Queue: c.queue.Key(), Offset: 5}
			leaveUnfinished(t, s, at)
			check := func(what string, err, ifGone error) {
				t.Helper()
				if (c.gone && !errors.Is(err, ifGone)) || (!c.gone && !errors.Is(err, store.ErrUnavailable)) {
					t.Errorf("%s: %v", what, err)
				}
			}

			a := testkit.NewResults(t)
			s.Append(&store.Message{Topic: "t/a", QoS: 1, Client: "c", Will: true, WillID: 7}, a, 0)
			check("claimed will", a.Wait(1)[0].Err, nil)
			beginSession(t, s)
			s.publishQoS2(1, "x", a, 1)
			check("resent QoS 2 message", a.Wait(2)[1].Err, nil)
			if n := len(f.Brokers[0].Appended()) - c.messages; (c.gone && n != 2) || (!c.gone && n != 0) {
				t.Errorf("%d messages were stored", n)
			}
			_, err := s.Get(at)
			check("redelivery", err, store.ErrExpired)
			_, _, _, err = s.Read(at, &store.Query{Filters: []string{"t/a"}}, 1000)
			check("catch-up", err, nil)
			_, err = s.At(at.Queue, 1)
			check("search by time", err, nil)
		})
	}
}

// leaveUnfinished gives client c the QoS 2 message "x" with packet ID 1, and the will with ID 7.
// Both may have been stored at the given position.
func leaveUnfinished(t *testing.T, s *testStore, at store.Position) {
	t.Helper()
	_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000, Will: &store.Will{ID: 7, Topic: "t/a"}})
	testutil.Must(t, err)
	a, now := testkit.NewResults(t), time.Now().UnixMilli()
	intent := store.Intent{PacketID: 1, Key: "K", Sum: xxhash.Sum64String("t/a\x00x"), At: at, Since: now}
	s.Change(&store.Change{Kind: store.Receive, Client: "c", Intent: intent}, a, 1)
	s.Change(&store.Change{Kind: store.Detach, Client: "c", Expiry: 1000, WillAt: store.Immediately}, a, 2)
	a.WaitAppended(2)
	s.SessionLog().ClaimWill("c", 7, sessionlog.Claim{}, sessionlog.Claim{At: at, Since: now}, a)
	a.WaitAppended(3)
}

// Sessions that subscribed before their topic existed share one search per queue.
func TestStartOfQueueIsSearchedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		var requests atomic.Int64
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			if r.Fields["topic"] == "t" {
				requests.Add(1)
			}
			return false
		}
		now := time.Now().UnixMilli()
		f.Brokers[0].TruncateQueue(0, "message", 3, now)
		s := startStore(t, f, Options{})
		queues := s.queue(t, "t/a").Siblings()
		for i := range 1000 {
			if at, err := s.At(queues[i%len(queues)].Key, now-store.ClockSkew-int64(i)); at != 0 || err != nil {
				t.Fatalf("offset %d, error %v", at, err)
			}
		}
		if n := requests.Load(); n > 50 {
			t.Errorf("1,000 searches took %d requests", n)
		}
		if at, err := s.At(queues[0].Key, now+1); at != 1 || err != nil {
			t.Errorf("the second message is at offset %d, error %v", at, err)
		}
	})
}

// A session can have a position in a topic that no client of this node uses.
func TestPositionInUnusedTopicBecomesReadable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		a := testkit.NewResults(t)
		startStore(t, f, Options{}).publish("t/a", "x", a, 0)
		at := a.WaitAppended(1)[0].At
		s := startStore(t, f, Options{})
		testutil.Eventually(t, "the message can be read", func() bool {
			_, err := s.Get(at)
			return err == nil
		})
	})
}

// After an unclean disconnect, a session has positions only in its own topics, and in queues whose
// topic cannot be determined.
func TestSessionDropsPositionsOfOtherTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t", "other")
		old, s := startStore(t, f, Options{}), startStore(t, f, Options{})
		cursor := []store.Position{{Queue: 1}, {Queue: s.queue(t, "t/a").Key}, {Queue: s.queue(t, "other/a").Key}}
		beginSession(t, old)
		old.Change(&store.Change{Kind: store.Subscribe, Client: "c", Subscription: store.Subscription{Filter: "t/a", QoS: 1}}, nil, 0)
		old.Change(&store.Change{Kind: store.Progress, Client: "c", Cursor: cursor}, nil, 0)
		f.System.SyncChanges(t, old, "c")
		sess, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000})
		if err != nil || !slices.Equal(sess.Cursor, cursor[:2]) {
			t.Errorf("session %+v, error %v; want the cursor %v", sess, err, cursor[:2])
		}
	})
}

// A broker that joined after the system topics were created gets a copy of their layout. Without
// it, a node that starts while only this broker is registered would create a second session log.
func TestLayoutIsCopiedToNewBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			if r.Code != 17 { // UPDATE_AND_CREATE_TOPIC
				return false
			}
			f.Mu.Lock()
			f.Topics[r.Fields["topic"]] = 1
			f.Mu.Unlock()
			r.Reply(0, "", nil, nil)
			return true
		}
		s := startStore(t, f, Options{RouteInterval: 100 * time.Millisecond})
		testutil.Eventually(t, "broker-a has the layout of the session log", func() bool {
			return slices.ContainsFunc(f.Brokers[0].Appended(), func(m testkit.Sent) bool {
				return strings.Contains(m.Payload, s.opts.Prefix.Sessions()) && strings.Contains(m.Payload, `"settled":true`) &&
					!strings.Contains(m.Payload, "broker-a/")
			})
		})
	})
}

// A stored position is readable on a node that has never used its topic.
func TestUnknownQueueIsLookedUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		a := testkit.NewResults(t)
		first := startStore(t, f, Options{})
		first.publish("t/a", "in flight", a, 0)
		at := a.WaitAppended(1)[0].At

		if rec, err := startStore(t, f, Options{}).Get(at); err != nil || string(rec.Payload) != "in flight" {
			t.Errorf("got %q, %v", rec.Payload, err)
		}
	})
}
