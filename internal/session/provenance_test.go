package session

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
)

func showingToAnn(b *broker) { b.showPublishersTo = []string{"ann"} }

func loggedInAs(user string) func(*mqtt.Connect) {
	return func(p *mqtt.Connect) { p.HasUsername, p.Username = true, []byte(user) }
}

func forging(p *mqtt.Publish) {
	for _, key := range []string{"a", "rocketmqtt-client", "RocketMQTT-User", "rocketmqtt-user-base64", "rocketmqtt-time", "z"} {
		p.User = append(p.User, mqtt.UserProperty{Key: []byte(key), Value: []byte("x")})
	}
}

func (cl *client) askForPublishers(filter string) *mqtt.Suback {
	cl.t.Helper()
	cl.packet(&mqtt.Subscribe{
		PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte(filter), QoS: 1}},
		User: []mqtt.UserProperty{{Key: []byte(publisherProperty), Value: []byte("1")}},
	})
	ack := &mqtt.Suback{Type: mqtt.SUBACK}
	cl.next(mqtt.SUBACK, ack)
	return ack
}

func (cl *client) wantUserProperties(topic string, qos byte, want string) {
	cl.t.Helper()
	if got := fmt.Sprintf("%s", cl.wantPublish(topic, "m", qos).User); got != want {
		cl.t.Fatalf("got the user properties %s, want %s", got, want)
	}
}

const (
	fromPump          = "[{rocketmqtt-client pump} {rocketmqtt-user bob} {rocketmqtt-time 2030-01-01T00:00:00.000Z} {a x} {z x}]"
	withoutProvenance = "[{a x} {z x}]"
)

func TestPublisherOfLiveMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, showingToAnn)
		ann, _ := b.connect(mqtt.V5, "ann", loggedInAs("ann"))
		if ack := ann.askForPublishers("own"); fmt.Sprintf("%s", ack.User) != "[{rocketmqtt-publisher 1}]" {
			t.Fatalf("SUBACK %+v", ack)
		}
		ann.askForPublishers("$share/g/shared")
		ann.subscribe("plain", 1)
		eve, _ := b.connect(mqtt.V5, "eve\n")
		if ack := eve.askForPublishers("own"); ack.Codes[0] != mqtt.NotAuthorized || len(ack.User) > 0 {
			t.Fatalf("SUBACK %+v", ack)
		}
		eve.subscribe("plain", 1)
		pump, _ := b.connect(mqtt.V5, "pump", loggedInAs("bob"))
		for qos := range byte(2) {
			for name, want := range map[string]string{"own": fromPump, "shared": fromPump, "plain": withoutProvenance} {
				pump.publish(name, "m", qos, uint16(len(name)), forging)
				ann.wantUserProperties(name, qos, want)
			}
			if p := eve.wantPublish("plain", "m", qos); len(p.User) != 6 { // [MQTT-3.3.2-17]
				t.Errorf("another client got %s", p.User)
			}
		}
		eve.publish("own", "m", 0, 0, forging)
		ann.wantUserProperties("own", 0, "[{rocketmqtt-client-base64 ZXZlCg==} {rocketmqtt-time 2030-01-01T00:00:00.000Z} {a x} {z x}]")
	})
}

// The request lasts as long as the subscription, and the permission as long as the setting.
func TestPublisherOfResentRetainedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, meta, showingToAnn)
		pump, _ := b.connect(mqtt.V5, "pump", loggedInAs("bob"))
		pump.publish("t", "m", 1, 1, retain, forging)
		pump.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		b.clock.move(time.Minute)
		ann, _ := b.connect(mqtt.V5, "ann", loggedInAs("ann"), keep)
		ann.askForPublishers("t")
		ann.wantUserProperties("t", 1, fromPump)
		for _, want := range []string{fromPump, withoutProvenance} {
			b.restart()
			ann, _ = b.connect(mqtt.V5, "ann", loggedInAs("ann"), keep)
			ann.wantUserProperties("t", 1, want)
			b.showPublishersTo = nil
		}
	})
}

// The added properties count toward the Maximum Packet Size [MQTT-3.1.2-24].
func TestPublisherCountsTowardPacketSize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, showingToAnn)
		ann, _ := b.connect(mqtt.V5, "ann", loggedInAs("ann"), func(p *mqtt.Connect) { p.MaximumPacketSize = 80 })
		ann.askForPublishers("own")
		ann.subscribe("plain", 0)
		ann.publish("own", "m", 0, 0)
		ann.publish("plain", "m", 0, 0)
		ann.wantPublish("plain", "m", 0)
	})
}

func BenchmarkAddPublisher(b *testing.B) {
	e := &env{opts: Options{Now: time.Now, Clock: store.NewClock(time.Now, time.Now), ShowPublishersTo: []string{"*"}}}
	w := publishWriter{link: &link{env: e, version: mqtt.V5, clientMaxPacket: 1000}}
	rec := &store.Record{Position: noPosition, Publisher: store.NewPublisher("c", "bob"), Forward: mqtt.AppendUserProperty(nil, "a", "x")}
	d := &delivery{withPublisher: true}
	b.ReportAllocs()
	for b.Loop() {
		w.checkSize(rec, d)
	}
}

// A gateway without a battery has its clock set after startup, and the store's clock does not jump.
func TestRecordTimeFollowsTheSystemClock(t *testing.T) {
	now, wall, c, d := time.Unix(1000, 0), time.Unix(90_000, 0), &Consumer{Client: new(Client)}, new(Delivery)
	clock := store.NewClock(func() time.Time { return now }, func() time.Time { return wall })
	c.opts.WantsStoredAt, c.env = true, &env{opts: Options{Now: clock.Now, Clock: clock}}
	c.Fill(d, &store.Record{Order: store.Order{Time: now.Add(-time.Minute).UnixMilli()}})
	if want := wall.Add(-time.Minute).UnixMilli(); d.StoredAt != want {
		t.Errorf("the message was stored at %v, want %v", d.StoredAt, want)
	}
}
