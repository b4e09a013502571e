package session

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// receiptStore makes the embedded store report its receipts, as the store on RocketMQ does.
type receiptStore struct{ store.Store }

func (s receiptStore) HasOpenReceipt(client string, id uint16) bool {
	stored, _ := s.Load(client)
	return slices.ContainsFunc(stored.Pending, func(r store.Receipt) bool { return r.PacketID == id })
}

// The client got PUBREC from another node, which lost the session before it could record that.
func TestPubrelEndsOpenReceipt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, func(b *broker) { b.wrap = func(s store.Store) store.Store { return receiptStore{s} } })
		pub, _ := b.connect(mqtt.V5, "pub", keep)
		testutil.Must(t, b.m.changeAll([]store.Change{{Kind: store.Receive, Client: "pub", Receipt: store.Receipt{PacketID: 7, Key: "k"}}}))
		for _, want := range []mqtt.ReasonCode{mqtt.Success, mqtt.PacketIDNotFound} {
			pub.ack(mqtt.PUBREL, 7)
			pub.wantAck(mqtt.PUBCOMP, 7, want)
		}
	})
}
