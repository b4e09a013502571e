package rocketmq

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/codec"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/java"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/produce"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// The messages of a publisher and topic do not overtake a QoS 2 message that waits for the session
// log, not even in a failover. Other publishers do not wait. The time for retries begins only after
// the wait.
func TestMessagesWaitBehindQoS2(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("failover ", failsOver), func(t *testing.T) {
			const failover = 500 * time.Millisecond
			f := startSingleQueues(t, 2)
			var requests atomic.Int64
			for _, b := range f.Brokers { // Each message is sent alone, and has to be retried.
				b.Plan = busyWhile(func() bool { return requests.Add(1)%2 == 1 })
			}
			s := startStore(t, f, Options{QueueFailover: failover, MaxBatchBytes: 1})
			topic, target := topicOn(t, s, "broker-a", 0), f.Brokers[0]

			release, results := f.System.HoldSessionLog(), testkit.NewResults(t)
			// Each name is a client and a number. The even numbers have QoS 2.
			names := strings.Fields("c0 c1 d0 d1 c2 d3 c3")
			for i, name := range names {
				m := messageOf(name[:1], topic, name, 1)
				if name[1]%2 == 0 {
					m.QoS, m.Client, m.PacketID = 2, name[:1], uint16(i+1)
				}
				s.Append(m, results, uint64(i))
			}
			testutil.Must(t, s.appendAndWait(t, messageOf("e", topic, "other", 1)).Err)
			if failsOver {
				s.producer.FailOver(s.queue(t, topic).Broker)
				target = f.Brokers[1]
			}
			testutil.WaitUntil(time.Now().Add(failover))
			if early := results.All(); len(early) > 0 {
				t.Fatalf("completed without the session log: %v", early)
			}

			release()
			results.WaitAppended(len(names))
			stored := strings.Fields(testkit.Payloads(target.Appended()))
			for _, client := range []string{"c", "d"} {
				isOthers := func(name string) bool { return name[:1] != client }
				got, want := slices.DeleteFunc(slices.Clone(stored), isOthers), slices.DeleteFunc(slices.Clone(names), isOthers)
				if !slices.Equal(got, want) {
					t.Errorf("%s has stored %v, want %v", target.Name, got, want)
				}
			}
			s.awaitNothingPending(t)
		})
	}
}

// A QoS 2 message that cannot move past a request in flight stays in its outbox.
func TestAnnouncedMessageStaysBehindItsPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 2)
		awaitSend := holdFirstSend(t, f.Brokers[0])
		s := startStore(t, f, Options{})
		topic, results := topicOn(t, s, "broker-a", 0), testkit.NewResults(t)
		release, second := f.System.HoldSessionLog(), messageOf("c", topic, "1", 2)
		second.Client, second.PacketID = "c", 1
		s.publishAs("c", topic, "0", results, 0)
		s.Append(second, results, 1)
		s.publishAs("c", topic, "2", results, 2)
		execute := awaitSend()

		s.producer.FailOver(s.queue(t, topic).Broker)
		execute()
		release()
		testkit.InOrder(t, results.WaitAppended(3))
		expectPayloads(t, f.Brokers[0], "0 1 2")
	})
}

// scriptedSender stands in for a QoS 2 message or a will.
type scriptedSender struct {
	item      produce.Item
	raw       []byte
	elsewhere *codec.ResentAfter // where another node may have stored the message
	ended     chan senderResult
}

type senderResult struct {
	err         error
	maybeStored bool
}

// newSender encodes a message of the client "c" to t/a, and acquires its bytes.
func (s *testStore) newSender(t *testing.T, payload string) *scriptedSender {
	t.Helper()
	m, sender := messageOf("c", "t/a", payload, 2), &scriptedSender{ended: make(chan senderResult, 1)}
	testutil.Must(t, s.producer.Encode(m, "", func(out codec.Encoded, _ string) (err error) {
		sender.item = produce.Item{
			Topic: m.Topic, Origin: m.Origin, Accepted: time.Now(), Deadline: s.producer.Deadline(),
			Sender: sender, Size: int64(produce.EntrySize(out)), HasLMQs: out.HasLMQs,
		}
		sender.raw, err = produce.EncodeEntry(out, false, codec.ResentAfter{})
		return errors.Join(err, s.producer.AcquireBytes(sender.item.Size))
	}))
	return sender
}

func (s *scriptedSender) Ended(_ store.Position, err error, maybeStored bool) {
	s.ended <- senderResult{err, maybeStored}
}

func (s *scriptedSender) MoveTo(*produce.Outbox, *produce.Item, []byte) bool { return false }

func (s *scriptedSender) MaybeSentElsewhere() (after codec.ResentAfter, maybeSent bool) {
	if s.elsewhere != nil {
		return *s.elsewhere, true
	}
	return after, false
}

// Only a limited number of messages wait behind an announced one. They and their publisher continue
// when it is withdrawn, but not because of an outdated announcement.
func TestWithdrawalReleasesFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const followers = produce.MaxBatchMessages + 1
		f := startSingleQueues(t, 1)
		s := startStore(t, f, Options{})
		outbox, first := s.producer.OutboxOf(s.queue(t, "t/a").Queue), s.newSender(t, "withdrawn")
		outbox.Announce(&first.item, first.raw, 2)

		results := testkit.NewResults(t)
		var accepted atomic.Int64
		go func() {
			for i := range followers {
				s.Append(messageOf("c", "t/a", fmt.Sprint(i), 1), results, uint64(i))
				accepted.Add(1)
			}
		}()
		synctest.Wait()
		outbox.PutAnnounced(first, 1)
		outbox.PutAnnounced(new(scriptedSender), 2)
		testutil.WhenIdle(t, "the publisher waits, and nothing is sent", func() bool {
			return accepted.Load() < followers && len(f.Brokers[0].Requests()) == 0
		})

		size, ok := outbox.Withdraw(first, 2)
		if !ok {
			t.Fatal("the message was not found")
		}
		s.producer.ReleaseBytes(size)
		testkit.InOrder(t, results.WaitAppended(followers))
		checkLog(t, f.Brokers[0])
		s.awaitNothingPending(t)
	})
}

// If a failed message may be stored, its Sender must not forget it, or the publisher's next attempt
// would store it twice.
func TestSenderLearnsWhetherAFailedMessageMayBeStored(t *testing.T) {
	for _, lmq := range []java.Dispatch{java.Never, java.Always} {
		testutil.Simulate(t, fmt.Sprint("lmqDispatch ", lmq), func(t *testing.T) {
			busy, tooLarge := testkit.Reply{Code: remoting.CodeSystemBusy}, testkit.Reply{Code: 13, Remark: testkit.TooLargeRemark}
			cases := map[string]struct {
				first, later testkit.Reply
				maybeStored  bool
			}{
				"too large":            {tooLarge, tooLarge, false},
				"busy":                 {busy, busy, false},
				"exception":            {testkit.Reply{Code: 1, Remark: "java.lang.NullPointerException"}, tooLarge, true},
				"unknown, then busy":   {testkit.Reply{Code: 1, Remark: "UNKNOWN_ERROR"}, busy, true},
				"lost, then too large": {testkit.Reply{Lost: true}, tooLarge, true},
				"not durable":          {testkit.Reply{Append: true, Code: int32(remoting.FlushDiskTimeout)}, tooLarge, true},
			}
			f := startSingleQueues(t, 1)
			f.Brokers[0].Plan = func(n int, batch []testkit.Sent) testkit.Reply {
				name := batch[0].Payload
				if n > 0 && f.Brokers[0].Requests()[n-1][0].Payload == name {
					return cases[name].later
				}
				return cases[name].first
			}
			s := startStore(t, f, Options{QueueFailover: time.Second, RequireSendOK: true, Java: java.Settings{Dispatch: lmq}})
			outbox := s.producer.OutboxOf(s.queue(t, "t/a").Queue)

			for _, name := range slices.Sorted(maps.Keys(cases)) {
				testutil.WaitUntil(time.Now().Add(time.Millisecond)) // after the previous timeout
				sender := s.newSender(t, name)
				outbox.PutEncoded(&sender.item, sender.raw)
				if got := testutil.Receive(t, sender.ended); got.err == nil || got.maybeStored != cases[name].maybeStored {
					t.Errorf("%s: maybeStored is %t after %v", name, got.maybeStored, got.err)
				}
			}
		})
	}
}

// If other nodes may have sent some messages of a batch, readers search from the earliest place.
func TestMessagesThatOtherNodesMayHaveSentAreMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		awaitSend := holdFirstSend(t, f.Brokers[0])
		s := startStore(t, f, Options{})
		outbox := s.producer.OutboxOf(s.queue(t, "t/a").Queue)
		for _, elsewhere := range []*codec.ResentAfter{nil, {Offset: 7, Since: 10}, nil, {Offset: 5, Since: 20}} {
			sender := s.newSender(t, "x")
			sender.elsewhere = elsewhere
			outbox.PutEncoded(&sender.item, sender.raw)
		}
		awaitSend()()
		s.awaitNothingPending(t)

		stored := f.Brokers[0].Appended()
		if stored[0].After != "" {
			t.Errorf("the message that was sent alone is marked %q", stored[0].After)
		}
		for _, i := range []int{1, 3} {
			if after, _ := codec.ParseResentAfter([]byte(stored[i].After)); after != (codec.ResentAfter{Offset: 5, Since: 10}) {
				t.Errorf("message %d is marked %q", i, stored[i].After)
			}
		}
	})
}

// A Sender may block. Later messages are still sent, but their results wait for their turn.
func TestResultsWaitForABlockedSender(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		s := startStore(t, f, Options{})
		sender, results := s.newSender(t, "0"), testkit.NewResults(t)
		sender.ended <- senderResult{} // fills the channel
		t.Cleanup(func() { <-sender.ended })
		s.producer.OutboxOf(s.queue(t, "t/a").Queue).PutEncoded(&sender.item, sender.raw)
		for i := range 2 {
			synctest.Wait()
			s.publish("t/a", fmt.Sprint(i+1), results, uint64(i))
		}

		testutil.WhenIdle(t, "only the results wait", func() bool { return len(f.Brokers[0].Appended()) == 3 && len(results.All()) == 0 })
		testutil.Receive(t, sender.ended)
		testkit.InOrder(t, results.WaitAppended(2))
	})
}

// A Sender learns that its message is stored even if the position cannot be verified. That is only
// worth a wait and a warning if the node is allowed to read the queue.
func TestSenderSucceedsWithoutReading(t *testing.T) {
	for code, isAllowed := range map[int32]bool{remoting.CodeSystemError: true, remoting.CodeNoPermission: false} {
		testutil.Simulate(t, fmt.Sprint("code ", code), func(t *testing.T) {
			f := startSingleQueues(t, 1)
			f.Brokers[0].Hook = func(r *remotingtest.Request) bool {
				if r.Code == testkit.CodePull {
					r.Reply(code, "", nil, nil)
				}
				return r.Code == testkit.CodePull
			}
			var log testutil.LogBuffer
			s := startStore(t, f, Options{Logger: log.Logger()})
			sender := s.newSender(t, "x")
			s.producer.OutboxOf(s.queue(t, "t/a").Queue).PutEncoded(&sender.item, sender.raw)

			hasWaited := !testutil.Within(time.Second, func() bool { return len(sender.ended) > 0 })
			testutil.Must(t, testutil.Receive(t, sender.ended).err)
			if hasWarned := log.HasLine("failed to verify"); hasWaited != isAllowed || hasWarned != isAllowed {
				t.Errorf("waited: %t, warned: %t", hasWaited, hasWarned)
			}
		})
	}
}
