package sessionlog

import (
	"reflect"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// Each node lists the clients of all nodes, including those without a stored session, and marks the
// ones that are connected to another node.
func TestClients(t *testing.T) {
	w := newWorld(t, 2)
	a, b := w.nodes[0], w.nodes[1]
	w.mustConnect(a, "dev-1")
	w.mustConnect(b, "dev-2")
	w.mustConnect(a, "dev-3")
	a.change(detach("dev-3", 1))
	a.c.Announce("dev-4", "p")
	w.mustConnect(a, "other")
	removed := a.change(store.Change{Kind: store.Remove, Client: "other"})
	w.settle()
	removed.mustSucceed(t)

	for _, c := range []struct {
		n    *node
		want []store.ClientInfo
	}{
		{
			a, []store.ClientInfo{
				{Client: "dev-1", Persistent: true},
				{Client: "dev-2", Persistent: true, ConnectedElsewhere: true},
				{Client: "dev-3", Persistent: true, ExpiresAt: 1 << 50},
				{Client: "dev-4"},
			},
		},
		{
			b, []store.ClientInfo{
				{Client: "dev-1", Persistent: true, ConnectedElsewhere: true},
				{Client: "dev-2", Persistent: true},
				{Client: "dev-3", Persistent: true, ExpiresAt: 1 << 50},
				{Client: "dev-4", ConnectedElsewhere: true},
			},
		},
	} {
		q := store.ClientQuery{Limit: 3}
		got, next, err := c.n.c.Clients(&q)
		if err != nil || len(got) != 3 || next != "dev-3" {
			t.Fatalf("first page %+v, next %q, %v", got, next, err)
		}
		q.After = next
		more, next, err := c.n.c.Clients(&q)
		if err != nil || next != "" {
			t.Fatalf("second page: next %q, %v", next, err)
		}
		got = append(got, more...)
		if len(got) != len(c.want) {
			t.Fatalf("got %+v, want %+v", got, c.want)
		}
		for i := range got {
			c.want[i].Principal = "p"
			if c.want[i].ConnectedElsewhere {
				c.want[i].Node = c.n.c.Nodes()[0].ID
			}
			if !reflect.DeepEqual(got[i], c.want[i]) {
				t.Errorf("got %+v, want %+v", got[i], c.want[i])
			}
		}
	}
	for q, want := range map[store.ClientQuery]int{
		{Prefix: "dev-2", Limit: 9}: 1, {Prefix: "e", Limit: 9}: 0,
		{Prefix: "dev", After: "a", Limit: 9}: 4,
	} {
		if got, _, err := a.c.Clients(&q); err != nil || len(got) != want {
			t.Errorf("%+v: %+v, %v", q, got, err)
		}
	}
	if nodes := a.c.Nodes(); len(nodes) != 1 || nodes[0].ID == 0 {
		t.Errorf("other nodes: %+v", nodes)
	}
}
