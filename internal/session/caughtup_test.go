package session

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

func (cl *client) askForMarker() {
	cl.t.Helper()
	if code := cl.subscribe(CaughtUpTopic, 1); code != mqtt.Success {
		cl.t.Fatalf("SUBACK %v, want QoS 0", code)
	}
}

func (cl *client) wantMarker() {
	cl.t.Helper()
	cl.wantPublish(CaughtUpTopic, "2030-01-01T00:00:00.000Z", 0)
}

func (cl *client) publishAcknowledged(topic string, change ...func(*mqtt.Publish)) {
	cl.t.Helper()
	cl.publish(topic, "m", 1, 1, change...)
	cl.wantAck(mqtt.PUBACK, 1, mqtt.Success)
}

func TestMarkerNeedsNoPermission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, ruled(rulesOf(t)))
		for _, v := range []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5} {
			cl, _ := b.connect(v, "c")
			for range 2 {
				cl.askForMarker()
				cl.wantMarker()
			}
			if code := cl.subscribe("$SYS/+", 0); code < mqtt.UnspecifiedError {
				t.Errorf("a wildcard was granted: %v", code)
			}
		}
	})
}

// The order of the filters does not matter, and the marker waits for the end of a QoS 2 exchange.
func TestMarkerFollowsRetainedMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		testutil.AllowRaces(t)
		b := newBroker(t, meta)
		cl, _ := b.connect(mqtt.V5, "c", keep)
		cl.publish("t", "m", 2, 1, retain)
		cl.wantAck(mqtt.PUBREC, 1, mqtt.Success)
		cl.packet(&mqtt.Subscribe{
			PacketID: 2, Filters: []mqtt.SubscribeFilter{{Filter: []byte(CaughtUpTopic)}, {Filter: []byte("t"), QoS: 2}},
		})
		cl.next(mqtt.SUBACK, &mqtt.Suback{Type: mqtt.SUBACK})
		id := cl.wantRetained("t", "m", 2).PacketID
		cl.ack(mqtt.PUBREC, id)
		cl.wantAck(mqtt.PUBREL, id, mqtt.Success)
		cl.askForMarker() // replaces the first request
		cl.nothing()
		cl.ack(mqtt.PUBCOMP, id)
		cl.wantMarker()
		cl.nothing()
	})
}

// The subscriber never reaches the end of the log, and always has a message in flight.
func TestMarkerIsNotPostponedByNewMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const due = 5
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		cl, _ := b.connect(mqtt.V5, "c", func(p *mqtt.Connect) { p.ReceiveMaximum = 1 })
		cl.subscribe("t", 1)
		for range due {
			pub.publishAcknowledged("t")
		}
		p, acknowledged := cl.wantPublish("t", "m", 1), 0
		cl.askForMarker()
		testutil.Eventually(t, "the marker arrives", func() bool {
			pub.publishAcknowledged("t")
			cl.ack(mqtt.PUBACK, p.PacketID)
			acknowledged++
			cl.next(mqtt.PUBLISH, p)
			return string(p.Topic) == CaughtUpTopic
		})
		if acknowledged < due {
			t.Errorf("the marker came after %d of %d messages", acknowledged, due)
		}
	})
}

func TestMarkerWaitsForUnavailableQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, option := withOutages()
		b := newBroker(t, option)
		cl, _ := b.connect(mqtt.V311, "c", keep)
		cl.subscribe("t", 1)
		cl.gone()
		pub, _ := b.connect(mqtt.V5, "pub")
		pub.publishAcknowledged("t")
		o.set(queueOf("t"), true)
		cl, _ = b.connect(mqtt.V311, "c", keep)
		cl.askForMarker()
		cl.nothing()
		o.set(queueOf("t"), false)
		cl.ack(mqtt.PUBACK, cl.wantPublish("t", "m", 1).PacketID)
		cl.wantMarker()
	})
}

func TestUnsubscribeCancelsMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t)
		pub, _ := b.connect(mqtt.V5, "pub")
		cl, _ := b.connect(mqtt.V5, "c")
		cl.subscribe("t", 1)
		pub.publishAcknowledged("t")
		id := cl.wantPublish("t", "m", 1).PacketID
		cl.askForMarker()
		cl.packet(&mqtt.Unsubscribe{PacketID: 1, Filters: [][]byte{[]byte(CaughtUpTopic)}})
		ack := &mqtt.Suback{Type: mqtt.UNSUBACK}
		cl.next(mqtt.UNSUBACK, ack)
		if ack.Codes[0] != mqtt.Success {
			t.Errorf("UNSUBACK %v", ack.Codes)
		}
		cl.ack(mqtt.PUBACK, id)
		cl.nothing()
	})
}
