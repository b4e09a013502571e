package admin_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/acl"
	"github.com/rocketmqtt/rocketmqtt/internal/base/health"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin/admintest"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/metrics"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/server"
	"github.com/rocketmqtt/rocketmqtt/internal/session"
	"github.com/rocketmqtt/rocketmqtt/internal/store/local"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Disconnects and refusals are recorded with their reasons, and repeats are merged into one event.
func TestEvents(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rules, err := acl.Parse("acl", []byte("topic read #\n"))
		if err != nil {
			t.Fatal(err)
		}
		n := admintest.Start(t, admintest.Options{Session: func(o *session.Options) { o.Rules = rules }})
		c := n.Connect("dev-1")
		for range 3 {
			c.MustSend(&mqtt.Publish{PacketID: 7, QoS: 1, Topic: []byte("a/b"), Payload: []byte("x")})
			mqtttest.Await[mqtt.Ack](c)
		}
		// a protocol violation, so the server disconnects the client
		c.MustSend(&mqtt.Publish{Topic: []byte("a/+")})
		mqtttest.Await[mqtt.Disconnect](c)
		n.AwaitEnd("dev-1")
		n.Connect("dev-2").MustSend(&mqtt.Disconnect{})

		var p admin.EventPage
		testutil.Eventually(t, "both clients have disconnected", func() bool {
			p = admintest.Events(t, n.Admin(), admin.EventQuery{Limit: 10})
			return len(p.Events) == 3 && p.Events[1].By != ""
		})
		left, closed, refused := p.Events[0], p.Events[1], p.Events[2]
		if left.Client != "dev-2" || left.What != "disconnected" || left.By != "client" {
			t.Errorf("disconnect by the client: %+v", left)
		}
		if closed.Client != "dev-1" || closed.What != "disconnected" || closed.By != "server" || closed.Reason == "" || closed.Code == "" {
			t.Errorf("disconnect by the server: %+v", closed)
		}
		if refused.What != "publish refused" || refused.Count != 3 || !strings.Contains(refused.About, "topic=a/b") {
			t.Errorf("refused publish: %+v", refused)
		}
		for want, q := range map[int]admin.EventQuery{
			2: {Client: "dev-1", Limit: 9}, 1: {What: "refused", Limit: 9}, 0: {Client: "dev-3", Limit: 9},
		} {
			if got := admintest.Events(t, n.Admin(), q); len(got.Events) != want {
				t.Errorf("%+v finds %+v", q, got)
			}
		}
		first := admintest.Events(t, n.Admin(), admin.EventQuery{Limit: 2})
		if rest := admintest.Events(t, n.Admin(), admin.EventQuery{Limit: 2, Before: first.Next}); len(first.Events) != 2 ||
			len(rest.Events) != 1 || rest.Next != 0 {
			t.Errorf("pages: %+v, then %+v", first, rest)
		}
	})
}

// The number of events is bounded, and a flood of refusals does not evict a disconnect.
func TestEventsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		n.History().OnEvent(&session.Event{Kind: session.Disconnected, Client: "important"})
		for i := range 20_000 {
			n.History().OnReport(&session.Report{
				What: "client refused", Client: fmt.Sprint(i), Error: &mqtt.Error{Reason: strings.Repeat("é", 1000)},
			})
		}
		count, before := 0, int64(0)
		for {
			p := admintest.Events(t, n.Admin(), admin.EventQuery{Limit: 1000, Before: before})
			count += len(p.Events)
			before = p.Next
			if before == 0 {
				if last := p.Events[len(p.Events)-1]; last.Client != "important" {
					t.Errorf("the oldest event is %+v", last)
				}
				break
			}
		}
		if count != 5001 {
			t.Errorf("%d events", count)
		}
	})
}

// A watch shows new messages, including QoS 0 ones, and finds earlier messages in the log.
func TestMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		c.Publish("a/1", "old", 1)
		c.Publish("b", "other", 1)
		if w, err := n.Admin().Messages("a/#"); err != nil || len(w.Messages) != 1 || *w.Messages[0].Payload != "old" {
			t.Fatalf("earlier messages: %+v, %v", w, err)
		}
		c.MustSend(&mqtt.Publish{Topic: []byte("a/2"), Payload: []byte("zero")})
		c.Publish("a/3", strings.Repeat("x", 10_000), 1)
		w, err := n.Admin().Messages("a/#")
		if err != nil || len(w.Messages) != 3 || w.Count != 2 || *w.Messages[1].Payload != "zero" ||
			len(*w.Messages[0].Payload) != 4096 || w.Messages[0].Size != 10_000 {
			t.Errorf("%+v, %v", w, err)
		}
		// Viewing many topics in a row ends the oldest watch instead of failing.
		for i := range 40 {
			time.Sleep(time.Millisecond) // or all watches would be equally old
			if _, err := n.Admin().Messages(fmt.Sprint(i)); err != nil {
				t.Fatal(err)
			}
		}
		w, err = n.Admin().Messages("a/#")
		if err != nil || w.Count != 0 {
			t.Errorf("the watch was not restarted: %+v, %v", w, err)
		}
	})
}

// A watch that starts while messages are arriving shows each of them once, either from the log or
// from live delivery.
func TestWatchStartsDuringTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		n := admintest.Start(t, admintest.Options{})
		c := n.Connect("dev-1")
		const messages = 50
		for round := range 8 {
			name := fmt.Sprint("a/", round)
			var want []string
			for i := range messages {
				want = append(want, fmt.Sprint(messages-1-i))
				c.MustSend(&mqtt.Publish{PacketID: uint16(i + 1), QoS: 1, Topic: []byte(name), Payload: fmt.Append(nil, i)})
			}
			mqtttest.Await[mqtt.Ack](c)
			if _, err := n.Admin().Messages(name); err != nil {
				t.Fatal(err)
			}
			for range messages - 1 {
				mqtttest.Await[mqtt.Ack](c)
			}
			c.Publish("other", "", 1) // ensures that all earlier batches have been delivered
			w, err := n.Admin().Messages(name)
			var got []string
			for _, m := range w.Messages {
				got = append(got, *m.Payload)
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("%s: %v, %v", name, got, err)
			}
		}
	})
}

// The overview reports rates, and problems with their remedies.
func TestOverview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := metrics.Sources{Store: &local.Stats{}, Sessions: &session.Stats{}, Server: server.Stats{Limit: 10, Open: 1}}
		var problems []admin.Problem
		n := admintest.Start(t, admintest.Options{Admin: func(o *admin.Options) {
			o.Snapshot = func() *metrics.Snapshot { return s.Snapshot() } //nolint:gocritic // a method value would copy s
			o.Problems.AddSource(health.RocketMQ, func() []admin.Problem { return problems })
		}})
		n.History().Record(s.Snapshot(), time.Now().Add(-10*time.Second))
		s.Sessions.In.Messages[1].Store(1000)
		s.Clients.Connected = 7
		if o := n.Overview(); o.Health != admin.HealthOK || len(o.Problems) != 0 || o.Clients != 7 ||
			o.Rates.Received < 50 || o.Rates.Received > 100 {
			t.Errorf("%+v", o)
		}
		problems = []admin.Problem{{Name: "BrokerDown", Text: "a broker is unavailable", Hint: "start it"}}
		if o := n.Overview(); o.Health != admin.HealthWarning || len(o.Problems) != 1 || o.Problems[0].Hint != "start it" {
			t.Errorf("%+v", o)
		}
		n.History().Record(s.Snapshot(), time.Now())
		if day, err := n.Cluster().Series(t.Context(), admin.ThisNode, true); err != nil || len(day.Times) != 0 {
			t.Errorf("day series: %+v", day)
		}
		hour, err := n.Cluster().Series(t.Context(), admin.ThisNode, false)
		if err != nil || len(hour.Times) != 1 || hour.Values["clients"][0] != 7 || hour.Values["received"][0] < 50 {
			t.Errorf("hour series: %+v", hour)
		}
	})
}

// Shared subscription groups list their members, with or without a persistent session.
func TestGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := admintest.Start(t, admintest.Options{})
		n.Connect("dev-1").TrySubscribe(1, "$share/g/a")
		n.Connect("dev-2", noSession).TrySubscribe(1, "$share/g/a", "$share/h/a")
		all, _, err := n.Cluster().Groups(t.Context(), admin.AllNodes)
		if err != nil || len(all) != 2 || all[0].Name != "$share/g/a" || all[0].Count != 2 || all[1].Count != 1 {
			t.Errorf("%+v, %v", all, err)
		}
	})
}
