package admin_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/store/carrier"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func goOffline(t *testing.T, n *admintest.Node, c *mqtttest.Client, id string) {
	t.Helper()
	c.MustSend(&mqtt.Disconnect{})
	n.AwaitEnd(id)
	testutil.Eventually(t, "the session is detached", func() bool {
		s, err := n.Store().Load(id)
		return err == nil && !s.Connected
	})
}

// The backlog lists exactly the messages that the client then receives, in the same order.
func TestBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c, sender := n.Connect("dev"), n.Connect("sender")
		sender.Publish("a/1", "before the subscription", 1)
		c.TrySubscribe(2, "a/#", "a/+")
		c.TrySubscribe(0, "live")
		sender.Publish("a/1", "acknowledged", 1)
		c.Receive()
		sender.Publish("a/1", "unacknowledged", 1)
		mqtttest.Await[mqtt.Publish](c)
		var fault *admin.Error
		if _, err := n.Admin().Backlog("dev", 9); !errors.As(err, &fault) || fault.Kind != admin.Conflict {
			t.Errorf("while connected: %v", err)
		}
		goOffline(t, n, c, "dev")
		sender.Publish("a/2", "one", 1)
		sender.Publish("a/2", "QoS 0", 0)
		sender.PublishRetained("a/2", "retained at QoS 0", 0)
		sender.Publish("live", "QoS 0 subscription", 1)
		sender.Publish("b", "another topic", 1)
		n.Store().Append(&store.Message{Topic: "a/2", Payload: []byte("expired"), QoS: 1, Expires: 1}, nil, 0)
		sender.Publish("a/3/x", "two", 2)

		want := []string{"unacknowledged", "one", "two"}
		for _, limit := range []int{0, 2, 9} {
			b, err := n.Admin().Backlog("dev", limit)
			testutil.Must(t, err)
			var got []string
			for _, m := range b.Messages {
				got = append(got, *m.Payload)
			}
			if b.Count != 3 || b.Unacknowledged != 1 || b.Bytes != 20 || !b.Exact || !slices.Equal(got, want[:min(limit, 3)]) {
				t.Errorf("limit %d: %q, %+v", limit, got, b)
			}
		}
		c = n.Connect("dev")
		for _, payload := range want {
			if p := c.Receive(); string(p.Payload) != payload {
				t.Errorf("received %q, want %q", p.Payload, payload)
			}
		}
		if _, err := n.Admin().Backlog("nobody", 9); !errors.As(err, &fault) || fault.Kind != admin.NotFound {
			t.Errorf("unknown client: %v", err)
		}
	})
}

// An imported backlog is shown under its real topics, and not as a subscription.
func TestImportedBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, w := admintest.Start(t, admintest.Options{}), new(store.WriteGroup)
		b := store.Imported{Topic: carrier.Topic("run", 1), From: n.Store().Next(0)}
		for _, name := range []string{"a/1", "a/2"} {
			m := carrier.Wrap(b.Topic, carrier.Delivery{QoS: 1}, &store.Message{Topic: name, Payload: []byte("old")})
			n.Store().Append(m, w.Add(), 0)
		}
		testutil.Must(t, w.Wait())
		sender := n.Connect("sender")
		sender.Publish("a/0", "before the subscription", 1)
		testutil.Eventually(t, "the message has been delivered", func() bool { return n.Admin().Topic("a/0") != nil })
		b.To = n.Store().Next(0)
		for _, c := range []store.Change{
			{Kind: store.Connect, Principal: store.AnyUser, Expiry: 3600},
			{Kind: store.Subscribe, Subscription: b.Subscription()},
			{Kind: store.Subscribe, Subscription: store.Subscription{Filter: "a/#", QoS: 1, Start: []store.Position{{Offset: b.To}}}},
			{Kind: store.Detach, Expiry: 3600},
		} {
			c.Client = "dev"
			n.Store().Change(&c, w.Add(), 0)
		}
		testutil.Must(t, w.Wait())
		sender.Publish("a/3", "new", 1)
		found, err := n.Admin().Backlog("dev", 9)
		testutil.Must(t, err)
		var got []string
		for _, m := range found.Messages {
			got = append(got, m.Topic+" "+*m.Payload)
		}
		if found.Count != 3 || !found.Exact || !slices.Equal(got, []string{"a/1 old", "a/2 old", "a/3 new"}) {
			t.Errorf("%q, %+v", got, found)
		}
		if c, err := n.Cluster().Client(t.Context(), "dev"); err != nil || c.User != "" || len(c.Filters) != 1 {
			t.Errorf("a carrier or a placeholder is visible: %+v, %v", c, err)
		}
	})
}

// A backlog beyond the bound is reported as a minimum.
func TestBacklogBound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev")
		c.TrySubscribe(1, "a", "$share/g/b")
		goOffline(t, n, c, "dev")
		w := new(store.WriteGroup)
		for _, step := range []struct {
			messages int
			exact    bool
		}{{10_000, true}, {1, false}} {
			for range step.messages {
				n.Store().Append(&store.Message{Topic: "a", Payload: []byte("x"), QoS: 1}, w.Add(), 0)
			}
			testutil.Must(t, w.Wait())
			testutil.Eventually(t, "the count ends in time", func() bool {
				b, err := n.Admin().Backlog("dev", 5)
				return err == nil && b.Count == b.Bound && b.Exact == step.exact && len(b.Messages) == 5 && len(b.Notes) == 1
			})
		}
	})
}

// The order holds across pages, and clients without a backlog follow by ID.
func TestClientsByBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		for _, id := range []string{"a", "b", "c", "cc", "d"} {
			c := n.Connect(id)
			c.TrySubscribe(1, id)
			goOffline(t, n, c, id)
		}
		sender := n.Connect("sender")
		for _, name := range []string{"d", "d", "d", "a", "c", "c"} {
			sender.Publish(name, "m", 1)
		}
		var got []string
		for q := (admin.ClientQuery{Sort: admin.ByBacklog, Limit: 2}); ; {
			page, err := n.Cluster().Clients(t.Context(), &q)
			testutil.Must(t, err)
			for _, c := range page.Clients {
				got = append(got, fmt.Sprint(c.ID, "=", c.Backlog.Messages))
			}
			q.After = page.Next
			if q.After == "" {
				break
			}
		}
		if want := []string{"d=3", "c=2", "a=1", "b=0", "cc=0", "sender=0"}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
