//go:build rocketmq || long

package cluster

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/mqtttest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/rocketmqtest"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

// halfFleet is two fleets, each of whose devices share a user and a will topic. One has fixed
// client IDs and identical wills. The other takes new IDs, and has a payload for each device. The
// devices with even numbers return after their node has ended.
type halfFleet struct {
	t       *testing.T
	topic   string
	devices int // in each fleet

	mu  sync.Mutex
	got map[string]int // the wills by payload
}

const identicalWill = "offline"

// newHalfFleet connects the devices to the first node, and counts their wills on the second.
func newHalfFleet(t *testing.T, topic string, node, watch *broker.Broker) *halfFleet {
	f := &halfFleet{t: t, topic: topic + "/state", devices: testutil.Size(t, 100, 1000), got: map[string]int{}}
	w, _, err := mqtttest.OpenRetrying(watch.TCP, &mqtt.Connect{Version: mqtt.V311, ClientID: []byte(topic + "-watch"), CleanStart: true})
	testutil.Must(t, err)
	t.Cleanup(func() { _ = w.Close() })
	testutil.Must(t, w.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: []byte(f.topic), QoS: 1}}}))
	_, err = w.Read(replyTimeout)
	testutil.Must(t, err)
	go func() {
		for p, err := w.Read(idleTimeout); err == nil; p, err = w.Read(idleTimeout) {
			if will, ok := p.(*mqtt.Publish); ok {
				f.mu.Lock()
				f.got[string(will.Payload)]++
				f.mu.Unlock()
				// If this fails, so does the next read.
				_ = w.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: will.PacketID})
			}
		}
	}()

	f.connect(1, "old", node)
	return f
}

// connect connects every nth device of both fleets, spread over the given nodes.
func (f *halfFleet) connect(nth int, run string, nodes ...*broker.Broker) {
	var connecting sync.WaitGroup
	for i := 0; i < f.devices; i += nth {
		for id, payload := range map[string]string{fmt.Sprint("fixed-", i): identicalWill, fmt.Sprint(run, "-", i): fmt.Sprint(i)} {
			connecting.Go(func() {
				conn, _, err := mqtttest.OpenRetrying(nodes[i/nth%len(nodes)].TCP, &mqtt.Connect{
					Version: mqtt.V311, ClientID: []byte(id), CleanStart: true,
					HasWill: true, Will: mqtt.Will{Topic: []byte(f.topic), Payload: []byte(payload), QoS: 1},
				})
				if err != nil {
					f.t.Errorf("%s: %v", id, err)
					return
				}
				f.t.Cleanup(func() { _ = conn.Close() })
			})
		}
	}
	connecting.Wait()
}

// check requires one will for each device that stayed away, and returns how many of the devices
// that returned under a new ID had theirs published nevertheless.
func (f *halfFleet) check() (overwritten int) {
	testutil.Eventually(f.t, "the wills arrive", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		for i := 1; i < f.devices; i += 2 {
			if f.got[fmt.Sprint(i)] == 0 {
				return false
			}
		}
		return f.got[identicalWill] >= f.devices/2
	})
	testutil.WaitUntil(time.Now().Add(quietTime))

	f.mu.Lock()
	defer f.mu.Unlock()
	if n := f.got[identicalWill]; n != f.devices/2 {
		f.t.Errorf("%d of %d devices with fixed IDs stayed away, but %d wills arrived", f.devices/2, f.devices, n)
	}
	for i := range f.devices {
		n := f.got[fmt.Sprint(i)]
		if n > 1 {
			f.t.Errorf("the will of device %d arrived %d times", i, n)
		}
		if i%2 == 0 {
			overwritten += n
		}
	}
	return overwritten
}

func nodeEnds() map[string]func(*broker.Broker) {
	return map[string]func(*broker.Broker){
		"killed":  func(n *broker.Broker) { n.Kill() },
		"stopped": func(n *broker.Broker) { n.Stop() },
	}
}

// returnOptions leaves a busy machine time to reconnect the devices.
func returnOptions(t *testing.T) broker.Options {
	return willOptions(rocketmqtest.Shared(t), broker.Failover(), "willGrace=15s", "drainTime=500ms")
}

// Exactly the devices that stay away have their wills published.
func TestHalfOfFleetReturns(t *testing.T) {
	t.Parallel()
	for how, end := range nodeEnds() {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			nodes := startNodes(t, 3, returnOptions(t))
			f := newHalfFleet(t, "returns-"+how, nodes[0], nodes[2])
			end(nodes[0])
			f.connect(2, "new", nodes[1:]...)
			if n := f.check(); n > 0 {
				t.Errorf("%d devices returned under new IDs, but their old wills were published", n)
			}
		})
	}
}
