package sessions_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/pulse"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/changelog"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// appendWill appends the will message of client c with the given will ID.
func appendWill(s *storekit.Store, id uint64, qos byte, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: qos, Client: "c", Will: true, WillID: id}, done, token)
}

func TestWillIsClaimedBeforeItIsSent(t *testing.T) {
	for qos := range byte(3) {
		f := testkit.StartFarm(t, 1, "t")
		var s *storekit.Store
		var o *testkit.OwedWill
		var when []string
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			when = s.Changelog.WillChanges(o)
			return testkit.Reply{Append: true}
		}
		s = storekit.Open(t, f, rocketmq.Options{})
		o = s.Changelog.OweWill(7, changelog.Claim{})
		a := testkit.NewAnswers(t)
		appendWill(s, 7, qos, a, 0)
		one := a.WaitAppended(1)[0]
		if want := []string{"claimed"}; !slices.Equal(when, want) {
			t.Errorf("when the will was sent, it was %v, want %v", when, want)
		}
		if want := []string{"claimed", "sent"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
			t.Errorf("when the append completed, the will was %v, want %v", s.Changelog.WillChanges(o), want)
		}
		if m := f.Brokers[0].Appended()[0]; m.Key != sessions.WillKey("c", 7) || m.After != "" || one.At.Queue != o.Claim.At.Queue {
			t.Errorf("sent as %+v, at %v; the claim is %+v", m, one.At, o.Claim)
		}
	}
}

// A will that is not pending, or that another node has claimed, is not sent, and the append
// succeeds.
func TestWillOfAnotherNode(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	appendWill(s, 1, 1, a, 0)
	o := s.Changelog.OweWill(2, changelog.Claim{})
	o.OnClaim = func() { o.Mine = false }
	appendWill(s, 2, 1, a, 1)
	p := s.Changelog.OweWill(3, changelog.Claim{})
	p.OnClaim = func() { p.Claim.Since++ }
	appendWill(s, 3, 1, a, 2)
	a.WaitAppended(3)
	if got := f.Brokers[0].Appended(); len(got) != 0 {
		t.Errorf("appended %v", got)
	}
	testutil.Eventually(t, "all bytes are released", func() bool { return s.PendingBytes() == 0 })
}

// A will that its client is no longer allowed to publish is marked as sent without sending a
// message.
func TestWillThatIsWithdrawn(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{})
	o := s.Changelog.OweWill(7, changelog.Claim{})
	a := testkit.NewAnswers(t)
	s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: 1, Client: "c", Will: true, WillID: 7, Withdrawn: true}, a, 0)
	a.WaitAppended(1)
	if want, got := []string{"sent"}, s.Changelog.WillChanges(o); !slices.Equal(got, want) {
		t.Errorf("the will was %v, want %v", got, want)
	}
	if got := f.Brokers[0].Appended(); len(got) != 0 {
		t.Errorf("appended %v", got)
	}
}

// If a node died after claiming a will, another node searches for the message at the claimed
// position. If it is not there, the node sends it to the same queue, marked as a resend.
func TestWillOfADeadNode(t *testing.T) {
	for _, stored := range []bool{true, false} {
		f := testkit.StartFarm(t, 1, "t")
		var lost atomic.Bool
		lost.Store(true)
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if lost.Load() {
				return testkit.Reply{Lost: true, Append: stored && n == 0}
			}
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
		o := s.Changelog.OweWill(7, changelog.Claim{})
		a := testkit.NewAnswers(t)
		appendWill(s, 7, 1, a, 0)
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
			t.Fatalf("the append completed with %v", one.Err)
		}
		if want := []string{"claimed"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
			t.Errorf("after an unknown outcome, the will was %v, want %v", s.Changelog.WillChanges(o), want)
		}
		lost.Store(false)
		testutil.Eventually(t, "the broker recovers", func() bool { return !s.SelectQueue(t, "t/a").Broker.HasFailed() })
		again := storekit.Open(t, f, rocketmq.Options{}) // another node
		p := again.Changelog.OweWill(7, o.Claim)
		b := testkit.NewAnswers(t)
		appendWill(again, 7, 1, b, 0)
		if one := b.WaitAppended(1)[0]; one.At.Queue != o.Claim.At.Queue {
			t.Errorf("the reported position is %v", one.At)
		}
		got := f.Brokers[0].Appended()
		if len(got) != 1 || got[0].Key != sessions.WillKey("c", 7) || stored == (len(got[0].After) > 0 && len(again.Changelog.WillChanges(p)) == 2) {
			t.Errorf("stored %v: appended %+v, and the will was %v", stored, got, again.Changelog.WillChanges(p))
		}
	}
}

// A will that was definitely rejected is released, so that it can go to another queue. A will that
// can never be sent is removed.
func TestWillThatIsRefused(t *testing.T) {
	for code, want := range map[int32][]string{1: {"claimed", "released"}, 13: {"claimed", "released", "sent"}} {
		f := testkit.StartFarm(t, 1, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			if code == 1 {
				return testkit.Reply{Code: 16, Remark: "no permission"}
			}
			return testkit.Reply{Code: code, Remark: "illegal"}
		}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
		o := s.Changelog.OweWill(7, changelog.Claim{})
		a := testkit.NewAnswers(t)
		appendWill(s, 7, 1, a, 0)
		if one := a.Wait(1)[0]; one.Err == nil {
			t.Error("the append succeeded")
		}
		if got := s.Changelog.WillChanges(o); !slices.Equal(got, want) {
			t.Errorf("the will was %v, want %v", got, want)
		}
		testutil.Eventually(t, "all bytes are released", func() bool { return s.PendingBytes() == 0 })
	}
}

// A node whose claim is confirmed only after the deadline does not send the will, because another
// node may have sent it by then.
func TestWillClaimedTooLongAgo(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 50 * time.Millisecond})
	o := s.Changelog.OweWill(7, changelog.Claim{})
	o.OnClaim = func() {
		began := time.Now()
		testutil.Eventually(t, "the deadline has passed", func() bool { return time.Since(began) > 60*time.Millisecond })
	}
	a := testkit.NewAnswers(t)
	appendWill(s, 7, 1, a, 0)
	if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
		t.Errorf("the append completed with %v", one.Err)
	}
	if got := f.Brokers[0].Requests(); len(got) != 0 {
		t.Errorf("sent %v", got)
	}
	if want := []string{"claimed"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
		t.Errorf("the will was %v, want %v", s.Changelog.WillChanges(o), want)
	}
}

// A node that is paused between claiming and sending a will may be declared dead, and another node
// may send the will. The node therefore marks its own message as a resend.
func TestWillClaimedBeforePause(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	clock := &jumpingClock{}
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout, Monotonic: clock.now})
	s.SetPulse(pulse.New(sessions.PauseLimit, clock.now))
	o := s.Changelog.OweWill(7, changelog.Claim{})
	o.OnClaim = func() { clock.jump(time.Hour) }
	a := testkit.NewAnswers(t)
	appendWill(s, 7, 1, a, 0)
	testutil.Eventually(t, "the pause is detected", func() bool { return s.Pulse().Tick() > 0 })
	s.Pulse().Open()
	a.WaitAppended(1)
	got := f.Brokers[0].Appended()
	if len(got) != 1 || len(got[0].After) == 0 {
		t.Errorf("appended %+v", got)
	}
}
