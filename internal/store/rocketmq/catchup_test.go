//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A resumed session reads only the messages that match its filters. This holds whether the index
// was built by the tailer, survived a restart, or has to be backfilled on a new node.
func TestCatchUpSkips(t *testing.T) {
	c := rocketmqtest.Shared(t)
	p := &fixture{cluster: c, dir: t.TempDir(), clock: storetest.NewClock(), recent: 1}
	open := func() (*openedStore, *cluster.Queue) {
		s, err := p.open()
		testutil.Must(t, err)
		q, err := s.registry.SelectQueue("index/rare")
		testutil.Must(t, err)
		_, err = s.Watch("index/#")
		testutil.Must(t, err)
		return s, q
	}
	s, q := open()
	var noise []string
	for i := 0; len(noise) < 20; i++ {
		name := fmt.Sprint("index/n", i)
		if at, err := s.registry.SelectQueue(name); err == nil && at == q {
			noise = append(noise, name)
		}
	}
	const n = 5120
	results := testkit.NewResults(t)
	var rare, everything []string
	for i := range n {
		m := store.Message{Topic: noise[i%len(noise)], QoS: 1, Payload: fmt.Append(nil, i)}
		if i%1024 == 1000 {
			m.Topic, rare = "index/rare", append(rare, string(m.Payload))
		}
		everything = append(everything, string(m.Payload))
		s.Append(&m, results, uint64(i))
	}
	results.WaitAppended(n)
	testutil.Eventually(t, "the tailer has read all messages", func() bool { return s.Next(q.Key) >= n })

	read := func(step string, filter string, want []string, atLeast int64) {
		t.Helper()
		before := s.stats.Skipped.Load()
		var got []string
		query := store.Query{Filters: []string{filter}, Match: func(name string) bool { return topic.Match(filter, name) }}
		for from := (store.Position{Queue: q.Key}); ; {
			recs, next, missed, err := s.Read(from, &query, 1<<20)
			if err != nil {
				t.Errorf("%s: %v", step, err)
				return
			}
			for i := range recs {
				got = append(got, string(recs[i].Payload))
			}
			if missed > 0 {
				t.Errorf("%s: %d messages were missed", step, missed)
			}
			if next == from.Offset {
				break
			}
			from.Offset = next
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %d messages, want %d", step, len(got), len(want))
		}
		if skipped := s.stats.Skipped.Load() - before; skipped < atLeast {
			t.Errorf("%s: %d offsets were skipped, want %d", step, skipped, atLeast)
		}
	}
	limit := int64(n - len(rare))
	read("after tailing", "index/rare", rare, limit)
	read("p2p", "+/p2p/c/#", nil, limit)
	testutil.Must(t, s.Close())
	s, q = open()
	read("after a restart", "+/rare", rare, limit)
	testutil.Must(t, s.Close())
	p.dir, p.index = t.TempDir(), -1
	s, q = open()
	read("on a node without an index", "index/rare", rare, 0)
	read("again on a node without an index", "index/rare", rare, 0)
	if s.stats.Skipped.Load() != 0 {
		t.Error("messages were skipped without an index")
	}
	testutil.Must(t, s.Close())
	p.dir, p.index = t.TempDir(), 0
	s, q = open()
	const sessions = 20
	var together sync.WaitGroup
	for range sessions {
		together.Go(func() { read("on a node with an empty index", "index/rare", rare, limit) })
	}
	together.Wait()
	if indexed := s.stats.Index.Backfilled.Load(); indexed != n {
		t.Errorf("%d sessions backfilled %d messages, want %d", sessions, indexed, n)
	}

	for range sessions {
		together.Go(func() { read("many sessions at once", "index/#", everything, 0) })
	}
	together.Wait()
	if pulls, shared := int64(sessions*n/32), s.stats.Shared.Load(); shared < pulls/2 {
		t.Errorf("%d sessions needed about %d pulls, and shared %d", sessions, pulls, shared)
	}
	testutil.Must(t, s.Close())
}

// A node keeps consuming a topic as long as an offline session would use the topic's index, even
// after a restart.
func TestIndexingGoesOnForOfflineSessions(t *testing.T) {
	p := &fixture{cluster: rocketmqtest.Shared(t), dir: t.TempDir(), clock: storetest.NewClock()}
	s, err := p.open()
	testutil.Must(t, err)
	defer func() { testutil.Must(t, s.Close()) }()
	s.Start(store.Events{})
	results := testkit.NewResults(t)
	_, err = s.Connect(&store.Change{Kind: store.Connect, Client: "sleeper", Expiry: 3600})
	testutil.Must(t, err)
	for i, filter := range []string{"sleeping/7/cmd", "archived/#"} {
		q, err := s.registry.SelectQueue(filter[:9] + "x")
		testutil.Must(t, err)
		_, err = s.Watch(filter)
		testutil.Must(t, err)
		s.Append(&store.Message{Topic: filter[:9] + "x", QoS: 1}, nil, 0)
		testutil.Eventually(t, "the message is indexed", func() bool { return s.Next(q.Key) > 0 })
		s.Change(&store.Change{Kind: store.Subscribe, Client: "sleeper", Subscription: store.Subscription{Filter: filter, QoS: 1}},
			results, uint64(i))
		s.Unwatch(filter)
	}
	s.Change(&store.Change{Kind: store.Detach, Client: "sleeper", Expiry: 3600}, results, 2)
	results.WaitAppended(3)
	now := time.Now()
	followersAfterLinger := func() int {
		for range 2 {
			now = now.Add(time.Hour)
			s.source.LeaveIdle(now)
		}
		return s.countTailedQueues()
	}
	queues := len(s.Queues("sleeping/#"))
	if got := followersAfterLinger(); got != queues {
		t.Errorf("%d queues are consumed, want the %d of one topic", got, queues)
	}

	testutil.Must(t, s.Close())
	s, err = p.open()
	testutil.Must(t, err)
	s.Start(store.Events{})
	testutil.Eventually(t, "the topic is consumed again", func() bool { return s.countTailedQueues() == queues })
	_, err = s.Connect(&store.Change{Kind: store.Connect, Client: "sleeper", Clean: true})
	testutil.Must(t, err)
	testutil.Eventually(t, "consuming stops when the session ends", func() bool { return followersAfterLinger() == 0 })
}
