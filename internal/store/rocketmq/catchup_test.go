//go:build long

package rocketmq

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/blocks"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/store/storetest"
	"github.com/rocketmqtt/rocketmqtt/internal/testutil"
	"github.com/rocketmqtt/rocketmqtt/internal/topic"
)

// Who comes back reads what may be for him, of what the tail has seen, of what others have read, and after a restart; and gets all of it.
func TestCatchUpSkips(t *testing.T) {
	c := rocketmqtest.Shared(t)
	p := &place{cluster: c, dir: t.TempDir(), clock: storetest.NewClock(), recent: 1}
	open := func() (*openedStore, *cluster.Queue) {
		s, err := p.open()
		testutil.Must(t, err)
		q, err := s.registry.FindPlace("index/rare")
		testutil.Must(t, err)
		return s, q
	}
	s, q := open()
	_, err := s.Watch("index/#")
	testutil.Must(t, err)
	var noise []string
	for i := 0; len(noise) < 20; i++ {
		name := fmt.Sprint("index/n", i)
		if at, err := s.registry.FindPlace(name); err == nil && at == q {
			noise = append(noise, name)
		}
	}
	const n = 40 << blocks.Shift
	answers := testkit.NewAnswers(t)
	var rare, everything []string
	for i := range n {
		m := store.Message{Topic: noise[i%len(noise)], QoS: 1, Payload: fmt.Append(nil, i)}
		if i%(8<<blocks.Shift) == 1000 {
			m.Topic, rare = "index/rare", append(rare, string(m.Payload))
		}
		everything = append(everything, string(m.Payload))
		s.Append(&m, answers, uint64(i))
	}
	answers.WaitAppended(n)
	testutil.Eventually(t, "the tail has seen them", func() bool { return s.Next(q.Key) >= n })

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
				t.Errorf("%s: %d are missed", step, missed)
			}
			if next == from.Offset {
				break
			}
			from.Offset = next
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: %d messages came, want %d", step, len(got), len(want))
		}
		if skipped := s.stats.Skipped.Load() - before; skipped < atLeast {
			t.Errorf("%s: %d offsets were skipped, want %d", step, skipped, atLeast)
		}
	}
	const most = n * 3 / 4
	read("after the tail", "index/rare", rare, most)
	read("p2p", "+/p2p/c/#", nil, most)
	testutil.Must(t, s.Close())
	s, q = open()
	read("after a restart", "+/rare", rare, most)
	testutil.Must(t, s.Close())
	p.dir, p.index = t.TempDir(), -1
	s, q = open()
	read("at a node without an index", "index/rare", rare, 0)
	read("there once more", "index/rare", rare, 0)
	if s.stats.Skipped.Load() != 0 {
		t.Error("it has skipped something")
	}
	testutil.Must(t, s.Close())
	p.dir, p.index = t.TempDir(), 0
	s, q = open()
	read("at a node that knows nothing", "index/rare", rare, 0)
	if s.stats.Skipped.Load() != 0 {
		t.Error("it has skipped something")
	}
	read("there once more", "index/rare", rare, most)

	const sessions = 20
	var together sync.WaitGroup
	for range sessions {
		together.Go(func() { read("many at once", "index/#", everything, 0) })
	}
	together.Wait()
	if pulls, shared := int64(sessions*n/32), s.stats.Shared.Load(); shared < pulls/2 {
		t.Errorf("%d sessions needed about %d pulls, and shared %d", sessions, pulls, shared)
	}
	testutil.Must(t, s.Close())
}
