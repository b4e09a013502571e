package admin_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// noSession makes a client's session end with its connection.
func noSession(p *mqtt.Connect) { p.SessionExpiry = 0 }

// The list contains every connected and every offline client exactly once, in the same order for
// any page size.
func TestClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		var want []string
		for i := range 30 {
			id := fmt.Sprintf("dev-%d", i)
			want = append(want, id+" online")
			switch i % 3 {
			case 0:
				n.Connect(id)
			case 1:
				n.Connect(id, noSession)
			case 2:
				n.Connect(id).MustSend(&mqtt.Disconnect{})
				n.AwaitEnd(id)
				want[i] = id + " away"
			}
		}
		n.Connect("gate")
		slices.Sort(want)
		for _, limit := range []int{1, 7, 1000} {
			var got []string
			for after := ""; ; {
				query := &admin.ClientQuery{ClientFilter: admin.ClientFilter{Search: "dev-"}, After: after, Limit: limit}
				p, err := n.Cluster().Clients(t.Context(), query)
				if err != nil || len(p.Clients) > limit {
					t.Fatalf("%d clients on a page of %d, %v", len(p.Clients), limit, err)
				}
				for _, c := range p.Clients {
					got = append(got, c.ID+" "+string(c.State))
					if (c.Connection != nil) != (c.State == admin.Online) {
						t.Errorf("%+v", c)
					}
				}
				after = p.Next
				if after == "" {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("pages of %d: %q", limit, got)
			}
		}
		for search, count := range map[string]int{"dev-2": 11, "dev-2*": 11, "*v-2*": 11, "*ate": 1, "nobody": 0, "": 31} {
			q := &admin.ClientQuery{ClientFilter: admin.ClientFilter{Search: search}, Limit: 100}
			if p, err := n.Cluster().Clients(t.Context(), q); err != nil || len(p.Clients) != count {
				t.Errorf("%q finds %d clients, want %d; %v", search, len(p.Clients), count, err)
			}
		}
	})
}

// Top ranks clients by the requested sort key.
func TestTop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		for i := range 5 {
			c := n.Connect(fmt.Sprintf("dev-%d", i))
			for range i {
				c.Publish("a", "x", 1)
			}
		}
		top, _, err := n.Cluster().Top(t.Context(), admin.AllNodes, admin.ByReceived, 3)
		testutil.Must(t, err)
		if len(top) != 3 || top[0].ID != "dev-4" || top[1].ID != "dev-3" || top[2].ID != "dev-2" || top[0].Received <= top[1].Received {
			t.Errorf("by messages received: %+v", top)
		}
		if top, _, err := n.Cluster().Top(t.Context(), admin.AllNodes, admin.ByLag, 3); err != nil || len(top) != 0 {
			t.Errorf("no client lags, but got %+v", top)
		}
	})
}
