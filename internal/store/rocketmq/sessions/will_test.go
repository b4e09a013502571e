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

// will appends the will of c with this id.
func will(s *storekit.Store, id uint64, qos byte, done store.Completion, token uint64) {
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
		will(s, 7, qos, a, 0)
		one := a.WaitAppended(1)[0]
		if want := []string{"claimed"}; !slices.Equal(when, want) {
			t.Errorf("when it was sent it was %v, want %v", when, want)
		}
		if want := []string{"claimed", "sent"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
			t.Errorf("when it was answered it was %v, want %v", s.Changelog.WillChanges(o), want)
		}
		if m := f.Brokers[0].Appended()[0]; m.Key != sessions.WillKey("c", 7) || m.After != "" || one.At.Queue != o.Claim.At.Queue {
			t.Errorf("sent as %+v, at %v; the claim is %+v", m, one.At, o.Claim)
		}
	}
}

// A will that is not owed, or that another node has claimed, is not sent, and that is no error.
func TestWillOfAnotherNode(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	will(s, 1, 1, a, 0)
	o := s.Changelog.OweWill(2, changelog.Claim{})
	o.OnClaim = func() { o.Mine = false }
	will(s, 2, 1, a, 1)
	p := s.Changelog.OweWill(3, changelog.Claim{})
	p.OnClaim = func() { p.Claim.Since++ }
	will(s, 3, 1, a, 2)
	a.WaitAppended(3)
	if got := f.Brokers[0].Appended(); len(got) != 0 {
		t.Errorf("appended %v", got)
	}
	testutil.Eventually(t, "no room is taken", func() bool { return s.PendingBytes() == 0 })
}

// A will whose client may not publish it any more is over, and nothing is sent.
func TestWillThatIsWithdrawn(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{})
	o := s.Changelog.OweWill(7, changelog.Claim{})
	a := testkit.NewAnswers(t)
	s.Append(&store.Message{Topic: "t/a", Payload: []byte("gone"), QoS: 1, Client: "c", Will: true, WillID: 7, Withdrawn: true}, a, 0)
	a.WaitAppended(1)
	if want, got := []string{"sent"}, s.Changelog.WillChanges(o); !slices.Equal(got, want) {
		t.Errorf("it was %v, want %v", got, want)
	}
	if got := f.Brokers[0].Appended(); len(got) != 0 {
		t.Errorf("appended %v", got)
	}
}

// What another node has claimed before it died is looked for in its place, and else sent there, as what may come twice.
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
		will(s, 7, 1, a, 0)
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
			t.Fatalf("told %v", one.Err)
		}
		if want := []string{"claimed"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
			t.Errorf("when it is not known what became of it, it was %v, want %v", s.Changelog.WillChanges(o), want)
		}
		lost.Store(false)
		testutil.Eventually(t, "the broker answers", func() bool { return !s.FindPlace(t, "t/a").Broker.HasFailed() })
		again := storekit.Open(t, f, rocketmq.Options{}) // another node
		p := again.Changelog.OweWill(7, o.Claim)
		b := testkit.NewAnswers(t)
		will(again, 7, 1, b, 0)
		if one := b.WaitAppended(1)[0]; one.At.Queue != o.Claim.At.Queue {
			t.Errorf("told that it is at %v", one.At)
		}
		got := f.Brokers[0].Appended()
		if len(got) != 1 || got[0].Key != sessions.WillKey("c", 7) || stored == (len(got[0].After) > 0 && len(again.Changelog.WillChanges(p)) == 2) {
			t.Errorf("stored %v: appended %+v, and it was %v", stored, got, again.Changelog.WillChanges(p))
		}
	}
}

// What was refused for certain may go to another place; what can never be sent is owed no more.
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
		will(s, 7, 1, a, 0)
		if one := a.Wait(1)[0]; one.Err == nil {
			t.Error("it was taken")
		}
		if got := s.Changelog.WillChanges(o); !slices.Equal(got, want) {
			t.Errorf("it was %v, want %v", got, want)
		}
		testutil.Eventually(t, "no room is taken", func() bool { return s.PendingBytes() == 0 })
	}
}

// A process that was stopped after its claim sends nothing: another one may have since.
func TestWillClaimedTooLongAgo(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 50 * time.Millisecond})
	o := s.Changelog.OweWill(7, changelog.Claim{})
	o.OnClaim = func() {
		began := time.Now()
		testutil.Eventually(t, "it is too late", func() bool { return time.Since(began) > 60*time.Millisecond })
	}
	a := testkit.NewAnswers(t)
	will(s, 7, 1, a, 0)
	if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
		t.Errorf("told %v", one.Err)
	}
	if got := f.Brokers[0].Requests(); len(got) != 0 {
		t.Errorf("sent %v", got)
	}
	if want := []string{"claimed"}; !slices.Equal(s.Changelog.WillChanges(o), want) {
		t.Errorf("it was %v, want %v", s.Changelog.WillChanges(o), want)
	}
}

// A process that was stopped for longer between its claim and its sending may be taken for dead, and another one have sent the will: so its copy says that it may be a second one.
func TestWillClaimedBeforeAStop(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	clock := &jumping{}
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout, Monotonic: clock.now})
	s.SetPulse(pulse.New(sessions.PauseLimit, clock.now))
	o := s.Changelog.OweWill(7, changelog.Claim{})
	o.OnClaim = func() { clock.jump(time.Hour) }
	a := testkit.NewAnswers(t)
	will(s, 7, 1, a, 0)
	testutil.Eventually(t, "the stop is noticed", func() bool { return s.Pulse().Tick() > 0 })
	s.Pulse().Open()
	a.WaitAppended(1)
	got := f.Brokers[0].Appended()
	if len(got) != 1 || len(got[0].After) == 0 {
		t.Errorf("appended %+v", got)
	}
}
