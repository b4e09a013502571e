package rocketmq

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/retain"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func expectElapsed(t *testing.T, since time.Time, want time.Duration) {
	t.Helper()
	if got := time.Since(since); got != want {
		t.Errorf("the wait took %v, want %v", got, want)
	}
}

// A broker that was added later lacks the existing topics for good.
func TestWaitForRemainingBrokersEndsOnTime(t *testing.T) {
	for failover, want := range map[time.Duration]time.Duration{
		0: 2500 * time.Millisecond, 3 * time.Second: 750 * time.Millisecond, time.Minute: 3 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := startProbedCluster(t)
			f.Brokers[1].Promote(t, 0)
			s := startStore(t, f, Options{QueueFailover: failover})

			began := time.Now()
			testutil.Must(t, publishAndWait(t, s, "t/a").Err)
			expectElapsed(t, began, want)
		})
	}
}

// A broker has created a topic, but the name servers never list it there.
func TestWaitForNewRouteEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := testkit.StartElasticCluster(t, "broker-a", "broker-b")
		m.On(func(b *testkit.ElasticBroker, r *remotingtest.Request) bool {
			isUnlisted := b.Name == "broker-b" && r.Code == testkit.CodeCreateTopic
			if isUnlisted {
				r.Reply(0, "", nil, nil)
			}
			return isUnlisted
		})
		s := startBanNode(t, m).store

		began := time.Now()
		testutil.Must(t, publishAndWait(t, s, "new/a").Err)
		expectElapsed(t, began, 3*time.Second)
	})
}

// A retained message was resent, and its queue cannot be read to find the original.
func TestSearchForOriginalEndsOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const failover = 2100 * time.Millisecond // not a multiple of the pause
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply { return testkit.Reply{Append: true, Lost: n == 0} }
		searches := make(chan time.Time, 100)
		f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
			readsResend := r.Code == testkit.CodePull && r.Fields["topic"] == "t" && r.Fields["queueOffset"] == "1"
			if readsResend {
				searches <- time.Now()
				r.Reply(1, "system error", nil, nil)
			}
			return readsResend
		}
		s := startStore(t, f, Options{QueueFailover: failover, Retained: &retain.Limits{}})

		done := testkit.NewResults(t)
		s.Append(&store.Message{Topic: "t/a", Payload: []byte("payload"), QoS: 1, Retain: true}, done, 0)
		if done.Wait(1)[0].Err == nil {
			t.Fatal("the publish succeeded")
		}
		const lastAttempt = 20 * time.Millisecond // it repeats a failed pull a few times
		if took := time.Since(<-searches); took < failover || took > failover+lastAttempt {
			t.Errorf("the search took %v, want %v", took, failover)
		}
	})
}
