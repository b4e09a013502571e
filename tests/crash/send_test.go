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

// sendPoint is where the broker is killed: after it had noted a message of QoS 2 durably and sent it, and before it was told that RocketMQ has it.
type sendPoint struct {
	name    string
	fault   func(*relay.Relay) <-chan struct{}
	down    func(*relay.Relay) error // while the broker is down
	further func(*relay.Relay) error // after the message was sent again and acknowledged
	again   bool                     // before that the broker is killed once more, and the subscriber is there
}

func sendPoints() []sendPoint {
	nothing := func(*relay.Relay) error { return nil }
	hold, deliver := (*relay.Relay).HoldSends, (*relay.Relay).DeliverHeld
	return []sendPoint{
		{"never arrives", hold, func(r *relay.Relay) error { r.DiscardHeld(); return nil }, nothing, false},
		{"arrives while the broker is down", hold, deliver, nothing, false},
		{"arrives after it was sent again", hold, nothing, deliver, false},
		{"arrives after it was sent again and another kill", hold, nothing, deliver, true},
		{"has arrived, and nobody was told", (*relay.Relay).DropSendResponses, nothing, nothing, false},
	}
}

// Whatever becomes of a message that was on its way to RocketMQ when the broker was killed: when its publisher has completed the exchange it is
// delivered, in its place, and with QoS 2 once.
func TestKillBetweenSendAndAnswer(t *testing.T) {
	c := rocketmqtest.Shared(t)
	r := relay.New(t, c)
	tr := newTrial(t, broker.Options{Cluster: c, Namesrv: r.Namesrv})
	for _, v := range []mqtt.Version{mqtt.V311, mqtt.V5} {
		for qos := byte(1); qos <= 2; qos++ {
			for i, p := range sendPoints() {
				if p.again && qos == 1 {
					continue // it may be delivered again
				}
				t.Run(fmt.Sprintf("MQTT %d QoS %d %s", v, qos, p.name), func(t *testing.T) {
					id := fmt.Sprintf("%d-%d-%d", v, qos, i)
					sub, pub := tr.talk(t, "s-"+id, v), tr.talk(t, "p-"+id, v)
					sub.subscribe()
					sub.leave(sub.link)
					pub.complete(qos, false, "zero")
					reached := p.fault(r)
					pub.publish(qos, 1, false, "one")
					select {
					case <-reached:
					case <-time.After(answerTimeout):
						t.Fatal("the message did not come so far")
					}
					var failed error
					pub.killAnd(func() {
						r.Heal()
						failed = p.down(r)
					})
					if failed != nil {
						t.Fatal(failed)
					}
					pub.publish(qos, 1, true, "one")
					pub.want(stored(qos), 1)
					var got []string
					if p.again {
						pub.kill()
						sub.connect()
						got = sub.takeUntil("one")
					}
					if err := p.further(r); err != nil {
						t.Fatal(err)
					}
					if qos == 2 {
						pub.release(1)
					}
					pub.complete(2, false, "two")
					pub.leave(pub.link)
					if !p.again {
						sub.connect()
					}
					got = append(got, sub.takeUntil("two")...)
					if qos == 1 { // it was sent twice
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

// complete publishes under packet id 1 and goes through the exchange.
func (k *talk) complete(qos byte, dup bool, payload string) {
	k.t.Helper()
	k.publish(qos, 1, dup, payload)
	k.want(stored(qos), 1)
	if qos == 2 {
		k.release(1)
	}
}

func stored(qos byte) mqtt.Type { return map[byte]mqtt.Type{1: mqtt.PUBACK, 2: mqtt.PUBREC}[qos] }
