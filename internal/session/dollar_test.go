package session

import (
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

// Topics that begin with $ are ordinary topics, except for $SYS and $share. A leading wildcard does
// not match them [MQTT-4.7.2-1] in live delivery, retained messages, catch-up or shared
// subscriptions. p2p delivery works for them too.
func TestDollarTopics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, first := range []string{"$oc", "$thing", "$iothub", "$aws", "$dp", "$sys"} {
			b := newBroker(t, meta, func(b *broker) { b.p2p = true })
			name := first + "/devices/7"
			wild := func(cl *client) {
				for _, filter := range []string{"#", "+/devices/7", "$share/g/+/devices/#"} {
					if code := cl.subscribe(filter, 1); code != 1 {
						t.Fatalf("%s: %v", filter, code)
					}
				}
			}
			exact, _ := b.connect(mqtt.V5, "exact")
			exact.subscribe(first+"/#", 1)
			live, _ := b.connect(mqtt.V5, "live")
			wild(live)
			away, _ := b.connect(mqtt.V5, "away", keep)
			wild(away)
			away.gone()

			device, _ := b.connect(mqtt.V311, "device", withWill(0, func(w *mqtt.Will) { w.Topic = []byte(name) }))
			device.publish(name, "x", 1, 1, retain)
			device.wantAck(mqtt.PUBACK, 1, mqtt.Success)
			exact.wantPublish(name, "x", 1)
			device.publish(first+"/p2p/live", "for one", 1, 2)
			device.wantAck(mqtt.PUBACK, 2, mqtt.Success)
			exact.wantPublish(first+"/p2p/live", "for one", 1)
			live.wantPublish(first+"/p2p/live", "for one", 1)
			device.gone()
			exact.wantPublish(name, "gone", 1)

			late, _ := b.connect(mqtt.V5, "late")
			wild(late)
			late.subscribe(first+"/devices/+", 1)
			late.wantPublish(name, "x", 1)
			away, _ = b.connect(mqtt.V5, "away", keep)
			exact.publish("end", "end", 1, 3)
			for _, cl := range []*client{live, late, away} {
				cl.wantPublish("end", "end", 1)
			}
		}
	})
}
