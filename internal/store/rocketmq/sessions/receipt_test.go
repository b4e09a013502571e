package sessions_test

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// publish2 appends message id of a persistent session.
func publish2(s *storekit.Store, id uint16, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: "t/a", Payload: []byte(payload), QoS: 2, Client: "c", PacketID: id}, done, token)
}

func TestQoS2IsInTheChangelogBeforeItIsSent(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	var s *storekit.Store
	ready := make(chan struct{})
	var at []store.ChangeKind
	f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
		<-ready
		at = s.Changelog.Kinds()
		return testkit.Reply{Append: true}
	}
	s = storekit.Open(t, f, rocketmq.Options{})
	begin(t, s)
	close(ready)
	a := testkit.NewAnswers(t)
	publish2(s, 7, "x", a, 0)
	a.WaitAppended(1)
	if want := []store.ChangeKind{store.Connect, store.Receive}; !slices.Equal(at, want) {
		t.Errorf("when it was sent the changelog had %v, want %v", at, want)
	}
	if want := []store.ChangeKind{store.Connect, store.Receive, store.Receipted}; !slices.Equal(s.Changelog.Kinds(), want) {
		t.Errorf("when it was answered the changelog had %v, want %v", s.Changelog.Kinds(), want)
	}
	testutil.Eventually(t, "no receipt is left", func() bool { return s.CountReceipts("c") == 0 })
	c := s.Changelog.Changes[1]
	if sentOne := f.Brokers[0].Appended()[0]; c.Receipt.PacketID != 7 || c.Receipt.Key != sentOne.Key || c.Receipt.At.Queue != a.All()[0].At.Queue {
		t.Errorf("receipt %+v of a message with key %s at %v", c.Receipt, sentOne.Key, a.All()[0].At)
	}
}

// begin has the changelog know the session.
func begin(t *testing.T, s *storekit.Store) {
	t.Helper()
	a := testkit.NewAnswers(t)
	s.Change(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000}, a, 0)
	a.WaitAppended(1)
}

func TestQoS2KeepsOrder(t *testing.T) {
	const n = 300
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	for i := range n {
		publish2(s, uint16(i+1), string(rune('a'+i%26)), a, uint64(i))
	}
	testkit.InOrder(t, a.WaitAppended(n))
	for i, m := range f.Brokers[0].Appended() {
		if m.Payload != string(rune('a'+i%26)) {
			t.Fatalf("message %d is %q", i, m.Payload)
		}
	}
}

func TestQoS2OnItsWayIsNotSentTwice(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	asked, free := make(chan struct{}), make(chan struct{})
	f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply { close(asked); <-free; return testkit.Reply{Append: true} }
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	publish2(s, 1, "x", a, 0)
	<-asked
	publish2(s, 1, "x", a, 1) // another connection
	close(free)
	a.WaitAppended(2)
	if got := f.Brokers[0].Appended(); len(got) != 1 {
		t.Errorf("appended %d times", len(got))
	}
}

func TestQoS2RefusedForCertainIsRefusedInTheChangelog(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
		return testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
	}
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	publish2(s, 1, "x", a, 0)
	if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrTooLarge) {
		t.Errorf("told %v", one.Err)
	}
	if want := []store.ChangeKind{store.Receive, store.Refused}; !slices.Equal(s.Changelog.Kinds(), want) {
		t.Errorf("the changelog has %v, want %v", s.Changelog.Kinds(), want)
	}
	testutil.Eventually(t, "no receipt is left", func() bool { return s.CountReceipts("c") == 0 })
}

func TestQoS2OfUnknownOutcomeIsLookedForWhenItComesAgain(t *testing.T) {
	for _, stored := range []bool{true, false} {
		name := map[bool]string{true: "stored", false: "not stored"}[stored]
		t.Run(name, func(t *testing.T) {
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
			begin(t, s)
			a := testkit.NewAnswers(t)
			publish2(s, 1, "x", a, 0)
			if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
				t.Fatalf("told %v", one.Err)
			}
			lost.Store(false)
			key := f.Brokers[0].Requests()[0][0].Key
			// As another process would know of it.
			s.ForgetReceipts("c")
			if _, err := s.Load("c"); err != nil {
				t.Fatal(err)
			}
			testutil.Eventually(t, "the broker answers", func() bool { return !s.FindPlace(t, "t/a").Broker.HasFailed() })
			again := testkit.NewAnswers(t)
			publish2(s, 1, "x", again, 0)
			if one := again.WaitAppended(1)[0]; one.At.Offset != 0 {
				t.Errorf("told that it is at %v", one.At)
			}
			got := f.Brokers[0].Appended()
			if len(got) != 1 || got[0].Key != key {
				t.Fatalf("appended %d times, the first with key %s, want once with %s", len(got), got[0].Key, key)
			}
			if !stored && got[0].After == "" {
				t.Error("a message that was sent before does not say so")
			}
			if k := s.Changelog.Kinds(); k[len(k)-1] != store.Receipted {
				t.Errorf("the changelog has %v", k)
			}
			testutil.Eventually(t, "no receipt is left", func() bool { return s.CountReceipts("c") == 0 })
		})
	}
}

func TestQoS2OfASessionThatIsOverTellsTheNextOnesNothing(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	asked, free := make(chan struct{}), make(chan struct{})
	f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
		if n == 0 {
			close(asked)
			<-free
		}
		return testkit.Reply{Append: true}
	}
	s := storekit.Open(t, f, rocketmq.Options{})
	a := testkit.NewAnswers(t)
	publish2(s, 1, "old", a, 0)
	<-asked
	s.ForgetReceipts("c")
	publish2(s, 1, "new", a, 1)
	close(free)
	a.WaitAppended(2)
	if got := testkit.Payloads(f.Brokers[0].Appended()); got != "old new" {
		t.Errorf("appended %q", got)
	}
	if want := []store.ChangeKind{store.Receive, store.Receive, store.Receipted}; !slices.Equal(s.Changelog.Kinds(), want) {
		t.Errorf("the changelog has %v, want %v", s.Changelog.Kinds(), want)
	}
}

func TestQoS2WaitsForItsQueueWhenThatIsAway(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
	q := s.FindPlace(t, "t/a")
	testkit.StopBroker(t, s.Client, f.Brokers[0])
	s.SetPending("c", []store.Receipt{{PacketID: 1, Key: "K", Sum: sessions.SumOf(&store.Message{Topic: "t/a", Payload: []byte("x")}), At: store.Position{Queue: q.Key}, Since: time.Now().UnixMilli()}})
	a := testkit.NewAnswers(t)
	publish2(s, 1, "x", a, 0)
	if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
		t.Errorf("told %v", one.Err)
	}
	if left, under := s.CountReceipts("c"), s.CountUnderWay("c"); left != 1 || under != 0 {
		t.Errorf("%d receipts are left, %d of messages on their way; want one that is pending", left, under)
	}
}

// A client whose message is pending sends it again while the broker is being started: that is no reason to refuse it.
func TestQoS2WaitsForItsQueueUntilThatIsBack(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout})
	q := s.FindPlace(t, "t/a")
	testkit.StopBroker(t, s.Client, f.Brokers[0])
	s.SetPending("c", []store.Receipt{{PacketID: 1, Key: "K", Sum: sessions.SumOf(&store.Message{Topic: "t/a", Payload: []byte("x")}), At: store.Position{Queue: q.Key}, Since: time.Now().UnixMilli()}})
	a := testkit.NewAnswers(t)
	var sent sync.WaitGroup
	sent.Go(func() { publish2(s, 1, "x", a, 0) })
	testutil.Eventually(t, "the broker is missed", q.Broker.IsSilent)
	f.Brokers[0].Server.Restart()
	a.WaitAppended(1)
	sent.Wait()
}

// A client that was refused may use its packet id again (MQTT 5): what comes then is another message, whatever became of the first.
func TestQoS2OfUnknownOutcomeIsNotTakenForAnother(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	var lost atomic.Bool
	lost.Store(true)
	f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
		return testkit.Reply{Lost: lost.Load(), Append: n == 0 || !lost.Load()}
	}
	s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
	begin(t, s)
	a := testkit.NewAnswers(t)
	publish2(s, 1, "refused, but stored", a, 0)
	if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrAway) {
		t.Fatalf("told %v", one.Err)
	}
	lost.Store(false)
	publish2(s, 1, "another", a, 1)
	if two := a.Wait(2)[1]; two.Err != nil {
		t.Fatalf("told %v", two.Err)
	}
	got := f.Brokers[0].Appended()
	if last := got[len(got)-1]; last.Payload != "another" {
		t.Errorf("the last message in the log is %q", last.Payload)
	}
}

// A connection that began while the message of the one before was on its way sends it again when that has ended: its session was loaded
// without the packet id.
func TestQoS2ThatEndsAfterTheSessionWasLoadedIsNotSentTwice(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	asked, free := make(chan struct{}), make(chan struct{})
	var once sync.Once
	f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
		once.Do(func() { close(asked); <-free })
		return testkit.Reply{Append: true}
	}
	s := storekit.Open(t, f, rocketmq.Options{})
	begin(t, s)
	a := testkit.NewAnswers(t)
	publish2(s, 1, "x", a, 0)
	<-asked
	if sess, err := s.Load("c"); err != nil || len(sess.Received) != 0 || len(sess.Pending) != 0 {
		t.Fatalf("%+v, %v", sess, err)
	}
	close(free)
	a.WaitAppended(1)
	publish2(s, 1, "x", a, 1)
	both := a.WaitAppended(2)
	if both[0].At != both[1].At {
		t.Errorf("stored at %v, then told that it is at %v", both[0].At, both[1].At)
	}
	if got := f.Brokers[0].Appended(); len(got) != 1 {
		t.Errorf("appended %d times", len(got))
	}
	released := testkit.NewAnswers(t)
	s.Change(&store.Change{Kind: store.Release, Client: "c", PacketID: 1}, released, 0)
	released.WaitAppended(1)
	publish2(s, 1, "x", a, 2) // the same again, as another message
	a.WaitAppended(3)
	if got := f.Brokers[0].Appended(); len(got) != 2 {
		t.Errorf("appended %d times", len(got))
	}
	testutil.Eventually(t, "nothing is kept", func() bool { return s.CountReceipts("c") == 0 })
}
