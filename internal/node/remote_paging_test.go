package node_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/operator"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (n *operatedNode) clientPage(q admin.ClientQuery) *admin.ClientPage {
	n.t.Helper()
	p, err := n.admin().Cluster().Clients(operator.WithCaller(n.t.Context(), operator.Caller{Role: operator.Viewer}), &q)
	testutil.Must(n.t, err)
	return p
}

// listedClient is what a test knows about a client.
type listedClient struct {
	id                     string
	node                   int // -1 if it is offline
	persistent, subscribed bool
	published, arrival     int
}

func (c *operatedCluster) connectAtRandom(random *rand.Rand, count int) (all []listedClient) {
	for arrival, number := range random.Perm(count) {
		l := listedClient{
			id: fmt.Sprintf("%d:a,b", number), node: random.IntN(len(c.nodes)), arrival: arrival,
			persistent: random.IntN(2) == 0, subscribed: random.IntN(2) == 0, published: random.IntN(3),
		}
		client := c.nodes[l.node].Connect(l.id, noKeepAlive, func(p *mqtt.Connect) {
			if l.persistent {
				forAnHour(p)
			}
		})
		if l.subscribed {
			client.Subscribe("fleet/7/set/+", 1)
		}
		for range l.published {
			client.Publish("fleet/7/state", "on", 1)
		}
		if l.persistent && random.IntN(3) == 0 {
			client.Disconnect()
			l.node = -1
		}
		all = append(all, l)
		time.Sleep(10 * time.Millisecond)
	}
	time.Sleep(time.Second)
	return all
}

// expectedList answers a query to mqtt-0, which learns only the connections for which isKnown is
// true.
func expectedList(all []listedClient, q *admin.ClientQuery, isKnown func(listedClient) bool) (rows []string) {
	rank := func(l listedClient) int {
		if !isKnown(l) && q.Sort != "id" && q.Sort != "backlog" {
			return len(all)
		}
		return map[string]int{"received": -l.published, "newest": -l.arrival, "oldest": l.arrival}[q.Sort]
	}
	slices.SortFunc(all, func(a, b listedClient) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.id, b.id)) })

	for _, l := range all {
		name := strings.TrimPrefix(fmt.Sprint("mqtt-", l.node), "mqtt--1")
		hasState := map[string]bool{
			"": true, "connected": l.node >= 0, "online": l.node == 0, "elsewhere": l.node > 0, "offline": l.node < 0,
			"persistent": l.persistent,
		}[q.State]
		if hasState && strings.HasPrefix(l.id, q.Search) && (q.Node == "" || q.Node == name) &&
			(q.Address+q.Listener == "" || isKnown(l)) && (q.Subscription == "" || (l.subscribed && (l.persistent || isKnown(l)))) {
			rows = append(rows, fmt.Sprint(l.id, " ", name, " ", isKnown(l)))
		}
	}
	return rows
}

func randomClientQuery(random *rand.Rand) admin.ClientQuery {
	oneOf := func(values ...string) string { return values[random.IntN(len(values))] }
	return admin.ClientQuery{Sort: oneOf("id", "id", "backlog", "lag", "received", "newest", "oldest"), ClientFilter: admin.ClientFilter{
		Search: oneOf("", "", "", "1"), State: oneOf("", "", "", "connected", "online", "elsewhere", "offline", "persistent"),
		Address: oneOf("", "", "", "", "127.0.0.0/8"), Listener: oneOf("", "", "", "", "tcp"),
		Node: oneOf("", "", "", "", "mqtt-0", "mqtt-2"), Subscription: oneOf("", "", "fleet/7/set/speed"),
	}}
}

// Pages of any size add up to the same list and state its total, with or without answers.
func TestClientPagesOfACluster(t *testing.T) {
	for _, seed := range testutil.Seeds(t, 1, 10) {
		testutil.Simulate(t, fmt.Sprint(seed), func(t *testing.T) {
			c, random := startOperatedCluster(t), rand.New(rand.NewPCG(seed, 0))
			all := c.connectAtRandom(random, 30)
			for i := range 300 {
				denied, q := i >= 200, randomClientQuery(random)
				c.denied.Store(denied)
				complete := expectedList(all, &q, func(l listedClient) bool { return l.node >= 0 })
				want := expectedList(all, &q, func(l listedClient) bool { return l.node == 0 || (l.node > 0 && !denied) })

				var got []string
				isComplete := true
				for more := true; more && len(got) <= len(all); more = q.After != "" {
					q.Limit = 1 << random.IntN(6)
					p := c.nodes[0].clientPage(q)
					for _, e := range p.Clients {
						got = append(got, fmt.Sprint(e.ID, " ", e.NodeName, " ", e.Connection != nil))
					}
					isExact := p.TotalIs == admin.Exact
					if p.Total != len(want) || (isExact && p.Total != len(complete)) || (!isExact && !denied) || len(p.Clients) > q.Limit {
						t.Fatalf("%+v: got %+v, want %d of %d clients", q, p, len(want), len(complete))
					}
					isCovered := p.Coverage.Complete
					if q.State == "online" { // only this node can have matches
						if isCovered || len(p.Coverage.Nodes) != 1 || !strings.Contains(p.Coverage.Note, `"connected"`) {
							t.Fatalf("%+v: the coverage is %+v", q, p.Coverage)
						}
						isCovered = true
					}
					q.After, isComplete = p.Next, isComplete && isCovered
				}
				if !slices.Equal(got, want) || (isComplete && !slices.Equal(got, complete)) || (!isComplete && !denied) {
					t.Fatalf("%+v (complete: %v):\ngot  %q\nwant %q", q, isComplete, got, want)
				}
			}
		})
	}
}

// Each page comes from another node, as it does behind a load balancer.
func TestRankingKeepsANodeThatMissedAPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startOperatedCluster(t)
		for i, id := range []string{"late-2", "d", "c", "late-1", "b", "a"} {
			c.nodes[(i+2)%3].Connect(id)
			time.Sleep(time.Second)
		}

		c.lost.Store(regexp.MustCompile(`"id":"late`))
		q := admin.ClientQuery{Sort: "oldest", Limit: 1}
		var got []string
		for i := 0; i == 0 || (q.After != "" && i < 10); i++ {
			p := c.nodes[i%3].clientPage(q)
			for _, e := range p.Clients {
				got = append(got, e.ID)
			}
			c.nodes[0].expectText(fmt.Sprint(p.Notes), `mqtt-2 \S+ could not be ranked`)
			q.After = p.Next
			c.lost.Store(nil)
		}
		c.nodes[0].expectText(strings.Join(got, " "), "^d c b a late-1 late-2$")
	})
}

// The IDs are too large for one request, and the connections for one answer.
func TestLargeClientsShortenAPage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 12
		c := startOperatedCluster(t)
		for i := range clients {
			c.nodes[1].Connect(fmt.Sprint(i, strings.Repeat("<", 16_000)))
		}
		c.nodes[0].Connect("z")
		time.Sleep(time.Second)

		for _, order := range []string{"id", "lag"} {
			q, count := admin.ClientQuery{Sort: order, Limit: 50}, 0
			for more := true; more && count <= clients; more = q.After != "" {
				p := c.nodes[0].clientPage(q)
				if slices.ContainsFunc(p.Clients, func(e admin.ClientEntry) bool { return e.Connection == nil }) {
					t.Fatalf("by %s, a connection is missing: %+v", order, p.Coverage)
				}
				q.After, count = p.Next, count+len(p.Clients)
			}
			if count != clients+1 {
				t.Errorf("by %s, %d clients are listed", order, count)
			}
		}
	})
}
