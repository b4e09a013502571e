package session

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/store"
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

// A QoS 2 will must stay before the QoS 1 "online" on its topic, whatever other queues hold.
func TestResendInterleavesWithinEachQueue(t *testing.T) {
	other := store.Inflight{PacketID: 1, QoS: 2, At: store.Position{Queue: 1, Offset: 900}}
	will := store.Inflight{PacketID: 2, QoS: 2, At: store.Position{Queue: 2, Offset: 5}}
	online := store.Inflight{PacketID: 3, QoS: 1, At: store.Position{Queue: 2, Offset: 6}}
	for i, in := range orderForResend(&store.Session{Inflight: []store.Inflight{online, other, will}}) {
		if int(in.PacketID) != i+1 {
			t.Errorf("resend %d has the packet ID %d", i+1, in.PacketID)
		}
	}
}

// A QoS 2 delivery is recorded at once, and a QoS 1 delivery only later. The resends of a topic
// keep their order all the same, whichever Send2 change is the last to be stored.
func TestResendKeepsTheOrderAcrossQoS(t *testing.T) {
	levels := []byte{1, 2, 1, 1, 2, 1}
	for name, end := range ends {
		for stored := range 3 {
			testutil.Simulate(t, fmt.Sprint(name, " after ", stored, " Send2 changes"), func(t *testing.T) {
				h, with := hooked()
				b := newBroker(t, with)
				sub, _ := b.connect(mqtt.V5, "sub", keep)
				sub.subscribe("t", 2)
				sub.gone()
				pub, _ := b.connect(mqtt.V5, "pub")
				for i, qos := range levels {
					pub.send("t", fmt.Sprint(i), qos)
				}
				var seen atomic.Int32
				h.set(func(c *store.Change) error {
					if c.Kind == store.Send2 && int(seen.Add(1)) > stored {
						return store.ErrUnavailable
					}
					return nil
				})
				b.connect(mqtt.V5, "sub", keep)
				synctest.Wait()
				end(b)
				h.set(nil)

				sub, _ = b.connect(mqtt.V5, "sub", keep)
				for i, qos := range levels {
					sub.wantPublish("t", fmt.Sprint(i), qos)
				}
			})
		}
	}
}

func TestCarriersAreResentFirst(t *testing.T) {
	carriers := store.Imported{Topic: store.ReservedLevel + "/run/1", Queue: 1, From: 50, To: 51}
	carried := store.Inflight{PacketID: 1, QoS: 2, At: store.Position{Queue: 1, Offset: 50}}
	later := store.Inflight{PacketID: 2, QoS: 1, At: store.Position{Queue: 2, Offset: 7}}
	s := &store.Session{Subscriptions: []store.Subscription{carriers.Subscription()}, Inflight: []store.Inflight{later, carried}}
	if order := orderForResend(s); order[0] != carried {
		t.Errorf("the order is %+v", order)
	}
}
