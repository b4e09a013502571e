package rocketmq

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
)

// The pseudo-filter store.P2P covers the topics that are tailed from startup: the static topics,
// the topics that the name servers list for Java proxies and, if there are any of those, the
// default topic. Watching store.P2P does not start tailing any topic.
func TestP2PTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := testkit.StartPeer(t)
		s := openRoutingStore(t, p.Server.Addr(), Options{})
		if all := s.registry.TopicsOf(store.P2P); len(all) != 0 {
			t.Errorf("no topic is tailed, but p2p covers %v", all)
		}
		if v, err := s.Watch(store.P2P); err != nil || len(v) != 0 {
			t.Errorf("%v, %v", v, err)
		}
		s.Unwatch(store.P2P)
		s = newRoutingStore(t, p.Server.Addr(), Options{StaticFirstTopics: []string{"b", "a"}, DefaultTopic: "d"})
		s.registry.SetConsumed([]string{"c", "a"})
		if all := s.registry.TopicsOf(store.P2P); !slices.Equal(all, []string{"a", "b", "c", "d"}) {
			t.Errorf("%v", all)
		}
		if v, err := s.Watch(store.P2P); err != nil || len(v) != 0 {
			t.Errorf("no topic is set up, but Watch returned %v, %v", v, err)
		}
		if all := s.watched(); len(all) != 0 {
			t.Errorf("unexpected watches: %v", all)
		}
	})
}

// watched returns the watched first-level topics in sorted order.
func (s *Store) watched() []string {
	all := s.source.Subscribed()
	slices.Sort(all)
	return all
}
