//go:build long

package crash

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/relay"
)

// sendPoint describes what happens to a RocketMQ send request that is in flight when the node is
// killed. At that point the node has sent the message and, for QoS 2, has durably recorded it, but
// has not received RocketMQ's response.
type sendPoint struct {
	name      string
	fault     func(*relay.Relay) <-chan struct{}
	whileDown func(*relay.Relay) error // runs while the node is down
	// runs after the message was retransmitted and acknowledged
	afterResend func(*relay.Relay) error
	// before afterResend, kill the node again and connect the subscriber
	killAgain bool
}

func sendPoints() []sendPoint {
	nothing := func(*relay.Relay) error { return nil }
	hold, deliver := (*relay.Relay).HoldSends, (*relay.Relay).DeliverHeld
	return []sendPoint{
		{"never arrives", hold, func(r *relay.Relay) error { r.DiscardHeld(); return nil }, nothing, false},
		{"arrives while the node is down", hold, deliver, nothing, false},
		{"arrives after the retransmission", hold, nothing, deliver, false},
		{"arrives after the retransmission and another kill", hold, nothing, deliver, true},
		{"arrives but the response is lost", (*relay.Relay).DropSendResponses, nothing, nothing, false},
	}
}

// A message is in flight to RocketMQ when the node is killed. Whatever happens to that request, the
// message is delivered in order after the publisher completes the handshake. At QoS 2 it is
// delivered exactly once.
func TestKillBetweenSendAndResponse(t *testing.T) {
	c := rocketmqtest.Shared(t)
	r := relay.New(t, c)
	tr := newTrial(t, broker.Options{Cluster: c, Namesrv: r.Namesrv})
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for qos := byte(1); qos <= 2; qos++ {
			for i, p := range sendPoints() {
				if p.killAgain && qos == 1 {
					continue // a QoS 1 message may be redelivered after the second kill
				}
				t.Run(fmt.Sprintf("MQTT %d QoS %d %s", v, qos, p.name), func(t *testing.T) {
					id := fmt.Sprintf("%d-%d-%d", v, qos, i)
					sub, pub := tr.newStepClient(t, "s-"+id, v), tr.newStepClient(t, "p-"+id, v)
					sub.subscribe()
					sub.leave(sub.link)
					pub.complete(qos, false, "zero")
					reached := p.fault(r)
					pub.publish(qos, 1, false, "one")
					select {
					case <-reached:
					case <-time.After(responseTimeout):
						t.Fatal("the send did not reach the relay")
					}
					var failed error
					pub.killAnd(func() {
						r.Heal()
						failed = p.whileDown(r)
					})
					if failed != nil {
						t.Fatal(failed)
					}
					pub.publish(qos, 1, true, "one")
					pub.want(firstAck(qos), 1)
					var got []string
					if p.killAgain {
						pub.kill()
						sub.connect()
						got = sub.receiveUntil("one")
					}
					if err := p.afterResend(r); err != nil {
						t.Fatal(err)
					}
					if qos == 2 {
						pub.release(1)
					}
					pub.complete(2, false, "two")
					pub.leave(pub.link)
					if !p.killAgain {
						sub.connect()
					}
					got = append(got, sub.receiveUntil("two")...)
					if qos == 1 { // the publisher sent it twice, so it may arrive twice
						got = slices.Compact(got)
					}
					if want := []string{"zero", "one", "two"}; !slices.Equal(got, want) {
						t.Errorf("got %v, want %v", got, want)
					}
					sub.leave(sub.link)
				})
			}
		}
	}
}

// complete publishes with packet ID 1 and completes the QoS handshake.
func (k *stepClient) complete(qos byte, dup bool, payload string) {
	k.t.Helper()
	k.publish(qos, 1, dup, payload)
	k.want(firstAck(qos), 1)
	if qos == 2 {
		k.release(1)
	}
}

func firstAck(qos byte) mqtt.Type { return map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC}[qos] }
