package sessions_test

import (
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/sessionlog"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// appendWill appends the will message of client c with the given will ID.
func appendWill(s *storekit.Store, id uint64, qos byte, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: qos, Client: "c", Will: true, WillID: id}, done, token)
}

// leaveWill connects client c with a will and ends the connection, which makes the will pending.
func leaveWill(t *testing.T, s *storekit.Store, id uint64) {
	t.Helper()
	will := &store.Will{ID: id, Topic: "t/a", Payload: []byte("gone")}
	_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000, Will: will})
	testutil.Must(t, err)
	a := testkit.NewResults(t)
	s.Change(&store.Change{Kind: store.Detach, Client: "c", Expiry: 1000, WillAt: store.Immediately}, a, 0)
	a.WaitAppended(1)
}

// willSteps returns the steps and the last claim of a will of client c. To include every step that
// s has already submitted, it first appends a step for a nonexistent will and waits for it.
func willSteps(t *testing.T, f *testkit.FakeCluster, s *storekit.Store, id uint64) ([]string, sessionlog.Claim) {
	t.Helper()
	a := testkit.NewResults(t)
	s.SessionLog().WillSent("c", math.MaxUint64, a)
	a.WaitAppended(1)
	return f.System.WillSteps("c", id)
}

func TestWillIsClaimedBeforeItIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for qos := range byte(3) {
			f := testkit.StartFakeCluster(t, 1, "t")
			var when []string
			f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
				when, _ = f.System.WillSteps("c", 7)
				return testkit.Reply{Append: true}
			}
			s := storekit.Open(t, f, rocketmq.Options{})
			leaveWill(t, s, 7)
			a := testkit.NewResults(t)
			appendWill(s, 7, qos, a, 0)
			one := a.WaitAppended(1)[0]
			if want := []string{"claimed"}; !slices.Equal(when, want) {
				t.Errorf("when the will was sent, it was %v, want %v", when, want)
			}
			steps, claim := f.System.WillSteps("c", 7)
			if want := []string{"claimed", "sent"}; !slices.Equal(steps, want) {
				t.Errorf("when the append completed, the will was %v, want %v", steps, want)
			}
			if m := f.Brokers[0].Appended()[0]; m.Key != codec.WillKey("c", 7) || m.After != "" || one.At.Queue != claim.At.Queue {
				t.Errorf("sent as %+v, at %v; the claim is %+v", m, one.At, claim)
			}
		}
	})
}

// A will that is not pending, or that another node has claimed, is not sent, and the append
// succeeds.
func TestWillOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		appendWill(s, 1, 1, a, 0)
		a.WaitAppended(1)
		// A rival claim is stored just before the node's own, but the node has not read it yet. The
		// rival is another node for will 2, and an earlier attempt of the same node for will 3.
		for i, rival := range []*storekit.Store{storekit.Open(t, f, rocketmq.Options{}), s} {
			id := uint64(2 + i)
			leaveWill(t, s, id)
			testutil.Eventually(t, "the rival sees the will", func() bool {
				pending, err := rival.EarlierWills("c")
				return err == nil && slices.ContainsFunc(pending, func(w store.PendingWill) bool { return w.Will.ID == id })
			})
			release := f.System.HoldSessionLog()
			rival.SessionLog().ClaimWill("c", id, sessionlog.Claim{}, sessionlog.Claim{Since: 1}, nil)
			testutil.Eventually(t, "the rival's claim is stored", func() bool {
				steps, _ := f.System.WillSteps("c", id)
				return len(steps) > 0
			})
			appendWill(s, id, 1, a, id)
			release()
			a.WaitAppended(2 + i)
		}
		if got := f.Brokers[0].Appended(); len(got) != 0 {
			t.Errorf("appended %v", got)
		}
		testutil.Eventually(t, "all bytes are released", func() bool { return s.PendingBytes() == 0 })
	})
}

// If a client is no longer authorized to publish its will, the will is marked as sent but no
// message is sent.
func TestWillThatIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{})
		leaveWill(t, s, 7)
		a := testkit.NewResults(t)
		s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: 1, Client: "c", Will: true, WillID: 7, Withdrawn: true}, a, 0)
		a.WaitAppended(1)
		got, _ := willSteps(t, f, s, 7)
		if want := []string{"claimed", "sent"}; !slices.Equal(got, want) {
			t.Errorf("the will was %v, want %v", got, want)
		}
		if got := f.Brokers[0].Appended(); len(got) != 0 {
			t.Errorf("appended %v", got)
		}
	})
}

// If a node died after claiming a will, another node searches for the message at the claimed
// position. If it is not there, the node sends it to the same queue, marked as a resend.
func TestWillOfADeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, stored := range []bool{true, false} {
			f := testkit.StartFakeCluster(t, 1, "t")
			var lost atomic.Bool
			lost.Store(true)
			f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
				if lost.Load() {
					return testkit.Reply{Lost: true, Append: stored && n == 0}
				}
				return testkit.Reply{Append: true}
			}
			s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
			leaveWill(t, s, 7)
			a := testkit.NewResults(t)
			appendWill(s, 7, 1, a, 0)
			if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrUnavailable) {
				t.Fatalf("the append completed with %v", one.Err)
			}
			steps, claim := willSteps(t, f, s, 7)
			if want := []string{"claimed"}; !slices.Equal(steps, want) {
				t.Errorf("after an unknown outcome, the will was %v, want %v", steps, want)
			}
			lost.Store(false)
			testutil.Eventually(t, "the broker recovers", func() bool { return s.SelectQueue(t, "t/a").Broker.MayWrite() })
			testutil.Must(t, s.Close())
			again := storekit.Open(t, f, rocketmq.Options{}) // another node
			b := testkit.NewResults(t)
			appendWill(again, 7, 1, b, 0)
			if one := b.WaitAppended(1)[0]; one.At.Queue != claim.At.Queue {
				t.Errorf("the reported position is %v", one.At)
			}
			got := f.Brokers[0].Appended()
			steps, _ = willSteps(t, f, again, 7)
			steps = steps[1:] // the steps of the second node
			if len(got) != 1 || got[0].Key != codec.WillKey("c", 7) || stored == (len(got[0].After) > 0 && len(steps) == 2) {
				t.Errorf("stored %v: appended %+v, and the will was %v", stored, got, steps)
			}
		}
	})
}

// A will that was definitely rejected is released, so that it can go to another queue. A will that
// can never be sent is removed.
func TestWillThatIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for code, want := range map[int32][]string{1: {"claimed", "released"}, 13: {"claimed", "released", "sent"}} {
			f := testkit.StartFakeCluster(t, 1, "t")
			f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
				if code == 1 {
					return testkit.Reply{Code: 16, Remark: "no permission"}
				}
				return testkit.Reply{Code: code, Remark: "illegal"}
			}
			s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
			leaveWill(t, s, 7)
			a := testkit.NewResults(t)
			appendWill(s, 7, 1, a, 0)
			if one := a.Wait(1)[0]; one.Err == nil {
				t.Error("the append succeeded")
			}
			if got, _ := willSteps(t, f, s, 7); !slices.Equal(got, want) {
				t.Errorf("the will was %v, want %v", got, want)
			}
			testutil.Eventually(t, "all bytes are released", func() bool { return s.PendingBytes() == 0 })
		}
	})
}

// A node whose claim is confirmed only after the deadline does not send the will, because another
// node may have sent it by then.
func TestWillClaimedTooLongAgo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		const failover = 300 * time.Millisecond
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: failover})
		leaveWill(t, s, 7)
		release := f.System.HoldSessionLog()
		a := testkit.NewResults(t)
		appendWill(s, 7, 1, a, 0)
		claimed := time.Now()
		testutil.Eventually(t, "the deadline has passed", func() bool { return time.Since(claimed) > failover })
		release()
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrUnavailable) {
			t.Errorf("the append completed with %v", one.Err)
		}
		if got := f.Brokers[0].Requests(); len(got) != 0 {
			t.Errorf("sent %v", got)
		}
		steps, _ := willSteps(t, f, s, 7)
		if want := []string{"claimed"}; !slices.Equal(steps, want) {
			t.Errorf("the will was %v, want %v", steps, want)
		}
	})
}

// A node that is paused between claiming and sending a will may be declared dead, and another node
// may send the will. The node therefore marks its own message as a resend.
func TestWillClaimedBeforePause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		clock := &jumpingClock{}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout, Monotonic: clock.now})
		leaveWill(t, s, 7)
		release := f.System.HoldSessionLog()
		a := testkit.NewResults(t)
		appendWill(s, 7, 1, a, 0)
		clock.jump(time.Hour)
		testutil.Eventually(t, "the pause is detected", func() bool { return s.Stats().Paused.Load() > 0 })
		release()
		a.WaitAppended(1)
		got := f.Brokers[0].Appended()
		if len(got) != 1 || len(got[0].After) == 0 {
			t.Errorf("appended %+v", got)
		}
	})
}

// The client's next CONNECT has to wait for a will that another node is publishing.
func TestWithdrawalLeavesAClaimedWill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s, rival := storekit.Open(t, f, rocketmq.Options{}), storekit.Open(t, f, rocketmq.Options{})
		leaveWill(t, rival, 7)
		a := testkit.NewResults(t)
		rival.SessionLog().ClaimWill("c", 7, sessionlog.Claim{}, sessionlog.Claim{Since: 1}, a)
		a.WaitAppended(1)

		s.Append(&store.Message{Client: "c", Will: true, WillID: 7, Withdrawn: true}, a, 1)
		a.WaitAppended(2)
		if pending, err := s.EarlierWills("c"); len(pending) != 1 || !pending[0].Busy {
			t.Errorf("got %+v and %v, want a busy will", pending, err)
		}
	})
}
