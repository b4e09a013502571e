package session

import (
	"fmt"
	"io"
	"net/netip"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/ban"
	"github.com/rocketmqtt/rocketmqtt/internal/base/memory"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (b *broker) attach(o ConsumerOptions) *Consumer {
	b.t.Helper()
	o.Name, o.Window, o.Expiry = "up", 10, 60
	c, err := b.m.Attach(b.t.Context(), o)
	testutil.Must(b.t, err)
	b.t.Cleanup(func() { c.Close(io.EOF) })
	testutil.Settle(b.t)
	return c
}

func TestConsumerHasNoRestrictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t)), authorizedBy(&fakeAuthorizer{denied: []string{"t"}}), func(b *broker) {
			b.checkDeliveries, b.limits.Subscriptions, b.limits.PublishRate = true, 1, 1
			b.event = func(e *Event) {
				if e.Client != "device" {
					t.Errorf("got an event for %s", e.Client)
				}
			}
		})
		bans, err := ban.Open(filepath.Join(t.TempDir(), "bans"), time.Now)
		testutil.Must(t, err)
		defer bans.Close()
		_, err = bans.Add(ban.Key{Kind: ban.User, Value: store.ConsumerPrincipal}, "", "", 0)
		testutil.Must(t, err)
		b.m.opts.Bans, b.m.policies.of("").bans = bans, bans

		device, _ := b.connect(mqtt.V5, "device", as("all"))
		device.subscribe("in", 0)
		filters := map[string]byte{}
		for i := range 2 * fewSubscriptions {
			filters[fmt.Sprint("t/", i)] = 1
		}
		b.pressure.Set(memory.Refuse)
		c := b.attach(ConsumerOptions{Filters: filters})
		b.pressure.Set(memory.Normal)

		// None of the periodic checks and reloads may restrict it later.
		b.m.SetRules(rulesOf(t))
		b.m.reauthorizeDue(true)
		b.m.DisconnectBanned()

		device.send("t/0", "out", 1)
		if got := c.Take(nil); len(got) != 1 || len(c.Filters()) != len(filters) {
			t.Errorf("got %d messages with %d filters", len(got), len(c.Filters()))
		}
		for range 5 {
			c.Submit(&mqtt.Publish{Topic: []byte("in"), Payload: []byte("x")})
			device.wantPublish("in", "x", 0)
		}
	})
}

// The address and the listener that a consumer reports give a network client no privileges.
func TestOnlyAttachLiftsRestrictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		b.attach(ConsumerOptions{})
		c := b.m.Accept(nil, Peer{Addr: netip.MustParseAddrPort("127.0.0.1:0"), Listener: store.ConsumerPrincipal})
		if c.policy != b.m.policies.of("") || c.consumer() != nil {
			t.Error("the client does not have the default policy")
		}
	})
}

// markingLookups shows which records went through AddPublishers, which does nothing in the embedded
// store.
type markingLookups struct{ store.Store }

func (markingLookups) AddPublishers(recs []store.Record) error {
	for i := range recs {
		recs[i].Publisher.Client = "looked up"
	}
	return nil
}

func TestConsumerGetsOnlyWhatItWants(t *testing.T) {
	for _, o := range []ConsumerOptions{{WantsStoredAt: true}, {WantsMissed: true}, {WantsRetainedPublishers: true}} {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t, meta, func(b *broker) {
				b.wrap = func(s store.Store) store.Store { return markingLookups{s} }
			})
			device, _ := b.connect(mqtt.V5, "device")
			device.publish("t", "x", 1, 1, retain)
			device.wantAck(mqtt.PUBACK, 1, mqtt.Success)

			o.Filters, o.Replay = map[string]byte{"t": 1}, true
			c := b.attach(o)
			b.m.missedRetainedOf(c.id)("lost")
			got, missed := c.Take(nil), c.TakeMissed()
			if len(got) != 1 {
				t.Fatalf("got %d messages", len(got))
			}

			hasTime, hasPublisher := got[0].StoredAt != 0, got[0].Publisher.Client == "looked up"
			if hasTime != o.WantsStoredAt || missed["lost"] != o.WantsMissed || hasPublisher != o.WantsRetainedPublishers {
				t.Errorf("with %+v, got %+v and missed %v", o, got[0], missed)
			}
		})
	}
}
