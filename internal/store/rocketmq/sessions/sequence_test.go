package sessions_test

import (
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// delayFive stores delayed messages with the payloads 0 to 4.
func delayFive(t *testing.T, s *storekit.Store) (all []*store.Delayed) {
	t.Helper()
	a := testkit.NewResults(t)
	for i := range 5 {
		m := store.Message{Topic: "t/a", Payload: []byte(strconv.Itoa(i)), QoS: 1}
		s.Delay(&store.Delayed{Message: m, Publisher: "c", Due: 1, Sequence: uint64(i)}, a, uint64(i))
	}
	a.WaitAppended(5)
	testutil.Must(t, s.EachDelayed(store.DelayedQuery{}, func(d *store.Delayed) bool {
		all = append(all, d)
		return true
	}))
	return all
}

func startSequence(t *testing.T, s *storekit.Store, all []*store.Delayed) *testkit.Results {
	a, publish := testkit.NewResults(t), s.NewSequence()
	for i, d := range all {
		publish(d.Publication(), a, uint64(i))
	}
	return a
}

func expectStored(t *testing.T, f *testkit.FakeCluster, want string) {
	t.Helper()
	if got := testkit.Payloads(f.Brokers[0].Appended()); got != want {
		t.Fatalf("the broker has stored %q, want %q", got, want)
	}
}

func awaitUnclaimed(t *testing.T, s *storekit.Store, all []*store.Delayed) {
	t.Helper()
	for _, d := range all {
		testutil.Eventually(t, "the message is pending and unclaimed", func() bool {
			claim, _, ok, err := s.SessionLog().WillStatus(d.Key, store.DelayedWillID)
			return err == nil && ok && claim.Since == 0
		})
	}
}

func TestSequenceClaimsAllAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{})
		all := delayFive(t, s)
		release := f.System.HoldSessionLog()
		canceled := testkit.NewResults(t)
		s.Append(all[1].Withdrawal(), canceled, 0)
		a := startSequence(t, s, all)
		testutil.Eventually(t, "the last claim is stored before the first is confirmed", func() bool {
			steps, _ := f.System.WillSteps(all[4].Key, store.DelayedWillID)
			return len(steps) > 0
		})
		release()
		a.WaitAppended(5)
		expectStored(t, f, "0 2 3 4")
	})
}

func TestSequenceStopsAtTheClaimOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{})
		all := delayFive(t, s)
		rival, claim := storekit.Open(t, f, rocketmq.Options{}), sessionlog.Claim{Since: 1}
		awaitUnclaimed(t, rival, all)
		release := f.System.HoldSessionLog()
		rival.SessionLog().ClaimWill(all[2].Key, store.DelayedWillID, sessionlog.Claim{}, claim, nil)
		testutil.Eventually(t, "the rival's claim is stored", func() bool {
			steps, _ := f.System.WillSteps(all[2].Key, store.DelayedWillID)
			return len(steps) > 0
		})
		a := startSequence(t, s, all)
		release()
		a.WaitAppended(5)
		expectStored(t, f, "0 1")
		testutil.Eventually(t, "all bytes are released", func() bool { return s.PendingBytes() == 0 })

		released := testkit.NewResults(t)
		rival.SessionLog().ReleaseWill(all[2].Key, store.DelayedWillID, claim, released)
		released.WaitAppended(1)
		awaitUnclaimed(t, rival, all[2:])
		startSequence(t, rival, all).WaitAppended(5)
		expectStored(t, f, "0 1 2 3 4")
	})
}

// The broker would accept the messages after the one that it rejects.
func TestSequenceStopsAtARejectedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const noPermission = 16
		f := testkit.StartFakeCluster(t, 1, "t")
		var accepts atomic.Bool
		f.Brokers[0].Plan = func(_ int, batch []testkit.Sent) testkit.Reply {
			if batch[0].Payload == "2" && !accepts.Load() {
				return testkit.Reply{Code: noPermission}
			}
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{MaxBatchBytes: 1})
		all := delayFive(t, s)
		startSequence(t, s, all).Wait(5)
		expectStored(t, f, "0 1")
		awaitUnclaimed(t, s, all[2:])
		accepts.Store(true)
		startSequence(t, s, all).WaitAppended(5)
		expectStored(t, f, "0 1 2 3 4")
	})
}
