package session

import (
	"fmt"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// A client may repeat its PUBREC as soon as it has reconnected. If the PUBLISH were resent after
// PUBREL, the client would take it for a new message [MQTT-4.3.3-6].
func TestNoResendAfterEarlyPubrec(t *testing.T) {
	for _, completed := range []bool{false, true} {
		testutil.Simulate(t, fmt.Sprint("completed=", completed), func(t *testing.T) {
			o, with := withOutages()
			b := newBroker(t, with)
			sub, _ := b.connect(mqtt.V5, "sub", keep)
			sub.subscribe("t", 2)
			pub, _ := b.connect(mqtt.V5, "pub")
			pub.send("t", "first", 2)
			id := sub.wantPublish("t", "first", 2).PacketID
			sub.gone()
			pub.send("t", "second", 2)

			o.set(queueOf("t"), true) // delays the resend
			sub, _ = b.connect(mqtt.V5, "sub", keep)
			testutil.WhenIdle(t, "the resend fails", o.hasFailed)
			sub.ack(mqtt.PUBREC, id)
			sub.wantAck(mqtt.PUBREL, id, mqtt.Success)
			if completed {
				sub.ack(mqtt.PUBCOMP, id)
			}
			o.set(queueOf("t"), false)
			sub.wantPublish("t", "second", 2)
		})
	}
}
