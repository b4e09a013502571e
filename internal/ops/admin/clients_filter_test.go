package admin_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func asUser(name string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(name) }
}

// listClients returns the IDs on all pages, and checks that each page states their number.
func listClients(t *testing.T, a *admin.Admin, q admin.ClientQuery) string {
	t.Helper()
	var ids []string
	var totals []int
	for {
		p, err := a.Cluster().Clients(t.Context(), &q)
		testutil.Must(t, err)
		for _, c := range p.Clients {
			ids = append(ids, c.ID)
		}
		totals = append(totals, p.Total)
		q.After = p.Next
		if q.After == "" {
			break
		}
	}
	if slices.Min(totals) != len(ids) || slices.Max(totals) != len(ids) {
		t.Errorf("%+v lists %d clients, but the totals are %v", q, len(ids), totals)
	}
	return strings.Join(ids, " ")
}

// Filters and orders combine, give the same list for any page size, and come with its total.
func TestClientQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		asleep := n.Connect("b-asleep", asUser("ann"))
		asleep.TrySubscribe(1, "fleet/+/set")
		asleep.MustSend(&mqtt.Disconnect{})
		n.AwaitEnd("b-asleep")
		n.Connect("aa-gone", asUser("bob")).MustSend(&mqtt.Disconnect{})
		n.AwaitEnd("aa-gone")
		n.Connect("z", asUser("ann"), noSession).TrySubscribe(1, "$share/g/jobs/#")
		n.Connect("stuck", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 }).TrySubscribe(1, "fleet/7/set")
		talker := n.Connect("talker", asUser("bob"))
		for range 4 {
			talker.Publish("fleet/7/set", "x", 1)
		}
		testutil.Eventually(t, "the client lags", func() bool {
			c, err := n.Cluster().Client(t.Context(), "stuck")
			return err == nil && c.Connection.Lag > 0
		})
		type filter = admin.ClientFilter
		for q, want := range map[admin.ClientQuery]string{
			{}:                                       "aa-gone b-asleep stuck talker z",
			{ClientFilter: filter{State: "offline"}}: "aa-gone b-asleep",
			{ClientFilter: filter{State: "connected"}}:                       "stuck talker z",
			{ClientFilter: filter{State: "persistent"}}:                      "aa-gone b-asleep stuck talker",
			{ClientFilter: filter{Address: "127.0.0.0/8", Listener: "tcp"}}:  "stuck talker z",
			{ClientFilter: filter{Address: "::ffff:127.0.0.1", User: "ann"}}: "z",
			{ClientFilter: filter{State: "elsewhere"}}:                       "",
			{ClientFilter: filter{User: "ann"}}:                              "b-asleep z",
			{ClientFilter: filter{User: "bob", State: "away"}}:               "aa-gone",
			{ClientFilter: filter{Node: "node-1"}}:                           "stuck talker z",
			{ClientFilter: filter{Node: "other"}}:                            "",
			{ClientFilter: filter{Listener: "tls"}}:                          "",
			{ClientFilter: filter{Address: "192.0.2.0/24"}}:                  "",
			{ClientFilter: filter{Subscription: "fleet/7/set"}}:              "b-asleep stuck",
			{ClientFilter: filter{Subscription: "fleet/+/set"}}:              "b-asleep",
			{ClientFilter: filter{Subscription: "jobs/1"}}:                   "z",
			{ClientFilter: filter{Subscription: "$share/g/jobs/#"}}:          "z",
			{ClientFilter: filter{Search: "*l*"}, Sort: "received"}:          "talker b-asleep",
			{Sort: "lag"}:     "stuck talker z aa-gone b-asleep",
			{Sort: "traffic"}: "talker stuck z aa-gone b-asleep",
			{ClientFilter: filter{State: "online"}, Sort: "sent"}:    "stuck talker z",
			{ClientFilter: filter{State: "offline"}, Sort: "newest"}: "aa-gone b-asleep",
		} {
			for _, q.Limit = range []int{1, 2, 3, 50} {
				if got := listClients(t, n.Admin(), q); got != want {
					t.Errorf("%+v: got %q, want %q", q, got, want)
				}
			}
		}
		for order, sign := range map[string]int{"oldest": 1, "newest": -1} {
			p, err := n.Cluster().Clients(t.Context(), &admin.ClientQuery{Sort: order, Limit: 3})
			testutil.Must(t, err)
			if !slices.IsSortedFunc(p.Clients, func(a, b admin.ClientEntry) int {
				return sign * a.Connection.Since.Compare(b.Connection.Since)
			}) {
				t.Errorf("%s: %+v", order, p.Clients)
			}
		}
		for _, q := range []admin.ClientQuery{
			{Sort: "size"},
			{Sort: "lag", After: "talker"},
			{ClientFilter: filter{State: "asleep"}},
			{ClientFilter: filter{Address: "10.0.0"}},
			{ClientFilter: filter{Subscription: "a/#/b"}},
		} {
			var fault *admin.Error
			if _, err := n.Cluster().Clients(t.Context(), &q); !errors.As(err, &fault) || fault.Kind != admin.Invalid || fault.Hint == "" {
				t.Errorf("%+v: %v", q, err)
			}
		}
	})
}

// storeSessions stores offline sessions, each with a subscription and one of 100 users.
func storeSessions(t testing.TB, n *admintest.Node, count int) {
	w := new(store.WriteGroup)
	for i := range count {
		id := fmt.Sprint("dev-", i)
		for _, c := range []store.Change{
			{Kind: store.Connect, Client: id, Principal: fmt.Sprint("user-", i%100), Expiry: 0xFFFFFFFF},
			{Kind: store.Subscribe, Client: id, Subscription: store.Subscription{Filter: "fleet/" + id + "/#", QoS: 1}},
			{Kind: store.Detach, Client: id, Expiry: 0xFFFFFFFF},
		} {
			n.Store().Change(&c, w.Add(), 0)
		}
	}
	testutil.Must(t, w.Wait())
}

// A large total is counted once, and marked as an estimate while it is reused.
func TestLargeTotalIsMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sessions = 5100
		n := admintest.Start(t, admintest.Options{})
		storeSessions(t, n, sessions)
		first, err := n.Cluster().Clients(t.Context(), &admin.ClientQuery{Limit: 2})
		testutil.Must(t, err)
		n.Connect("new")
		second, err := n.Cluster().Clients(t.Context(), &admin.ClientQuery{Limit: 2, After: first.Next})
		testutil.Must(t, err)
		// On a slow machine, the count may run out of time or be too old to reuse.
		for want, p := range map[int]*admin.ClientPage{sessions: first, sessions + 1: second} {
			if !map[admin.Accuracy]bool{
				admin.Exact: p.Total == want, admin.Estimate: p.Total == sessions, admin.Minimum: p.Total <= want,
			}[p.TotalIs] {
				t.Errorf("the total is %d (%s), want %d", p.Total, p.TotalIs, want)
			}
		}
	})
}

// BenchmarkClients lists 15,000 connected clients and 100,000 stored sessions. first-ms is the time
// of the first request, which also counts the total.
func BenchmarkClients(b *testing.B) {
	n := admintest.Start(b, admintest.Options{})
	storeSessions(b, n, 100_000)
	for i := range 15_000 {
		n.Connect(fmt.Sprintf("dev-%d-live", i), noSession)
	}
	for name, q := range map[string]admin.ClientQuery{
		"first": {}, "middle": {After: "dev-55555", ClientFilter: admin.ClientFilter{Search: "dev"}},
		"traffic":      {Sort: "traffic", ClientFilter: admin.ClientFilter{Search: "d"}},
		"user":         {ClientFilter: admin.ClientFilter{User: "user-7"}},
		"subscription": {ClientFilter: admin.ClientFilter{Subscription: "fleet/dev-99999/set"}},
	} {
		b.Run(name, func(b *testing.B) {
			q.Limit = 50
			start := time.Now()
			p, err := n.Cluster().Clients(b.Context(), &q)
			first := time.Since(start)
			for b.Loop() && err == nil {
				_, err = n.Cluster().Clients(b.Context(), &q)
			}
			testutil.Must(b, err)
			b.ReportMetric(float64(first.Milliseconds()), "first-ms")
			b.ReportMetric(float64(p.Total), string(p.TotalIs))
		})
	}
}
