package session

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// intentStore makes the embedded store report its intents, as the store on RocketMQ does.
type intentStore struct{ store.Store }

func (intentStore) IntentIDs(string) []uint16 { return nil }

func (s intentStore) HasOpenIntent(client string, id uint16) bool {
	stored, _ := s.Load(client)
	return slices.ContainsFunc(stored.Pending, func(r store.Intent) bool { return r.PacketID == id })
}

// The client got PUBREC from another node, which lost the session before it could record that.
func TestPubrelEndsOpenIntent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.wrap = func(s store.Store) store.Store { return intentStore{s} } })
		pub, _ := b.connect(mqtt.V5, "pub", keep)
		testutil.Must(t, b.m.changeAll([]store.Change{{Kind: store.Receive, Client: "pub", Intent: store.Intent{PacketID: 7, Key: "k"}}}))
		pub.ack(mqtt.PUBREL, 7)
		pub.wantAck(mqtt.PUBCOMP, 7, mqtt.Success)
		if s, err := b.store.Load("pub"); err != nil || len(s.Pending) > 0 {
			t.Errorf("stored %+v, %v; want no open intent", s, err)
		}
	})
}

func TestUnknownRelease(t *testing.T) {
	testutil.Simulate(t, "repeated", func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub", keep)
		pub.publish("t", "x", 2, 7)
		pub.wantAck(mqtt.PUBREC, 7, mqtt.Success)
		pub.ack(mqtt.PUBREL, 7)
		pub.gone()

		pub, _ = b.connect(mqtt.V5, "pub", keep)
		pub.ack(mqtt.PUBREL, 7)
		pub.wantAck(mqtt.PUBCOMP, 7, mqtt.Success)
	})

	testutil.Simulate(t, "after a refusal", func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		const id = 65535
		pub.publish("$SYS/x", "x", 2, id)
		pub.wantAck(mqtt.PUBREC, id, mqtt.TopicNameInvalid)
		pub.c.Quiet()
		pub.ack(mqtt.PUBREL, id)
		pub.wantAck(mqtt.PUBCOMP, id, mqtt.PacketIDNotFound)
		pub.ack(mqtt.PUBREL, id-1)
		pub.wantAck(mqtt.PUBCOMP, id-1, mqtt.Success)

		pub.publish("t", "x", 2, id)
		pub.wantAck(mqtt.PUBREC, id, mqtt.Success)
		for range 2 {
			pub.ack(mqtt.PUBREL, id)
			pub.wantAck(mqtt.PUBCOMP, id, mqtt.Success)
		}
	})
}
