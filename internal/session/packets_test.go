package session

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/session/receipt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// Freeing the buffers of a quiet client forgets nothing about its unfinished exchanges.
func TestQuietKeepsExchanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub", keep)
		sub.subscribe("t", 2)
		pub, _ := b.connect(mqtt.V5, "pub")
		for range 2 {
			pub.publish("t", "once", 2, 1)
			pub.wantAck(mqtt.PUBREC, 1, mqtt.Success)
			pub.c.Quiet()
			sub.c.Quiet()
		}
		pub.ack(mqtt.PUBREL, 1)
		pub.wantAck(mqtt.PUBCOMP, 1, mqtt.Success)
		sub.accept(sub.wantPublish("t", "once", 2))
		sub.nothing()
	})
}

// Only QoS 2 has duplicates. A client that has lost its state may use the packet ID of an
// unreleased message for a new one with QoS 1.
func TestQoS1WithPacketIDOfUnreleasedMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		sub, _ := b.connect(mqtt.V5, "sub")
		sub.subscribe("t", 1)
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.publish("t", "first", 2, 1)
		pub.wantAck(mqtt.PUBREC, 1, mqtt.Success)
		pub.publish("t", "second", 1, 1)
		pub.wantAck(mqtt.PUBACK, 1, mqtt.Success)
		sub.drain("first", "second")
	})
}

func TestInvalidPacketBeforeConnectIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &testutil.LogBuffer{}
		cl := newBroker(t, logTo(log)).dial(mqtt.V5)
		cl.c.InvalidPacket(&mqtt.Error{Code: mqtt.MalformedPacket, Reason: "the length is malformed"})
		cl.wantOnlyClose()
		wantLine(t, log, `msg="client refused"`, "the length is malformed")
	})
}

// A receipt records the subscriber's PUBACK or PUBREC, and whether it was a refusal.
func TestReceiptFollowsAcknowledgment(t *testing.T) {
	for _, kind := range []mqtt.Type{mqtt.PUBACK, mqtt.PUBREC} {
		for code, want := range map[mqtt.ReasonCode]receipt.Kind{mqtt.Success: receipt.Acknowledged, mqtt.NotAuthorized: receipt.Refused} {
			testutil.Simulate(t, fmt.Sprint(kind, " ", code), func(t *testing.T) {
				b := newBroker(t)
				sub, _ := b.connect(mqtt.V5, "sub")
				sub.subscribe("cmd", 2)
				qos, origin := byte(1+kind-mqtt.PUBACK), receipt.NewOrigin(true)
				b.appendToLog(&store.Message{Topic: "cmd", Payload: []byte("reboot"), QoS: qos, Origin: origin})
				name := receipt.Topic(receipt.IDOf(origin), "sub")
				from := b.end(name)
				sub.packet(&mqtt.Ack{Type: kind, PacketID: sub.wantPublish("cmd", "reboot", qos).PacketID, Code: code})

				query := &store.Query{Filters: []string{name}, Match: func(topic string) bool { return topic == name }}
				got, _, _, err := b.m.opts.Store.Read(from, query, 1<<10)
				if err != nil || len(got) != 1 || receipt.KindOf(&got[0]) != want {
					t.Errorf("got the receipts %+v (%v), want one of the kind %c", got, err, want)
				}
			})
		}
	}
}
