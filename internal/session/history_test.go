package session

import (
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// subscribeFrom subscribes with the property that asks for what is in the log.
func (cl *client) subscribeFrom(when, filter string, qos byte) mqtt.Suback {
	cl.t.Helper()
	cl.packet(&mqtt.Subscribe{PacketID: 77, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: qos}}, User: []mqtt.UserProperty{{Key: []byte(historyProperty), Value: []byte(when)}}})
	ack := mqtt.Suback{Type: mqtt.SUBACK}
	cl.next(mqtt.SUBACK, &ack)
	return ack
}

// payloads are those of the next n messages, which it acknowledges.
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

// A subscription gets what was published since the time that it names, in order and once, then what is published now; a session that is kept and one that is not do.
func TestSubscribeFromTime(t *testing.T) {
	all := []string{"three hours ago", "two hours ago", "an hour ago"}
	for when, want := range map[string][]string{"beginning": all, "100h": all, "150m": all[1:], "90m": all[2:], "30m": nil, "2030-01-01T00:30:00Z": all[1:]} {
		t.Run(when, func(t *testing.T) {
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
				sub.subscribeFrom(when, "a/#", 1) // it is there: it goes on
				pub.send("a/b", "now", 0)
				if got := sub.payloads(1); got[0] != "now" {
					t.Errorf("got %q, want what is published now", got)
				}
				sub.gone()
			}
		})
	}
}

// Who may not read a topic now gets nothing of it from the log either.
func TestSubscribeFromTimeObeysPermissions(t *testing.T) {
	b := newBroker(t, ruled(rulesOf(t, "user all", "topic #", "user some", "topic read a/mine")))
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
}

// What cannot be had is refused, and the answer says what to change.
func TestSubscribeFromTimeRefused(t *testing.T) {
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
}
