package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/base/throttle"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// openCluster returns a Cluster that is kept up to date until the test ends.
func openCluster(t testing.TB, namesrv string, o Options) *Cluster {
	t.Helper()
	c := newCluster(t, namesrv, o)
	testutil.Must(t, c.DiscoverBrokers(t.Context()))
	c.KeepUpdated()
	return c
}

func newCluster(t testing.TB, namesrv string, o Options) *Cluster {
	t.Helper()
	client, err := remoting.New(testkit.ClientOptions(t, namesrv))
	testutil.Must(t, err)
	ctx, cancel := context.WithCancel(context.Background())
	if o.Problems == nil {
		o.Problems = health.NewTracker(nil)
	}
	o.Client, o.Context, o.Stats, o.Clock = client, ctx, new(Stats), time.Now
	o.Log = throttle.New(slog.New(slog.DiscardHandler), time.Second, time.Now)
	o.QueueFailover = 10 * time.Second
	o.QueuesOf = func(string) int32 { return 1 }
	o.ClientTopics = func() []string { return nil }
	o.RouteChanged, o.NamesReserved, o.Refreshed = func(string) {}, func(map[string]struct{}) {}, func() {}
	c := New(o)
	t.Cleanup(func() {
		cancel()
		c.Tasks.Wait()
		client.Close()
	})
	return c
}

// Callers that arrive during a route fetch share the next fetch, which starts after they arrived.
func TestFetchesAreShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("f", 2)
		s := openCluster(t, p.Server.Addr(), Options{RouteInterval: time.Hour})
		r := s.HoldTopic("f", false)
		defer s.ReleaseTopic(r)
		r.fetchLock <- struct{}{} // Simulate a fetch in progress.
		before := p.RequestCount[testkit.CodeGetRoute].Load()
		const callers = 50
		var wg sync.WaitGroup
		for range callers {
			wg.Go(func() {
				if got, err := s.FetchTopic(t.Context(), "f"); err != nil || got != r {
					t.Error(got, err)
				}
			})
		}
		testutil.Eventually(t, "all callers are waiting", func() bool {
			s.mu.RLock()
			defer s.mu.RUnlock()
			return r.users == callers+1
		})
		<-r.fetchLock
		wg.Wait()
		// One fetch is expected, plus a few for callers that arrived slightly late.
		if n := p.RequestCount[testkit.CodeGetRoute].Load() - before; n < 1 || n > callers/2 {
			t.Errorf("%d callers caused %d fetches", callers, n)
		}
	})
}

// Canceling one caller's route fetch must not fail the other callers.
func TestCanceledFetchDoesNotFailOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		p.AddTopic("f", 2)
		s := openCluster(t, p.Server.Addr(), Options{RouteInterval: time.Hour})
		var first atomic.Bool
		held := make(chan struct{})
		p.On(func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodeGetRoute && r.Fields["topic"] == "f" && !first.Swap(true) {
				close(held)
				return true // Never respond to the first request.
			}
			return false
		})
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := s.FetchTopic(ctx, "f"); err == nil {
				t.Error("the canceled fetch returned no error")
			}
		})
		testutil.Receive(t, held)
		wg.Go(func() {
			if _, err := s.FetchTopic(t.Context(), "f"); err != nil {
				t.Errorf("the caller that was not canceled failed: %v", err)
			}
		})
		cancel()
		wg.Wait()
	})
}

// Topic filters can name topics that do not exist. The cluster polls for a bounded number of such
// topics, until each one exists or no caller is waiting for it.
func TestTopicsThatDoNotExist(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openCluster(t, p.Server.Addr(), Options{RouteInterval: 20 * time.Millisecond})
		if _, err := s.FetchTopic(t.Context(), "later"); !errors.Is(err, remoting.ErrTopicNotExist) {
			t.Fatal(err)
		}
		if s.KnownTopic("later") != nil {
			t.Error("a nonexistent topic is known")
		}
		p.AddTopic("later", 2)
		testutil.Eventually(t, "the new topic is found", func() bool { return s.KnownTopic("later") != nil })

		absent := func() int {
			s.mu.RLock()
			defer s.mu.RUnlock()
			return len(s.absent)
		}
		before := absent()
		if _, err := s.FetchTopic(t.Context(), "never"); !errors.Is(err, remoting.ErrTopicNotExist) {
			t.Fatal(err)
		}
		if absent() != before+1 {
			t.Errorf("polling for %d topics, want one more than %d", absent(), before)
		}
		s.StopWaitingFor("never")
		testutil.Eventually(t, "the topic is no longer polled", func() bool { return absent() == before })
		for i := range maxAbsent + 100 {
			s.ReleaseTopic(s.HoldTopic(fmt.Sprintf("n%d", i), true))
		}
		// A topic whose route is being refreshed counts toward the limit until the refresh releases
		// it.
		testutil.Eventually(t, "the number of missing topics is within its limit", func() bool { return absent() <= maxAbsent })
	})
}
