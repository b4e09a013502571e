package session

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/drop"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A message of a group waits behind an unsent QoS 2 message, and then cannot be sent any more.
func TestGroupMessageThatCannotBeSent(t *testing.T) {
	revoke := func(b *broker) { b.m.SetRules(rulesOf(b.t, "user other", "topic t")) }
	for name, tt := range map[string]struct {
		change          func(*broker)
		acknowledged    bool // by the first member, although it was never sent
		want            []string
		expired, denied int64 // a QoS 2 delivery that has started cannot go to another member
	}{
		"revoked":                  {change: revoke, want: []string{"t"}, denied: 1},
		"revoked and acknowledged": {change: revoke, acknowledged: true, want: []string{"t"}, denied: 1},
		"expired":                  {change: func(b *broker) { b.clock.move(time.Hour) }, expired: 1},
	} {
		testutil.Simulate(t, name, func(t *testing.T) {
			s, stalling := withStalls(t)
			b := newBroker(t, stalling, ruled(rulesOf(t, "user first", "topic t", "user other", "topic t")))
			first, _ := b.connect(mqtt.V5, "first", as("first"), keep)
			first.subscribe("$share/g/t", 2)
			pub, _ := b.connect(mqtt.V5, "pub", as("other"))
			finish := s.keepSend2(1)
			pub.send("t", "older", 2)
			pub.send("t", "waits", 1, expiresInAMinute)
			other, _ := b.connect(mqtt.V5, "other", as("other"))
			other.subscribe("$share/g/t", 1)

			tt.change(b)
			first.full.Store(true)
			finish(nil)
			if tt.acknowledged {
				first.ack(mqtt.PUBACK, 2)
			}
			first.makeRoom()
			other.wantTopics(tt.want...)
			b.wantDropped(drop.Expired, tt.expired)
			b.wantDropped(drop.Denied, tt.denied)

			// The group is done with the message, or it would return with the member's other ones.
			first.gone()
			b.restart()
			b.connect(mqtt.V5, "other", as("other"))
			b.wantDropped(drop.Expired, 0)
		})
	}
}

// If the delivery of a QoS 2 message was never recorded, it has not started [MQTT-4.8.2-4].
func TestUnrecordedQoS2ReturnsToItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, stalling := withStalls(t)
		b := newBroker(t, stalling)
		first, _ := b.connect(mqtt.V5, "first", keep)
		first.subscribe("$share/g/t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		finish := s.keepSend2(1)
		pub.send("t", "job", 2)
		other, _ := b.connect(mqtt.V5, "other")
		other.subscribe("$share/g/t", 2)
		finish(store.ErrUnavailable)
		other.wantPublish("t", "job", 2)
	})
}

// A delivery that began before UNSUBSCRIBE is completed, even if the group ends later
// [MQTT-3.10.4-3].
func TestMessageOfEndedGroupStaysInSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("$share/g/t", 1)
		other, _ := b.connect(mqtt.V5, "other")
		other.send("t", "job", 1)
		sub.wantPublish("t", "job", 1)
		other.subscribe("$share/g/t", 1)
		sub.unsubscribeFrom("$share/g/t")
		other.gone()
		sub.gone()
		sub, _ = b.connect(mqtt.V5, "sub", keep)
		sub.wantPublish("t", "job", 1)
	})
}
