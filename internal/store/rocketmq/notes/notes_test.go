package notes

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/base/syncutil"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func TestFollow(t *testing.T) {
	inBothModes(t, func(t *testing.T, o Options) {
		w := newWorld(t, o)
		w.write("1")
		testutil.Must(t, w.Load(t.Context(), w.a))
		w.requireEvents("1")

		f := w.Follow(w.a)
		w.write("2")
		pass(o.PollInterval)
		w.requireEvents("2")

		w.refill(0, 1, 0) // This does not wake a long poll.
		testutil.Must(t, f.CatchUp(t.Context()))
		w.requireEvents("1")

		testutil.Must(t, w.Broadcast(t.Context(), "UNKNOWN", []byte("x")))
		pass(time.Minute)
		w.requireEvents("")
		w.requireCount("skipped messages", w.opts.Skipped, 1)

		testutil.Must(t, w.Reread(t.Context(), w.a))
		w.requireEvents("1 2 1")
	})
}

func TestLossIsNoticed(t *testing.T) {
	for want, offsets := range map[string][]int{"lost 1": {0}, "lost 2 1": {1, 0}, "lost 1 1 2": {0, 0, 1}} {
		inBothModes(t, func(t *testing.T, o Options) {
			w := newWorld(t, o)
			w.write("1", "2")
			testutil.Must(t, w.Follow(w.a).CatchUp(t.Context()))
			w.requireEvents("1 2")
			w.refill(offsets...)
			pass(cluster.LongPollTimeout)
			w.requireEvents(want)

			w.brokers.Broker("a").Expire(time.Now())
			pass(time.Minute)
			w.requireEvents("lost")
		})
	}
}

func TestReconnect(t *testing.T) {
	for reread, want := range map[bool]string{false: "", true: "lost 1"} {
		inBothModes(t, func(t *testing.T, o Options) {
			o.TrustWrites = reread
			w := newWorld(t, o)
			w.write("1")
			f := w.Follow(w.a)
			pass(time.Second)
			w.requireEvents("1")

			server := w.brokers.Broker("a").Server
			server.Stop()
			if err := f.CatchUp(t.Context()); !errors.Is(err, store.ErrUnavailable) || !f.IsFailing() {
				t.Fatalf("CatchUp returned %v during an outage", err)
			}
			server.Restart()
			pass(5 * time.Second)
			testutil.Must(t, f.Err())
			w.requireEvents(want)
		})
	}
}

// Each long poll that is left behind would occupy a connection to RocketMQ's proxy.
func TestCatchUpKeepsTheLongPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		f := w.Follow(w.a)
		testutil.Must(t, f.CatchUp(t.Context()))
		pulls := w.count(testkit.CodePull)
		for range 5 {
			testutil.Must(t, f.CatchUp(t.Context()))
		}
		w.requireCount("pulls", pulls, 5)
		w.write("1")
		w.requireEvents("1")
	})
}

func TestKeep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{})
		var cutoff, failures atomic.Int64
		k := w.Keep(newBans(t, "c"), KeepOptions{
			Tag: "LIST", Interval: time.Second,
			Cutoff: func(*cluster.Broker) int64 { return cutoff.Load() }, Failed: func(error) { failures.Add(1) },
		})
		w.Follow(w.a)
		w.Follow(w.b)

		writes := w.count(testkit.CodeSend, "a", "b")
		pass(time.Second)
		w.requireCount("writes before the start", writes, 0)
		k.StartRenewing()
		pass(time.Second)
		if err := k.Share(t.Context()); !errors.Is(err, store.ErrUnavailable) || failures.Load() == 0 {
			t.Fatalf("without a broker, Share returned %v, and %d failures were reported", err, failures.Load())
		}

		w.count(testkit.CodeSend, "a")
		testutil.Must(t, k.Share(t.Context()))
		pass(time.Second)
		failures.Store(0)
		pass(time.Second)
		w.requireCount("failures although a broker has the list", &failures, 0)

		writes = w.count(testkit.CodeSend)
		pass(time.Minute)
		w.requireCount("writes after the outage", writes, 1)
		testutil.Must(t, k.RenewalError(w.a))

		writes.Store(0)
		cutoff.Store(time.Now().Add(time.Hour).UnixMilli())
		pass(time.Minute)
		w.requireCount("writes for a cutoff in the brokers' future", writes, 2)

		pulls := w.count(testkit.CodePull)
		pass(cluster.LongPollTimeout)
		w.requireCount("pulls while idle", pulls, 4) // a long poll and a verification per broker
	})
}

func newBans(t *testing.T, clients ...string) *ban.List {
	list, err := ban.Open("", time.Now)
	testutil.Must(t, err)
	for _, id := range clients {
		testutil.Must(t, list.AddAutomatic(ban.Key{Kind: ban.Client, Value: id}, "", time.Hour))
	}
	return list
}

func TestKeepWhileReadsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{TrustWrites: true})
		for note := range newBans(t, "old").Unshared("a", 0) {
			w.write(string(note))
		}
		pass(time.Second)
		cutoff := time.Now().UnixMilli()
		requireStored := func(why string, want int) {
			t.Helper()
			pass(time.Minute)
			if got := len(w.brokers.Broker("a").Appended()); got != want {
				t.Fatalf("the broker has %d notes, want %d: %s", got, want, why)
			}
		}

		w.count(testkit.CodePull, "a")
		o := KeepOptions{Tag: testTag, Interval: time.Second, Cutoff: func(*cluster.Broker) int64 { return cutoff }}
		w.Keep(newBans(t, "new"), o).StartRenewing()
		w.Follow(w.a)
		requireStored("the new ban is written once", 2)

		w.brokers.On(nil)
		requireStored("the old ban is renewed as soon as it has been read", 3)
	})
}

func TestUnreadableNoteHoldsUpNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{TrustWrites: true})
		w.Follow(w.a)
		w.write("1")
		w.requireEvents("1")

		w.brokers.On(func(_ *testkit.ElasticBroker, r *remotingtest.Request) bool {
			isOld := r.Code == testkit.CodePull && r.Fields["queueOffset"] == "0"
			if isOld {
				r.Reply(remoting.CodeSystemError, "the disk has failed", nil, nil)
			}
			return isOld
		})
		w.write("2")
		w.requireEvents("2")
	})
}

func TestExtend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, Options{DeniedBackoff: time.Minute})
		w.brokers.Add("c")
		w.brokers.Add("d")
		testutil.Must(t, w.cluster.FetchBrokers(t.Context()))

		creations := w.count(testkit.CodeCreateTopic, "c")
		for range 2 {
			w.Extend(t.Context(), w.cluster.Masters())
			w.requireCount("creations", creations, 2)
		}

		w.brokers.On(nil)
		pass(time.Minute)
		w.Extend(t.Context(), w.cluster.Masters())
		if n := len(w.LiveQueues()); n != 4 {
			t.Errorf("%d brokers have the topic", n)
		}
	})
}

func TestOnAll(t *testing.T) {
	fast, slow := new(cluster.Queue), new(cluster.Queue)
	isSlow := func(q *cluster.Queue) bool { return q == slow }
	for name, c := range map[string]struct {
		stragglers Stragglers
		fastErr    error
		took       time.Duration
		all        bool
	}{
		"waits for all":       {took: time.Minute, all: true},
		"timeout":             {stragglers: Stragglers{Timeout: time.Second}, took: time.Second},
		"ignored":             {stragglers: Stragglers{Ignore: isSlow}},
		"waits for a success": {stragglers: Stragglers{time.Second, isSlow}, fastErr: store.ErrUnavailable, took: time.Minute},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			start := time.Now()
			results := OnAll(t.Context(), []*cluster.Queue{fast, slow}, c.stragglers, func(ctx context.Context, q *cluster.Queue) error {
				if q == fast {
					return c.fastErr
				}
				syncutil.Sleep(ctx, time.Minute)
				return ctx.Err()
			})
			if took := time.Since(start); took != c.took || results.Err() != nil || results.AllSucceeded() != c.all {
				t.Errorf("the results are %v after %v", results, took)
			}
		})
	}
	if none := OnAll(t.Context(), nil, Stragglers{}, nil); none.Err() == nil || none.AllSucceeded() {
		t.Error("no calls count as a success")
	}
}
