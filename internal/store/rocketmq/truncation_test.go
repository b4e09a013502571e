package rocketmq

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A broker restarts with a truncated log, at the same or a different address. Before this node
// contacts it again, it receives more messages than it lost. All new messages are delivered,
// whether the node was tailing the topic, had just started tailing at the end of the queue, or had
// stopped tailing.
func TestNewMessagesAfterTruncation(t *testing.T) {
	for _, moved := range []bool{false, true} {
		for _, c := range []string{"tailing", "started at the end", "stopped tailing"} {
			testutil.Simulate(t, fmt.Sprintf("%s, moved %t", c, moved), func(t *testing.T) {
				f := testkit.StartFakeCluster(t, 1, "t")
				f.Topics["t"] = 1
				b := f.Brokers[0]
				s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}, RouteInterval: 20 * time.Millisecond})
				h := &checkingSink{t: t}
				s.Start(store.Events{Records: h.take})
				now := time.Now().UnixMilli()
				watch := func() store.Position {
					t.Helper()
					at, err := s.Watch("t/#")
					if err != nil || len(at) != 1 {
						t.Fatal(at, err)
					}
					return at[0]
				}
				if c == "started at the end" {
					b.TruncateQueue(0, "old", 20, now)
				}
				at := watch()
				if at.Offset == 0 {
					b.TruncateQueue(0, "old", 20, now)
					testutil.Eventually(t, "the old messages are delivered", func() bool { return h.count("old") == 20 })
					at.Offset = 20
				}
				if c == "stopped tailing" {
					s.Unwatch("t/#")
					s.source.LeaveIdle(time.Now())
					s.source.LeaveIdle(time.Now().Add(2 * consume.Linger))
				}

				b.Server.Stop()
				b.TruncateQueue(15, "new", 12, now+1000)
				if moved {
					b.ServeAt(remotingtest.Start(t, b.Handle))
				} else {
					b.Server.Restart()
				}
				if c == "stopped tailing" {
					watch()
				} else {
					testutil.Eventually(t, "the new messages are delivered", func() bool { return h.count("new") == 12 })
				}
				var recs []store.Record
				testutil.Eventually(t, "the new messages can be read from the old position", func() bool {
					var err error
					recs, _, _, err = s.Read(at, &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}, 1<<20)
					return err == nil && len(recs) > 0
				})
				if len(recs) != 12 || string(recs[0].Payload) != "new 0" || recs[0].Offset <= at.Offset {
					t.Errorf("%d messages from %v, the first is %q at %v", len(recs), at, recs[0].Payload, recs[0].Position)
				}
				if n := s.stats.Truncations.Load(); n != 1 {
					t.Errorf("%d truncations were counted, want 1", n)
				}
			})
		}
	}
}

// After a truncation, a new message gets a higher position than the lost messages had, even if the
// topic is not being tailed at the time.
func TestPositionAfterTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Topics["t"] = 1
		b := f.Brokers[0]
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
		beginSession(t, s)
		h := &checkingSink{t: t}
		s.Start(store.Events{Records: h.take})
		if _, err := s.Watch("t/#"); err != nil {
			t.Fatal(err)
		}
		b.TruncateQueue(0, "old", 20, time.Now().Add(-time.Minute).UnixMilli())
		testutil.Eventually(t, "the old messages are delivered", func() bool { return h.count("old") == 20 })
		s.Unwatch("t/#")
		s.source.LeaveIdle(time.Now())
		s.source.LeaveIdle(time.Now().Add(2 * consume.Linger))

		b.Server.Stop()
		b.TruncateQueue(5, "", 0, 0)
		b.Server.Restart()
		a := testkit.NewResults(t)
		s.publishQoS2(1, "new", a, 0)
		if one := a.Wait(1)[0]; one.Err != nil || one.At.Offset <= 20 {
			t.Errorf("the new message is at %v: %v", one.At, one.Err)
		}
	})
}

// If a different broker with a shorter queue takes over the master's old address, the node does not
// mistake that for a truncation, and delivers the master's messages exactly once.
func TestAnotherBrokerAtTheAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Topics["t"] = 1
		b, other := f.Brokers[0], &testkit.FakeBroker{Cluster: f, Log: map[string][]testkit.Sent{}}
		var taken atomic.Bool
		b.Server = remotingtest.Start(t, func(r *remotingtest.Request) {
			if taken.Load() {
				other.Handle(r)
				return
			}
			b.Handle(r)
		})
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}, RouteInterval: time.Hour})
		h := &checkingSink{t: t}
		s.Start(store.Events{Records: h.take})
		if _, err := s.Watch("t/#"); err != nil {
			t.Fatal(err)
		}
		now := time.Now().UnixMilli()
		b.TruncateQueue(0, "old", 20, now)
		testutil.Eventually(t, "the old messages are delivered", func() bool { return h.count("old") == 20 })

		other.TruncateQueue(0, "other", 5, now)
		before := b.Server
		// Move the master first, or the name server would list it at the other broker's address.
		b.ServeAt(remotingtest.Start(t, b.Handle))
		taken.Store(true)
		before.CloseConns()
		b.TruncateQueue(20, "new", 5, now+1000)
		testutil.Eventually(t, "the new messages are delivered", func() bool { return h.count("new") == 5 })
		if n := s.stats.Truncations.Load(); n != 0 || h.count("old") != 20 || h.count("other") != 0 {
			t.Errorf("%d truncations; %d old messages, %d from the other broker", n, h.count("old"), h.count("other"))
		}
	})
}

// If the consume queue file that holds the next messages is missing, the broker responds with a
// higher next offset, and readers skip ahead instead of waiting.
func TestMissingQueueFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Topics["t"] = 1
		b := f.Brokers[0]
		b.Hook = func(r *remotingtest.Request) bool {
			if r.Code != testkit.CodePull || r.Fields["queueOffset"] != "0" {
				return false
			}
			b.Mu.Lock()
			end := len(b.Log["t/0"])
			b.Mu.Unlock()
			// The hook holds a long poll itself, because the broker would answer it with all
			// messages.
			if end == 0 && r.Fields["suspendTimeoutMillis"] != "0" {
				time.AfterFunc(10*time.Millisecond, func() { b.Handle(r) })
				return true
			}
			r.Reply(19, "OFFSET_FOUND_NULL", map[string]string{
				"nextBeginOffset": fmt.Sprint(min(end, 10)), "minOffset": "0", "maxOffset": fmt.Sprint(end), "suggestWhichBrokerId": "0",
			}, nil)
			return true
		}
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
		h := &checkingSink{t: t}
		s.Start(store.Events{Records: h.take})
		at, err := s.Watch("t/#")
		if err != nil {
			t.Fatal(err)
		}
		b.TruncateQueue(0, "x", 20, time.Now().UnixMilli())
		testutil.Eventually(t, "the messages after the missing file are delivered", func() bool { return h.count("x") == 10 })
		recs, _, missed, err := s.Read(at[0], &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}, 1<<20)
		if err != nil || len(recs) != 10 {
			t.Errorf("%d messages were read, %d missed: %v", len(recs), missed, err)
		}
		if n := s.stats.Expired.Load(); n != 10 {
			t.Errorf("%d messages were counted as expired, want 10", n)
		}
	})
}

// A session whose position refers to a truncation that no node knows reads the queue from its
// start, instead of waiting forever.
func TestLostTruncationNote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := testkit.StartFakeCluster(t, 1, "t")
		f.Topics["t"] = 1
		f.Brokers[0].TruncateQueue(0, "new", 3, time.Now().UnixMilli())
		s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}, QueueFailover: time.Second})
		at := store.Position{Queue: s.Queues("t/#")[0], Offset: 1<<44 + 2}
		var recs []store.Record
		testutil.Eventually(t, "the position can be read", func() bool {
			var err error
			recs, _, _, err = s.Read(at, &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}, 1<<20)
			return err == nil
		})
		if len(recs) != 3 || recs[0].Offset <= at.Offset {
			t.Errorf("read %+v, want all three messages at higher positions", recs)
		}
	})
}

// A node remembers across a restart which message it read last, so it notices a truncation that
// happened while it was down.
func TestTruncationWhileTheNodeIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b, o, now := f.Brokers[0], Options{Dir: t.TempDir()}, time.Now().UnixMilli()
		s, sink := startReader(t, f, o)
		at := s.watch(t, "t/#")[0]
		b.TruncateQueue(0, "old", 5, now)
		testutil.Eventually(t, "the old messages are delivered", func() bool { return sink.count("old") == 5 })
		at.Offset = s.Next(at.Queue)
		testutil.Must(t, s.Close())

		b.TruncateQueue(3, "new", 4, now+1000)
		s = startStore(t, f, o)
		s.watch(t, "t/#")
		if got, _ := s.readPages(t, at, "#"); len(got) != 4 {
			t.Errorf("a session that had read the old messages gets %q", got)
		}
		if _, err := s.Get(store.Position{Queue: at.Queue, Offset: 4}); !errors.Is(err, store.ErrExpired) {
			t.Errorf("Get of a lost message returned %v", err)
		}
	})
}

// After a truncation, the original of a resend can be stored below the last acknowledged offset.
// The tailer also notices a truncation during which its connection has stayed up.
func TestResendAfterTruncationIsDeliveredOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := startSingleQueues(t, 1)
		b := f.Brokers[0]
		b.Plan = func(n int, _ []testkit.Sent) testkit.Reply { return testkit.Reply{Append: true, Lost: n == 3} }
		s, sink := startReader(t, f, Options{})
		s.watch(t, "t/#")
		for range 3 {
			testutil.Must(t, s.appendAndWait(t, messageOf("c", "t/a", "old", 1)).Err)
		}

		b.TruncateQueue(0, "", 0, 0)
		testutil.Eventually(t, "the truncation is noticed", func() bool { return s.stats.Truncations.Load() == 1 })
		for _, payload := range []string{"resent", "last"} {
			testutil.Must(t, s.appendAndWait(t, messageOf("c", "t/a", payload, 1)).Err)
		}
		sink.expect("old old old resent last")
	})
}
