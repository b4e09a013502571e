package session

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// subscribeFrom subscribes with the user property that requests past messages.
func (cl *client) subscribeFrom(when, filter string, qos byte) mqtt.Suback {
	cl.t.Helper()
	cl.packet(&mqtt.Subscribe{
		PacketID: 77, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: qos}},
		User: []mqtt.UserProperty{{Key: []byte(historyProperty), Value: []byte(when)}},
	})
	ack := mqtt.Suback{Type: mqtt.SUBACK}
	cl.next(mqtt.SUBACK, &ack)
	return ack
}

// payloads acknowledges the next n messages and returns their payloads.
func (cl *client) payloads(n int) (all []string) {
	cl.t.Helper()
	for range n {
		var p mqtt.Publish
		cl.next(mqtt.PUBLISH, &p)
		cl.packet(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID})
		all = append(all, string(p.Payload))
	}
	return all
}

// A subscription receives the messages since the requested time once and in order, followed by live
// messages. This works for both persistent and clean sessions.
func TestSubscribeFromTime(t *testing.T) {
	all := []string{"three hours ago", "two hours ago", "an hour ago"}
	for when, want := range map[string][]string{
		"beginning": all, "100h": all, "150m": all[1:], "90m": all[2:], "30m": nil, "2030-01-01T00:30:00Z": all[1:],
	} {
		testutil.Simulate(t, when, func(t *testing.T) {
			b := newBroker(t)
			pub, _ := b.connect(mqtt.V5, "pub")
			for _, text := range all {
				pub.send("a/b", text, 1)
				pub.send("other", text, 1)
				b.clock.move(time.Hour)
			}
			for _, change := range []func(*mqtt.Connect){keep, func(*mqtt.Connect) {}} {
				sub, _ := b.connect(mqtt.V5, "sub", change, func(p *mqtt.Connect) { p.RequestProblem = true })
				if ack := sub.subscribeFrom(when, "a/#", 1); ack.Codes[0] != mqtt.GrantedQoS1 || len(ack.User) != 1 {
					t.Fatalf("%+v", ack)
				}
				if got := sub.payloads(len(want)); !slices.Equal(got, want) {
					t.Errorf("got %q, want %q", got, want)
				}
				sub.subscribeFrom(when, "a/#", 1) // an existing subscription keeps its position
				pub.send("a/b", "now", 0)
				if got := sub.payloads(1); got[0] != "now" {
					t.Errorf("got %q, want the live message", got)
				}
				sub.gone()
			}
		})
	}
}

// interruptedSearch is a store that calls a function before At returns.
type interruptedSearch struct {
	store.Store
	meanwhile func()
}

// At implements store.Store.
func (s interruptedSearch) At(q store.Queue, _ int64) (int64, error) {
	defer s.meanwhile()
	return s.Next(q), nil
}

// There is no gap between past and live messages, even in a queue without past messages.
func TestSubscribeFromTimeDuringPublish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		var pub *client
		publish := sync.OnceFunc(func() {
			pub.send("a/b", "meanwhile", 1)
			pub.send("other", "acknowledged after the first one was routed", 1)
		})
		b := newBroker(t, func(b *broker) {
			b.wrap = func(s store.Store) store.Store { return interruptedSearch{s, publish} }
		})
		pub, _ = b.connect(mqtt.V5, "pub")
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribeFrom("1s", "a/#", 1)
		pub.send("a/b", "live", 1)
		if got := sub.payloads(1); got[0] != "meanwhile" {
			t.Errorf("got %q, want the message that was published during SUBSCRIBE", got)
		}
	})
}

// Past messages are subject to the client's current permissions.
func TestSubscribeFromTimeObeysPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t, "user all", "topic #", "user some", "topic read a/mine", "topic read $replay/#")))
		pub, _ := b.connect(mqtt.V5, "pub", as("all"))
		for _, name := range []string{"a/other", "a/mine", "a/other"} {
			pub.send(name, name, 1)
		}
		sub, _ := b.connect(mqtt.V5, "sub", as("some"))
		sub.subscribeFrom("beginning", "#", 1)
		if got := sub.payloads(1); got[0] != "a/mine" {
			t.Errorf("got %q", got)
		}
		sub.nothing()
	})
}

// An invalid request for past messages is refused with a reason string that explains the
// requirements.
func TestSubscribeFromTimeRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", func(p *mqtt.Connect) { p.RequestProblem = true })
		for _, c := range []struct {
			when, filter string
			qos          byte
		}{{"yesterday", "a", 1}, {"-1h", "a", 1}, {"", "a", 1}, {"1h", "a", 0}, {"1h", "$share/g/a", 1}} {
			if ack := sub.subscribeFrom(c.when, c.filter, c.qos); ack.Codes[0] != mqtt.ImplementationSpecific || ack.Reason != badHistory {
				t.Errorf("%+v: %+v", c, ack)
			}
		}
		sub.subscribe("a", 1)
	})
}
