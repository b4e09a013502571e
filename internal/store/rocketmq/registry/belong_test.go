package registry

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// otherCell shares only the first-level topics with the default prefix. Its nodes therefore also
// know what nodes know after the registry has expired and their data directories were lost.
const otherCell = DefaultPrefix + "CELL_"

// site is an in-memory RocketMQ.
type site struct {
	*testkit.Peer
	t *testing.T
}

func onSite(t *testing.T, name string, test func(*testing.T, site)) {
	testutil.Simulate(t, name, func(t *testing.T) {
		s := site{testkit.StartPeer(t), t}
		s.ServeStoredMessages()
		test(t, s)
	})
}

func (s site) open(o nodeOptions) *testNode {
	o.DefaultTopic = "MQTT_DEFAULT"
	return openNode(s.t, s.Server.Addr(), o)
}

// registerAsOldNode writes the note of version 0.8.
func (s site) registerAsOldNode(n *testNode, first string) {
	s.AddTopic(n.Topic(), 1)
	registry, err := n.cluster.FetchTopic(s.t.Context(), n.Topic())
	if err == nil {
		_, err = n.Notes.Write(s.t.Context(), registry.Queues()[0], "MQTT_SYS", []byte(first))
	}
	if err != nil {
		s.t.Error(err)
	}
}

func expectOwnTopic(t *testing.T, n *testNode, first string) {
	t.Helper()
	if q, err := n.SelectQueue(first + "/x"); err != nil || q.Name.Topic != first {
		t.Fatalf("%s/x goes to %v: %v", first, q, err)
	}
	if err := n.Check(first); err != nil || !slices.Contains(n.TopicsOf("#"), first) {
		t.Fatalf("%s cannot be read: %v", first, err)
	}
}

func expectForeign(t *testing.T, n *testNode, first string) {
	t.Helper()
	if q, err := n.SelectQueue(first + "/x"); !store.IsForeignTopic(err) {
		t.Fatalf("%s/x goes to %v: %v", first, q, err)
	}
	if !store.IsForeignTopic(n.Check(first)) || n.Belongs(first) || slices.Contains(n.TopicsOf("#"), first) {
		t.Fatalf("%s can be read", first)
	}
}

func TestOwnTopicsStayOpen(t *testing.T) {
	onSite(t, "crash during the creation", func(t *testing.T, s site) {
		crashing := s.open(nodeOptions{})
		s.On(func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodeCreateTopic && r.Fields["topic"] == "fleet" {
				crashing.cancel()
			}
			return false
		})
		if _, err := crashing.SelectQueue("fleet/x"); err == nil || len(s.Queue(crashing.Topic(), 0)) > 0 {
			t.Fatalf("the node has survived its request: %v", err)
		}
		time.Sleep(time.Second)
		expectOwnTopic(t, s.open(nodeOptions{}), "fleet")
	})

	onSite(t, "several nodes at once", func(t *testing.T, s site) {
		var all sync.WaitGroup
		for _, prefix := range []Prefix{DefaultPrefix, DefaultPrefix, otherCell} {
			n := s.open(nodeOptions{Prefix: prefix})
			all.Go(func() {
				if q, err := n.SelectQueue("fleet/x"); err != nil || q.Name.Topic != "fleet" {
					t.Errorf("the message goes to %v: %v", q, err)
				}
			})
		}
		all.Wait()
	})

	onSite(t, "another cell, or an expired registry", func(t *testing.T, s site) {
		first := s.open(nodeOptions{StaticFirstTopics: []string{"unused"}})
		first.CreateStaticTopics(t.Context())
		expectOwnTopic(t, first, "fleet")
		selectedTopic(t, first, "not valid/x")

		other := openNode(t, s.Server.Addr(), nodeOptions{Prefix: otherCell, DefaultTopic: "CELL_DEFAULT"})
		expectOwnTopic(t, other, "fleet")
		expectOwnTopic(t, other, "unused")
		expectForeign(t, other, "MQTT_DEFAULT")
	})

	onSite(t, "updated by an operator", func(t *testing.T, s site) {
		expectOwnTopic(t, s.open(nodeOptions{}), "fleet")
		s.AddTopic("fleet", 16)
		later := s.open(nodeOptions{})
		expectOwnTopic(t, later, "fleet")

		later.restoreMarks(t.Context())
		expectOwnTopic(t, s.open(nodeOptions{Prefix: otherCell}), "fleet")
		if conf, err := later.client.TopicConfig(t.Context(), s.Server.Addr(), "fleet"); conf.ReadQueues != 16 || conf.WriteQueues != 16 {
			t.Errorf("the topic now has %+v: %v", conf, err)
		}
	})

	onSite(t, "being created by version 0.8", func(t *testing.T, s site) {
		old, n := s.open(nodeOptions{}), s.open(nodeOptions{})
		s.AddTopic("fleet", 8)
		time.AfterFunc(noteDelay/2, func() { s.registerAsOldNode(old, "fleet") })
		expectOwnTopic(t, n, "fleet")

		// A late note ends a refusal.
		s.AddTopic("slow", 8)
		expectForeign(t, n, "slow")
		s.registerAsOldNode(old, "slow")
		time.Sleep(10 * time.Second)
		expectOwnTopic(t, n, "slow")
	})

	onSite(t, "while the registry cannot be read", func(t *testing.T, s site) {
		s.AddTopic("fleet", 8)
		s.registerAsOldNode(s.open(nodeOptions{}), "fleet")
		s.On(func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodePull {
				r.Reply(1, "store getMessage return null", nil, nil)
			}
			return r.Code == testkit.CodePull
		})
		n := s.open(nodeOptions{})
		if _, err := n.SelectQueue("fleet/x"); !errors.Is(err, store.ErrUnavailable) || store.IsPermanent(err) {
			t.Errorf("got %v, want an error after which the publisher retries", err)
		}
		s.On(func(*remotingtest.Request) bool { return false })
		expectOwnTopic(t, n, "fleet")
	})
}

func TestForeignTopicsStayClosed(t *testing.T) {
	onSite(t, "listed only for a while", func(t *testing.T, s site) {
		s.AddTopic("orders", 4)
		n := s.open(nodeOptions{})
		expectForeign(t, n, "orders")

		testutil.Must(t, n.SetStatic([]string{"orders"}))
		expectOwnTopic(t, n, "orders")
		n.restoreMarks(t.Context())
		expectForeign(t, s.open(nodeOptions{}), "orders")

		testutil.Must(t, n.SetStatic(nil))
		expectForeign(t, n, "orders")
		n.SetListed([]string{"orders"})
		expectOwnTopic(t, n, "orders")
	})

	onSite(t, "beyond maxFirstTopics", func(t *testing.T, s site) {
		s.AddTopic("orders", 4)
		n := s.open(nodeOptions{MaxFirstTopics: 1})
		expectOwnTopic(t, n, "fleet")
		expectForeign(t, n, "orders")

		const bound = nameSetShards * maxNamesPerShard
		before := s.RequestCount[testkit.CodeGetRoute].Load()
		for i := range 2 * bound {
			if got := selectedTopic(t, n, fmt.Sprint("device-", i)); got != "MQTT_DEFAULT" {
				t.Fatalf("the message goes to topic %s", got)
			}
		}
		if lookups := s.RequestCount[testkit.CodeGetRoute].Load() - before; lookups > bound+10 {
			t.Errorf("%d lookups", lookups)
		}
		expectForeign(t, n, "orders")
	})

	onSite(t, "created after its messages were diverted", func(t *testing.T, s site) {
		s.Deny(testkit.CodeCreateTopic, "orders")
		n := s.open(nodeOptions{})
		if got := selectedTopic(t, n, "orders/x"); got != "MQTT_DEFAULT" {
			t.Fatalf("the message goes to topic %s", got)
		}
		s.AddTopic("orders", 4)
		time.Sleep(absentTTL)
		expectForeign(t, n, "orders")

		testutil.Must(t, n.SetStatic([]string{"orders"}))
		expectOwnTopic(t, n, "orders")
	})

	onSite(t, "without a route", func(t *testing.T, s site) {
		s.AddTopic("orders", 4)
		s.On(func(r *remotingtest.Request) bool {
			isHidden := r.Code == testkit.CodeGetRoute && r.Fields["topic"] == "orders"
			if isHidden {
				r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil)
			}
			return isHidden
		})
		expectForeign(t, s.open(nodeOptions{}), "orders")
	})

	onSite(t, "created between the lookup and the creation", func(t *testing.T, s site) {
		n := s.open(nodeOptions{})
		s.On(func(r *remotingtest.Request) bool {
			if r.Code == testkit.CodeGetClusterInfo { // the first step of a creation
				s.AddTopic("orders", 4)
			}
			return false
		})
		expectForeign(t, n, "orders")
	})

	onSite(t, "until it is deleted", func(t *testing.T, s site) {
		s.AddTopic("orders", 4)
		n := s.open(nodeOptions{})
		expectForeign(t, n, "orders")
		s.DeleteTopic("orders")
		time.Sleep(foreignTTL)
		expectOwnTopic(t, n, "orders")
	})
}
