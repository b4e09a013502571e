package rocketmq

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/consume"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A broker comes back with a shorter log, at its address or at another one, and has got more messages than were lost before this node asks it anything. All of them
// reach whoever watches, whoever begins to, and whoever was away while nobody watched.
func TestTruncatedAndWrittenOn(t *testing.T) {
	for _, moved := range []bool{false, true} {
		for _, c := range []string{"it watched", "it began at the end, and read nothing", "it had left the topic"} {
			t.Run(fmt.Sprintf("%s, moved %t", c, moved), func(t *testing.T) {
				f := testkit.StartFarm(t, 1, "t")
				f.Topics["t"] = 1
				b := f.Brokers[0]
				s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}, RouteInterval: 20 * time.Millisecond})
				h := &handed{t: t}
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
				if c == "it began at the end, and read nothing" {
					b.CutQueue(0, "old", 20, now)
				}
				at := watch()
				if at.Offset == 0 {
					b.CutQueue(0, "old", 20, now)
					testutil.Eventually(t, "what there was is read", func() bool { return h.count("old") == 20 })
					at.Offset = 20
				}
				if c == "it had left the topic" {
					s.Unwatch("t/#")
					s.consumer.LeaveIdle(time.Now())
					s.consumer.LeaveIdle(time.Now().Add(2 * consume.Linger))
				}

				b.Server.Stop()
				b.CutQueue(15, "new", 12, now+1000)
				if moved {
					b.ServeAt(remotingtest.Start(t, b.Handle))
				} else {
					b.Server.Restart()
				}
				if c == "it had left the topic" {
					watch()
				} else {
					testutil.Eventually(t, "the new messages are handed over", func() bool { return h.count("new") == 12 })
				}
				var recs []store.Record
				testutil.Eventually(t, "the new messages are read from the old place on", func() bool {
					var err error
					recs, _, _, err = s.Read(at, &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}, 1<<20)
					return err == nil && len(recs) > 0
				})
				if len(recs) != 12 || string(recs[0].Payload) != "new 0" || recs[0].Offset <= at.Offset {
					t.Errorf("%d messages from %v on, the first is %q at %v", len(recs), at, recs[0].Payload, recs[0].Position)
				}
				if n := s.stats.WentBack.Load(); n != 1 {
					t.Errorf("the queue went back %d times", n)
				}
			})
		}
	}
}

// The place of a message that is written down is above those of the messages that were lost, also when nobody reads its topic at that time.
func TestPlaceAfterTruncation(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Topics["t"] = 1
	b := f.Brokers[0]
	s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
	begin(t, s)
	h := &handed{t: t}
	s.Start(store.Events{Records: h.take})
	if _, err := s.Watch("t/#"); err != nil {
		t.Fatal(err)
	}
	b.CutQueue(0, "old", 20, time.Now().Add(-time.Minute).UnixMilli())
	testutil.Eventually(t, "what there was is read", func() bool { return h.count("old") == 20 })
	s.Unwatch("t/#")
	s.consumer.LeaveIdle(time.Now())
	s.consumer.LeaveIdle(time.Now().Add(2 * consume.Linger))

	b.Server.Stop()
	b.CutQueue(5, "", 0, 0)
	b.Server.Restart()
	a := testkit.NewAnswers(t)
	s.publish2(1, "new", a, 0)
	if one := a.Wait(1)[0]; one.Err != nil || one.At.Offset <= 20 {
		t.Errorf("the new message is at %v: %v", one.At, one.Err)
	}
}

// What answers at a broker's address is not its master any more, and has less of the queue: nothing is taken for lost, and the master's messages come once.
func TestAnotherBrokerAtTheAddress(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Topics["t"] = 1
	b, other := f.Brokers[0], &testkit.FarmBroker{Farm: f, Log: map[string][]testkit.Sent{}}
	var taken atomic.Bool
	b.Server = remotingtest.Start(t, func(r *remotingtest.Request) {
		if taken.Load() {
			other.Handle(r)
			return
		}
		b.Handle(r)
	})
	s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}, RouteInterval: time.Hour})
	h := &handed{t: t}
	s.Start(store.Events{Records: h.take})
	if _, err := s.Watch("t/#"); err != nil {
		t.Fatal(err)
	}
	now := time.Now().UnixMilli()
	b.CutQueue(0, "old", 20, now)
	testutil.Eventually(t, "what there was is read", func() bool { return h.count("old") == 20 })

	other.CutQueue(0, "other", 5, now)
	before := b.Server
	b.ServeAt(remotingtest.Start(t, b.Handle)) // first: until then the name servers have the master where the other one is
	taken.Store(true)
	before.CloseConns()
	b.CutQueue(20, "new", 5, now+1000)
	testutil.Eventually(t, "the new messages are handed over", func() bool { return h.count("new") == 5 })
	if n := s.stats.WentBack.Load(); n != 0 || h.count("old") != 20 || h.count("other") != 0 {
		t.Errorf("the queue went back %d times; %d old messages, %d of the other broker", n, h.count("old"), h.count("other"))
	}
}

// The file of a queue that holds the next messages is missing: the broker says so by a higher offset, and nobody waits for what cannot come.
func TestMissingQueueFile(t *testing.T) {
	f := testkit.StartFarm(t, 1, "t")
	f.Topics["t"] = 1
	b := f.Brokers[0]
	b.Hook = func(r *remotingtest.Request) bool {
		if r.Code != testkit.AskPull || r.Fields["queueOffset"] != "0" {
			return false
		}
		b.Mu.Lock()
		end := len(b.Log["t/0"])
		b.Mu.Unlock()
		if end == 0 {
			return false
		}
		r.Reply(19, "OFFSET_FOUND_NULL", map[string]string{"nextBeginOffset": "10", "minOffset": "0", "maxOffset": fmt.Sprint(end), "suggestWhichBrokerId": "0"}, nil)
		return true
	}
	s := startStore(t, f, Options{StaticFirstTopics: []string{"t"}})
	h := &handed{t: t}
	s.Start(store.Events{Records: h.take})
	at, err := s.Watch("t/#")
	if err != nil {
		t.Fatal(err)
	}
	b.CutQueue(0, "x", 20, time.Now().UnixMilli())
	testutil.Eventually(t, "what is behind the file is handed over", func() bool { return h.count("x") == 10 })
	recs, _, missed, err := s.Read(at[0], &store.Query{Filters: []string{"t/#"}, Match: func(string) bool { return true }}, 1<<20)
	if err != nil || len(recs) != 10 {
		t.Errorf("%d messages were read, %d missed: %v", len(recs), missed, err)
	}
	if n := s.stats.Expired.Load(); n != 10 {
		t.Errorf("%d messages count as gone, want 10", n)
	}
}
