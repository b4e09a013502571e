package session

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

// $SYS values are sent to new subscriptions as retained messages, and again when they change. They
// are not stored.
func TestStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta)
		const up, version, clients = "$SYS/broker/uptime", "$SYS/broker/version", "$SYS/broker/clients/connected"
		b.m.SetStatus(map[string]string{up: "1 seconds", version: "v", clients: "0"})
		all, _ := b.connect(mqtt.V5, "all")
		all.subscribe("#", 1)
		old, _ := b.connect(mqtt.V311, "old")
		old.subscribe("$SYS/#", 2)
		one, _ := b.connect(mqtt.V5, "one")
		one.subscribe("$SYS/broker/+", 1)
		never, _ := b.connect(mqtt.V5, "never")
		never.subscribe("$SYS/#", 1, func(f *mqtt.SubscribeFilter) { f.RetainHandling = retainNever })

		old.wantRetained(clients, "0", 0)
		for _, c := range []*client{old, one} {
			c.wantRetained(up, "1 seconds", 0)
			c.wantRetained(version, "v", 0)
			c.nothing()
		}
		b.m.SetStatus(map[string]string{up: "11 seconds", version: "v", clients: "4"})
		for _, c := range []*client{old, never} {
			if p := c.wantPublish(clients, "4", 0); p.Retain {
				t.Error("a live value has RETAIN")
			}
		}
		for _, c := range []*client{old, one, never} {
			c.wantPublish(up, "11 seconds", 0)
			c.nothing()
		}
		all.nothing()
		if b.store.MayHaveRetained() {
			t.Error("a $SYS value was stored as a retained message")
		}
	})
}

func TestRepeatedSubscriptionGetsOnlyReadableStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const version = "$SYS/broker/version"
		b := newBroker(t, meta, ruled(rulesOf(t, "topic read "+version)))
		b.m.SetStatus(map[string]string{"$SYS/broker/uptime": "1 seconds", version: "v"})
		cl, _ := b.connect(mqtt.V5, "monitor")
		for range 2 {
			cl.subscribe("$SYS/#", 0)
			cl.wantRetained(version, "v", 0)
			cl.nothing()
		}
	})
}

// Retain Handling 1 applies to $SYS values as to other retained messages [MQTT-3.3.1-10].
func TestStatusOnlyForNewSubscription(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const version = "$SYS/broker/version"
		b := newBroker(t, meta)
		b.m.SetStatus(map[string]string{version: "v"})
		cl, _ := b.connect(mqtt.V5, "monitor")
		cl.subscribe(version, 0, handling(retainIfNew))
		cl.wantRetained(version, "v", 0)
		cl.subscribe(version, 0, handling(retainIfNew))
		cl.nothing()
	})
}

func TestStatusChangesRightAfterSuback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "$SYS/broker/uptime"
		changes := make(chan []store.Record, 1)
		b := newBroker(t, meta, func(b *broker) {
			b.onSend = func(kind mqtt.Type) {
				if kind == mqtt.SUBACK { // the second half of SetStatus waits for the client's lock
					changes <- b.m.sys.Set(map[string]string{name: "new"})
				}
			}
		})
		b.m.SetStatus(map[string]string{name: "old"})
		cl, _ := b.connect(mqtt.V5, "monitor")
		cl.subscribe(name, 0)
		b.m.opts.Router.Deliver(<-changes)
		cl.wantRetained(name, "old", 0)
		cl.wantPublish(name, "new", 0)
		cl.nothing()
	})
}
