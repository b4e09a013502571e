package sessions_test

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/sessions"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/storekit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// publishQoS2 appends a QoS 2 message of a persistent session with the given packet ID.
func publishQoS2(s *storekit.Store, id uint16, payload string, done store.Completion, token uint64) {
	s.Append(&store.Message{Topic: "t/a", Payload: []byte(payload), QoS: 2, Client: "c", PacketID: id}, done, token)
}

// loggedKinds returns the kinds of all changes that s has submitted to the session log for client
// c.
func loggedKinds(t *testing.T, f *testkit.FakeCluster, s *storekit.Store) []store.ChangeKind {
	t.Helper()
	return testkit.Kinds(f.System.SyncChanges(t, s, "c"))
}

func TestQoS2IsLoggedBeforeItIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		var at []store.ChangeKind
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			at = testkit.Kinds(f.System.Changes(t, "c"))
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		beginSession(t, s)
		a := testkit.NewResults(t)
		publishQoS2(s, 7, "x", a, 0)
		a.WaitAppended(1)
		if want := []store.ChangeKind{store.Connect, store.Receive}; !slices.Equal(at, want) {
			t.Errorf("when the message was sent, the session log had %v, want %v", at, want)
		}
		if got, want := loggedKinds(t, f, s), []store.ChangeKind{store.Connect, store.Receive, store.Fulfilled}; !slices.Equal(got, want) {
			t.Errorf("when the message was acknowledged, the session log had %v, want %v", got, want)
		}
		testutil.Eventually(t, "no intent is left", func() bool { return s.CountIntents("c") == 0 })
		c := f.System.Changes(t, "c")[1]
		if sentOne := f.Brokers[0].Appended()[0]; c.Intent.PacketID != 7 || c.Intent.Key != sentOne.Key ||
			c.Intent.At.Queue != a.All()[0].At.Queue {
			t.Errorf("intent %+v does not match the message with key %s at %v", c.Intent, sentOne.Key, a.All()[0].At)
		}
	})
}

// beginSession creates the session in the session log.
func beginSession(t *testing.T, s *storekit.Store) {
	t.Helper()
	_, err := s.Connect(&store.Change{Kind: store.Connect, Client: "c", Expiry: 1000})
	testutil.Must(t, err)
}

func TestQoS2KeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 300
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		for i := range n {
			publishQoS2(s, uint16(i+1), string(rune('a'+i%26)), a, uint64(i))
		}
		testkit.InOrder(t, a.WaitAppended(n))
		for i, m := range f.Brokers[0].Appended() {
			if m.Payload != string(rune('a'+i%26)) {
				t.Fatalf("message %d is %q", i, m.Payload)
			}
		}
	})
}

func TestQoS2InFlightIsNotSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		arrived, release := make(chan struct{}), make(chan struct{})
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			close(arrived)
			testutil.Hold(t, release)
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "x", a, 0)
		<-arrived
		publishQoS2(s, 1, "x", a, 1) // The client resends the message on another connection.
		close(release)
		a.WaitAppended(2)
		if got := f.Brokers[0].Appended(); len(got) != 1 {
			t.Errorf("appended %d times", len(got))
		}
	})
}

func TestQoS2RejectionIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			return testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "x", a, 0)
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrTooLarge) {
			t.Errorf("the publish completed with %v", one.Err)
		}
		if got, want := loggedKinds(t, f, s), []store.ChangeKind{store.Receive, store.Refused}; !slices.Equal(got, want) {
			t.Errorf("the session log has %v, want %v", got, want)
		}
		testutil.Eventually(t, "no intent is left", func() bool { return s.CountIntents("c") == 0 })
	})
}

func TestQoS2ResendSearchesAfterUnknownOutcome(t *testing.T) {
	for _, stored := range []bool{true, false} {
		name := map[bool]string{true: "stored", false: "not stored"}[stored]
		testutil.Simulate(t, name, func(t *testing.T) {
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
			beginSession(t, s)
			a := testkit.NewResults(t)
			publishQoS2(s, 1, "x", a, 0)
			if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrUnavailable) {
				t.Fatalf("the publish completed with %v", one.Err)
			}
			lost.Store(false)
			key := f.Brokers[0].Requests()[0][0].Key
			// Reload the intent from the session log, as another node would.
			s.ForgetIntents("c")
			if _, err := s.Load("c"); err != nil {
				t.Fatal(err)
			}
			testutil.Eventually(t, "the broker recovers", func() bool { return s.SelectQueue(t, "t/a").Broker.MayWrite() })
			again := testkit.NewResults(t)
			publishQoS2(s, 1, "x", again, 0)
			if one := again.WaitAppended(1)[0]; one.At.Offset != 0 {
				t.Errorf("the reported position is %v, want offset 0", one.At)
			}
			got := f.Brokers[0].Appended()
			if len(got) != 1 || got[0].Key != key {
				t.Fatalf("appended %d times, the first with key %s, want once with %s", len(got), got[0].Key, key)
			}
			if !stored && got[0].After == "" {
				t.Error("the resent message is not marked as a resend")
			}
			if k := loggedKinds(t, f, s); k[len(k)-1] != store.Fulfilled {
				t.Errorf("the session log has %v", k)
			}
			testutil.Eventually(t, "no intent is left", func() bool { return s.CountIntents("c") == 0 })
		})
	}
}

func TestQoS2OfEndedSessionDoesNotAffectNextSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		arrived, release := make(chan struct{}), make(chan struct{})
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			if n == 0 {
				close(arrived)
				testutil.Hold(t, release)
			}
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "old", a, 0)
		<-arrived
		s.ForgetIntents("c")
		publishQoS2(s, 1, "new", a, 1)
		close(release)
		a.WaitAppended(2)
		if got := testkit.Payloads(f.Brokers[0].Appended()); got != "old new" {
			t.Errorf("appended %q", got)
		}
		if got, want := loggedKinds(t, f, s), []store.ChangeKind{store.Receive, store.Receive, store.Fulfilled}; !slices.Equal(got, want) {
			t.Errorf("the session log has %v, want %v", got, want)
		}
	})
}

func TestQoS2StaysPendingWhileQueueIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
		q := s.SelectQueue(t, "t/a")
		testkit.StopBroker(t, s.Client, f.Brokers[0])
		s.SetPending("c", []store.Intent{
			{
				PacketID: 1, Key: "K", Sum: sessions.SumOf(&store.Message{Topic: "t/a", Payload: []byte("x")}),
				At: store.Position{Queue: q.Key}, Since: time.Now().UnixMilli(),
			},
		})
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "x", a, 0)
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrUnavailable) {
			t.Errorf("the publish completed with %v", one.Err)
		}
		if left, inFlight := s.CountIntents("c"), s.CountInFlight("c"); left != 1 || inFlight != 0 {
			t.Errorf("%d intents are left, %d of them in flight; want one that is pending", left, inFlight)
		}
	})
}

// If a client resends a pending message while the broker is restarting, the node waits for the
// broker instead of rejecting the message.
func TestQoS2WaitsForQueueToRecover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: testutil.Timeout})
		q := s.SelectQueue(t, "t/a")
		testkit.StopBroker(t, s.Client, f.Brokers[0])
		s.SetPending("c", []store.Intent{
			{
				PacketID: 1, Key: "K", Sum: sessions.SumOf(&store.Message{Topic: "t/a", Payload: []byte("x")}),
				At: store.Position{Queue: q.Key}, Since: time.Now().UnixMilli(),
			},
		})
		a := testkit.NewResults(t)
		var sent sync.WaitGroup
		sent.Go(func() { publishQoS2(s, 1, "x", a, 0) })
		testutil.Eventually(t, "the broker is found to be down", func() bool { return !q.Broker.MayRead() })
		f.Brokers[0].Server.Restart()
		a.WaitAppended(1)
		sent.Wait()
	})
}

// In MQTT 5, a client may reuse a packet ID after an error. The new message must not be mistaken
// for the first one, whether or not the first one was stored.
func TestQoS2PacketIDReuseAfterUnknownOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		var lost atomic.Bool
		lost.Store(true)
		f.Brokers[0].Plan = func(n int, _ []testkit.Sent) testkit.Reply {
			return testkit.Reply{Lost: lost.Load(), Append: n == 0 || !lost.Load()}
		}
		s := storekit.Open(t, f, rocketmq.Options{QueueFailover: 300 * time.Millisecond})
		beginSession(t, s)
		a, q := testkit.NewResults(t), s.SelectQueue(t, "t/a")
		publishQoS2(s, 1, "refused, but stored", a, 0)
		if one := a.Wait(1)[0]; !errors.Is(one.Err, store.ErrUnavailable) {
			t.Fatalf("the first publish completed with %v", one.Err)
		}
		lost.Store(false)
		testutil.Eventually(t, "the broker responds again", func() bool { return q.Broker.MayRead() && q.Broker.MayWrite() })
		publishQoS2(s, 1, "another", a, 1)
		if two := a.Wait(2)[1]; two.Err != nil {
			t.Fatalf("the second publish completed with %v", two.Err)
		}
		got := f.Brokers[0].Appended()
		if last := got[len(got)-1]; last.Payload != "another" {
			t.Errorf("the last message in the log is %q", last.Payload)
		}
	})
}

// If a new connection loads the session while the previous connection's message is in flight, the
// session does not list the message's packet ID. When the client resends the message after it has
// been stored, it must not be stored again.
func TestQoS2StoredAfterSessionLoadIsNotSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		arrived, release := make(chan struct{}), make(chan struct{})
		var once sync.Once
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			once.Do(func() { close(arrived); testutil.Hold(t, release) })
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		beginSession(t, s)
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "x", a, 0)
		<-arrived
		if sess, err := s.Load("c"); err != nil || len(sess.Received) != 0 || len(sess.Pending) != 0 {
			t.Fatalf("%+v, %v", sess, err)
		}
		close(release)
		a.WaitAppended(1)
		publishQoS2(s, 1, "x", a, 1)
		both := a.WaitAppended(2)
		if both[0].At != both[1].At {
			t.Errorf("stored at %v, but the resend was acknowledged with %v", both[0].At, both[1].At)
		}
		if got := f.Brokers[0].Appended(); len(got) != 1 {
			t.Errorf("appended %d times", len(got))
		}
		released := testkit.NewResults(t)
		s.Change(&store.Change{Kind: store.Release, Client: "c", PacketID: 1}, released, 0)
		released.WaitAppended(1)
		publishQoS2(s, 1, "x", a, 2) // after PUBREL, an identical PUBLISH counts as a new message
		a.WaitAppended(3)
		if got := f.Brokers[0].Appended(); len(got) != 2 {
			t.Errorf("appended %d times", len(got))
		}
		testutil.Eventually(t, "no intent is left", func() bool { return s.CountIntents("c") == 0 })
	})
}

// An heir releases a packet ID while its former user's message may still be in flight.
func TestQoS2ReleasedInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		arrived, release := make(chan struct{}), make(chan struct{})
		var once sync.Once
		f.Brokers[0].Plan = func(int, []testkit.Sent) testkit.Reply {
			once.Do(func() { close(arrived); testutil.Hold(t, release) })
			return testkit.Reply{Append: true}
		}
		s := storekit.Open(t, f, rocketmq.Options{})
		beginSession(t, s)
		a := testkit.NewResults(t)
		publishQoS2(s, 1, "former", a, 0)
		<-arrived
		if ids := s.IntentIDs("c"); len(ids) != 1 {
			t.Errorf("the intents have the packet IDs %v", ids)
		}

		s.Change(&store.Change{Kind: store.Release, Client: "c", PacketID: 1}, nil, 0)
		publishQoS2(s, 1, "heir", a, 1)
		close(release)
		a.WaitAppended(2)
		if got := f.Brokers[0].Appended(); len(got) != 2 {
			t.Errorf("appended %d times", len(got))
		}
	})
}
