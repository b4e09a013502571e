package registry

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/remoting/remotingtest"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/testkit"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const codeTopicNames = 206

func expectDiverted(t *testing.T, n *testNode, first string) {
	t.Helper()
	if q, err := n.SelectQueue(first + "/x"); err != nil || q.Name.Topic != "MQTT_DEFAULT" {
		t.Fatalf("%s/x goes to %v: %v", first, q, err)
	}
}

func expectUnavailable(t *testing.T, n *testNode, first string) {
	t.Helper()
	if q, err := n.SelectQueue(first + "/x"); !errors.Is(err, store.ErrUnavailable) {
		t.Fatalf("%s/x goes to %v: %v", first, q, err)
	}
}

// openAtLimit returns a node that creates no more topics.
func (s site) openAtLimit() *testNode {
	n := s.open(nodeOptions{MaxFirstTopics: 1})
	expectOwnTopic(s.t, n, "fleet")
	return n
}

// flood publishes under more names than are looked up one by one.
func (s site) flood(n *testNode) {
	for i := range 5000 {
		expectDiverted(s.t, n, fmt.Sprint("device-", i))
	}
}

// failRequests makes the name server answer the requests with the given codes with an error.
func (s site) failRequests(remark string, codes ...int32) {
	s.On(func(r *remotingtest.Request) bool {
		if slices.Contains(codes, r.Code) {
			r.Reply(remoting.CodeSystemError, remark, nil, nil)
		}
		return slices.Contains(codes, r.Code)
	})
}

func TestLimitAppliesOnlyToCreation(t *testing.T) {
	onSite(t, "another cell's topic", func(t *testing.T, s site) {
		expectOwnTopic(t, s.open(nodeOptions{Prefix: otherCell}), "orders")
		expectOwnTopic(t, s.openAtLimit(), "orders")
	})

	onSite(t, "listed topics", func(t *testing.T, s site) {
		n := s.open(nodeOptions{MaxFirstTopics: 1})
		s.AddTopic("orders", 1)
		n.SetListed([]string{"orders", "missing"})
		for _, first := range []string{"orders", "missing", "fleet"} {
			expectOwnTopic(t, n, first)
		}
		expectDiverted(t, n, "more")
	})
}

func TestUnusualNames(t *testing.T) {
	for _, name := range []string{"inst1%shop", "a|b"} {
		onSite(t, name, func(t *testing.T, s site) {
			n := s.open(nodeOptions{})
			expectDiverted(t, n, name)
			s.AddTopic(name, 1)
			time.Sleep(absentTTL)
			expectForeign(t, n, name)

			n.hasOldPeer.Store(true)
			testutil.Must(t, n.SetStatic([]string{name}))
			expectDiverted(t, n, name)
			n.hasOldPeer.Store(false)
			expectOwnTopic(t, n, name)
			if got := n.TopicsOf(name + "/#"); !slices.Equal(got, []string{name, "MQTT_DEFAULT"}) {
				t.Errorf("subscribers read %v", got)
			}
			n.hasOldPeer.Store(true)
			expectDiverted(t, n, name)
		})
	}

	onSite(t, "created by the nodes of another namespace", func(t *testing.T, s site) {
		expectOwnTopic(t, s.open(nodeOptions{Prefix: otherCell, PercentFirstTopics: true}), "staging%fleet")
		expectForeign(t, s.open(nodeOptions{}), "staging%fleet")
	})
}

func TestManyNamesHideNoTopic(t *testing.T) {
	onSite(t, "with the list of all topics", func(t *testing.T, s site) {
		s.AddTopic("billing", 1)
		expectOwnTopic(t, s.open(nodeOptions{Prefix: otherCell}), "orders")
		n := s.openAtLimit()
		before := s.RequestCount[testkit.CodeGetRoute].Load()
		s.flood(n)
		routes, lists := s.RequestCount[testkit.CodeGetRoute].Load()-before, s.RequestCount[codeTopicNames].Load()
		if routes > maxLookups+10 || lists != 1 {
			t.Errorf("%d routes and %d lists were requested", routes, lists)
		}
		expectOwnTopic(t, n, "orders")
		expectForeign(t, n, "billing")

		s.AddTopic("later", 1)
		time.Sleep(absentTTL)
		s.flood(n)
		expectForeign(t, n, "later")

		// The devices outlast an outage of the name servers.
		s.failRequests("name server not ready", testkit.CodeGetRoute, codeTopicNames)
		for range 2 {
			time.Sleep(absentTTL)
			s.flood(n)
		}
	})

	onSite(t, "without it", func(t *testing.T, s site) {
		s.failRequests("disable", codeTopicNames)
		n := s.openAtLimit()
		before := s.RequestCount[testkit.CodeGetRoute].Load()
		for range 3 {
			s.flood(n)
			time.Sleep(absentTTL)
		}
		if routes := s.RequestCount[testkit.CodeGetRoute].Load() - before; routes > nameSetShards*maxNamesPerShard+100 {
			t.Errorf("%d routes were requested", routes)
		}
		s.AddTopic("orders", 1)
		n.SetListed([]string{"orders"})
		expectOwnTopic(t, n, "orders")
	})
}

func TestFailedLookupDivertsNothingNew(t *testing.T) {
	onSite(t, "name servers unavailable", func(t *testing.T, s site) {
		s.AddTopic("orders", 1)
		n := s.openAtLimit()
		expectDiverted(t, n, "known")
		s.failRequests("name server not ready", testkit.CodeGetRoute, codeTopicNames)
		expectUnavailable(t, n, "orders")
		expectDiverted(t, n, "known")

		s.failRequests("")
		expectForeign(t, n, "orders")
	})

	onSite(t, "no route and no right to create", func(t *testing.T, s site) {
		s.AddTopic("MQTT_DEFAULT", 1)
		n := s.open(nodeOptions{})
		expectOwnTopic(t, n, "fleet")
		n.refused.add("fleet")
		s.On(func(r *remotingtest.Request) bool {
			isHidden := r.Code == testkit.CodeGetRoute && r.Fields["topic"] == "fleet"
			if isHidden {
				r.Reply(remoting.CodeTopicNotExist, "no route", nil, nil)
			}
			return isHidden
		})
		testutil.Eventually(t, "the route is gone", func() bool { return len(n.cluster.KnownTopic("fleet").Writable()) == 0 })
		expectUnavailable(t, n, "fleet")

		s.DeleteTopic("fleet")
		time.Sleep(absentTTL)
		expectDiverted(t, n, "fleet")
	})
}
